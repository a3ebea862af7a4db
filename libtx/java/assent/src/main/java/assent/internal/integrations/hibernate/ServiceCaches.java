package assent.internal.integrations.hibernate;

import assent.AssentException.Code;
import assent.AssentTransaction;
import assent.internal.backend.Errors;
import assent.internal.core.Manager;
import assent.internal.drivers.Proxies;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.sql.SQLException;
import java.util.Arrays;
import java.util.Collection;
import java.util.Set;
import java.util.stream.Stream;
import org.hibernate.cache.internal.DisabledCaching;
import org.hibernate.cache.spi.CacheImplementor;
import org.hibernate.cache.spi.QueryResultsCache;
import org.hibernate.cache.spi.TimestampsCache;
import org.hibernate.cache.spi.access.CachedDomainDataAccess;
import org.hibernate.engine.spi.CacheInitiator;
import org.hibernate.engine.spi.SharedSessionContractImplementor;
import org.hibernate.engine.transaction.jta.platform.spi.JtaPlatform;
import org.hibernate.metamodel.model.domain.NavigableRole;
import org.hibernate.service.ServiceRegistry;
import org.hibernate.service.spi.SessionFactoryServiceContributor;
import org.hibernate.service.spi.SessionFactoryServiceInitiator;
import org.hibernate.service.spi.SessionFactoryServiceInitiatorContext;
import org.hibernate.service.spi.SessionFactoryServiceRegistryBuilder;

/**
 * Keeps old rows out of Hibernate's shared caches. For Hibernate, a service's transaction ends at the vote, so another
 * request could cache a row before the caller commits its change. This class wraps the caches, because no event shows a
 * bulk statement. Hibernate finds it as a service.
 */
public final class ServiceCaches
        implements SessionFactoryServiceContributor, SessionFactoryServiceInitiator<CacheImplementor> {
    /** The calls by which Hibernate announces that rows of a cached entity, collection or natural id change. */
    private static final Set<String> CHANGES = Set.of("update", "remove", "lockRegion");
    /** These classes make such a call too, but outdate no row. */
    private static final Set<String> HARMLESS_CALLERS = Set.of(
            "org.hibernate.event.internal.DefaultRefreshEventListener",
            "org.hibernate.action.internal.CollectionRecreateAction");
    /** Marks a table among the query cache's timestamps, which never expire and which a cluster shares. */
    private static final String CHANGED_BY_SERVICE = "assent.service:";

    @Override
    public void contribute(SessionFactoryServiceRegistryBuilder services) {
        services.addInitiator(this);
    }

    @Override
    public Class<CacheImplementor> getServiceInitiated() {
        return CacheImplementor.class;
    }

    @Override
    public CacheImplementor initiateService(SessionFactoryServiceInitiatorContext context) {
        CacheImplementor caches = CacheInitiator.INSTANCE.initiateService(context);
        if (caches instanceof DisabledCaching || !SettingsCheck.takesPart(context.getSessionFactory())) {
            return caches;
        }
        JtaPlatform platform = context.getServiceRegistry().requireService(JtaPlatform.class);
        Guard guard = new Guard(caches, (Manager) platform.retrieveTransactionManager());
        return wrap(CacheImplementor.class, caches, guard::getPart);
    }

    /** Returns false if the factory has caches, and Hibernate has not called this class. */
    static boolean isInstalled(ServiceRegistry services) {
        CacheImplementor caches = services.requireService(CacheImplementor.class);
        return caches instanceof DisabledCaching || caches instanceof Proxy;
    }

    private static <T> T wrap(Class<T> type, Object target, Handler handler) {
        return Proxies.create(type, (proxy, method, arguments) -> method.getDeclaringClass() == Object.class
                ? Proxies.answerAsObject(proxy, target, method, arguments)
                : handler.handle(method, arguments));
    }

    @FunctionalInterface
    private interface Handler {
        Object handle(Method method, Object[] arguments) throws SQLException;
    }

    private record Guard(CacheImplementor caches, Manager manager) {
        Object getPart(Method getter, Object[] options) throws SQLException {
            Object part = Proxies.call(caches, getter, options);
            Class<?> type = getter.getReturnType();
            if (part == null || !type.isInterface()) {
                return part;
            }
            return switch (part) {
                case CachedDomainDataAccess rows -> wrap(type, rows, (method, arguments) -> {
                    checkChange(method.getName(), (NavigableRole) options[0]);
                    return Proxies.call(rows, method, arguments);
                });
                case TimestampsCache timestamps -> wrap(type, timestamps, (method, arguments) -> {
                    if (method.getName().equals("preInvalidate") && isInService()) {
                        markTables(arguments[0], (SharedSessionContractImplementor) arguments[1]);
                    }
                    return Proxies.call(timestamps, method, arguments);
                });
                case QueryResultsCache results -> wrap(type, results, (method, arguments) ->
                        method.getName().equals("get")
                                && hasMarkedTable(arguments[1], (SharedSessionContractImplementor) arguments[2])
                                ? null
                                : Proxies.call(results, method, arguments));
                default -> part;
            };
        }

        private void checkChange(String call, NavigableRole role) {
            if (!CHANGES.contains(call) || !isInService() || StackWalker.getInstance().walk(
                    frames -> frames.anyMatch(frame -> HARMLESS_CALLERS.contains(frame.getClassName())))) {
                return;
            }
            throw manager.findOwner().orElseThrow().gate().reject(Errors.of(Code.REFUSED, "a service cannot change "
                    + role.getFullPath() + ", because Hibernate's second-level cache could keep the old rows after the "
                    + "caller's commit. Do not cache it" + (call.equals("lockRegion")
                            ? ". If a native statement changes other tables, name them in its hint "
                                    + "org.hibernate.query.native.spaces"
                            : "")));
        }

        private void markTables(Object tables, SharedSessionContractImplementor session) {
            listMarks(tables).forEach(
                    mark -> caches.getTimestampsCache().getRegion().putIntoCache(mark, Long.MAX_VALUE, session));
        }

        private boolean hasMarkedTable(Object tables, SharedSessionContractImplementor session) {
            return listMarks(tables)
                    .anyMatch(mark -> caches.getTimestampsCache().getRegion().getFromCache(mark, session) != null);
        }

        private static Stream<String> listMarks(Object tables) {
            Stream<?> names = tables instanceof Collection<?> all ? all.stream() : Arrays.stream((Object[]) tables);
            return names.map(name -> CHANGED_BY_SERVICE + name);
        }

        private boolean isInService() {
            AssentTransaction transaction = manager.getTransaction();
            return transaction != null && transaction.isJoined();
        }
    }
}
