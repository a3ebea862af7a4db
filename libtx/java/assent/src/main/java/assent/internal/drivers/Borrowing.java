package assent.internal.drivers;

import assent.AssentException;
import assent.internal.patches.Libraries;
import assent.internal.patches.Patches;
import assent.internal.rules.Pools;
import com.zaxxer.hikari.HikariDataSource;
import java.lang.reflect.Method;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.NoSuchElementException;
import java.util.Optional;
import java.util.stream.Stream;
import javax.sql.DataSource;

/**
 * A connection that a transaction has taken from a pool. {@link #await} reports the wait for it to {@link Pools} first,
 * which refuses a wait that would deadlock.
 */
record Borrowing(Connection pooled, Pools.Claim claim) {
    /** Finds a pool's getter for its limit, which JDBC lacks. These are those of HikariCP, DBCP 2 and Tomcat's pool. */
    private static final ClassValue<Optional<Method>> LIMITS = new ClassValue<>() {
        @Override
        protected Optional<Method> computeValue(Class<?> type) {
            return Stream.of("getMaximumPoolSize", "getMaxTotal", "getMaxActive")
                    .flatMap(name -> Patches.findGetter(type, name).stream())
                    .filter(getter -> getter.getReturnType() == int.class)
                    .findFirst();
        }
    };

    static Borrowing await(Owner owner, String resource, DataSource pool) throws SQLException {
        DataSource bare = Libraries.HAS_HIKARI ? Hikari.unwrap(pool) : pool;
        Pools.Claim claim;
        try {
            claim = owner.member().request(resource, bare, limitOf(bare));
        } catch (AssentException deadlock) {
            throw Refusals.of(deadlock);
        }
        Connection pooled = null;
        try {
            pooled = pool.getConnection();
            return new Borrowing(pooled, claim);
        } finally {
            claim.stopWaiting(pooled != null);
        }
    }

    /** Returns whether a pool has given up its wait. DBCP 2 and Tomcat's pool have no SQLSTATE for that. */
    static boolean isTimeout(Exception error) {
        String type = error.getClass().getSimpleName();
        return type.endsWith("TimeoutException") || type.equals("PoolExhaustedException")
                || error instanceof SQLException && error.getCause() instanceof NoSuchElementException;
    }

    private static int limitOf(DataSource pool) {
        Optional<Method> getter = LIMITS.get(pool.getClass());
        try {
            return getter.isPresent() ? (Integer) getter.get().invoke(pool) : 0;
        } catch (ReflectiveOperationException e) {
            return 0;
        }
    }

    private static final class Hikari {
        private Hikari() {}

        /** Looks behind proxies such as P6Spy. */
        static DataSource unwrap(DataSource pool) {
            try {
                return !(pool instanceof HikariDataSource) && pool.isWrapperFor(HikariDataSource.class)
                        ? pool.unwrap(HikariDataSource.class)
                        : pool;
            } catch (SQLException | RuntimeException e) {
                return pool;
            }
        }
    }
}
