package assent.spring;

import assent.internal.core.Manager;
import assent.internal.drivers.EnlistingDataSource;
import assent.internal.drivers.Router;
import assent.internal.patches.Patches;
import java.lang.reflect.Field;
import java.sql.SQLException;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import javax.sql.DataSource;
import org.springframework.aop.scope.ScopedObject;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;

/**
 * A data source that may lead to another database or tenant at each call.
 *
 * @param unit the persistence unit whose session has its connection, or null
 */
record Route(Manager manager, DataSource source, Router router, RoutedUnit unit) {
    private static final Optional<Field> REPLICA =
            Patches.findField(LazyConnectionDataSourceProxy.class, "readOnlyDataSource", DataSource.class);

    static List<Route> findAll(Manager manager, ListableBeanFactory beans, Map<DataSource, RoutedUnit> units) {
        Map<DataSource, RoutedUnit> all = new IdentityHashMap<>(units);
        beans.getBeansOfType(DataSource.class, false, true).values().stream()
                .filter(source -> isOrdinary(source) && !(source instanceof EnlistingDataSource))
                .filter(DataSourceGuard::leadsToWrappedPool)
                .forEach(source -> all.putIfAbsent(source, null));
        return all.entrySet().stream()
                .filter(entry -> isOrdinary(entry.getKey()))
                .map(entry -> new Route(manager, entry.getKey(), new Router(entry.getKey()), entry.getValue()))
                .toList();
    }

    /** Excludes the proxies whose connections Spring binds to their targets. */
    private static boolean isOrdinary(DataSource source) {
        return !(source instanceof TransactionAwareDataSourceProxy || source instanceof ScopedObject);
    }

    /** Returns whether read-only transactions have a pool of their own. libtx would refuse a wrapped replica. */
    boolean hasReplica() {
        try {
            return source instanceof LazyConnectionDataSourceProxy && REPLICA.isPresent()
                    && REPLICA.get().get(source) instanceof DataSource replica
                    && !DataSourceGuard.leadsToWrappedPool(replica);
        } catch (IllegalAccessException e) {
            return false;
        }
    }

    /** Returns the resource that a local manager would choose now, unless a lazy proxy or a tenant decides that. */
    Optional<String> findChoice() {
        if (unit != null && unit.sourcing().hasProvider()) {
            return Optional.empty();
        }
        try {
            return source instanceof AbstractRoutingDataSource
                    || !source.isWrapperFor(LazyConnectionDataSourceProxy.class)
                    ? Optional.of(source.unwrap(EnlistingDataSource.class).resource())
                    : Optional.empty();
        } catch (SQLException | RuntimeException e) {
            return Optional.empty(); // It has no target, or one that is not wrapped.
        }
    }
}
