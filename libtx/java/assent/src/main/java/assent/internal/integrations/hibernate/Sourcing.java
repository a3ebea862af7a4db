package assent.internal.integrations.hibernate;

import assent.internal.core.Manager;
import assent.internal.drivers.EnlistingDataSource;
import assent.internal.drivers.Router;
import assent.internal.patches.Patches;
import java.util.Optional;
import javax.sql.DataSource;
import org.hibernate.boot.spi.SessionFactoryOptions;
import org.hibernate.engine.jdbc.connections.spi.ConnectionProvider;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.engine.transaction.jta.platform.spi.JtaPlatform;
import org.hibernate.service.ServiceRegistry;

/**
 * How a session factory gets its connections, if not straight from a wrapped pool.
 *
 * @param router has the data source if that is a router or proxy, which may answer differently each time
 * @param hasProvider the program's own provider chooses a pool or schema for the session's tenant
 * @param hasMapper Hibernate sets the tenant's schema, and later restores the one that it has found
 */
public record Sourcing(Manager manager, Router router, Tenants tenants, boolean hasProvider, boolean hasMapper) {
    private static final boolean HAS_MAPPERS = Patches.hasMethod(SessionFactoryOptions.class, "getTenantSchemaMapper");

    /** Describes a factory that takes part in Assent's transactions. */
    static Optional<Sourcing> describe(SessionFactoryImplementor factory) {
        ServiceRegistry services = factory.getServiceRegistry();
        SessionFactoryOptions options = factory.getSessionFactoryOptions();
        boolean hasProvider = options.isMultiTenancyEnabled();
        boolean hasMapper = HAS_MAPPERS && options.getTenantSchemaMapper() != null;
        DataSource router = findDataSource(services)
                .filter(source -> !hasProvider && !(source instanceof EnlistingDataSource))
                .orElse(null);
        if (router == null && !hasProvider && !hasMapper) {
            return Optional.empty();
        }
        Manager manager = (Manager) services.requireService(JtaPlatform.class).retrieveTransactionManager();
        Tenants tenants = new Tenants(options::getCurrentTenantIdentifierResolver);
        return Optional.of(new Sourcing(manager, new Router(router), tenants, hasProvider, hasMapper));
    }

    /** Returns whether a session must keep its connections until the end. */
    public boolean isRouted() {
        return router.source() != null;
    }

    /** Returns whether the pools that are not wrapped are meant to stay outside. */
    boolean mayBypass() {
        return isRouted() && manager.isVouchedFor(router.source());
    }

    static Optional<DataSource> findDataSource(ServiceRegistry services) {
        return Optional.ofNullable(services.getService(ConnectionProvider.class))
                .filter(provider -> provider.isUnwrappableAs(DataSource.class))
                .map(provider -> provider.unwrap(DataSource.class));
    }
}
