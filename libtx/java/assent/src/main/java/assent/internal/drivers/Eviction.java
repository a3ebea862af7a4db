package assent.internal.drivers;

import assent.internal.patches.Libraries;
import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.SQLException;
import javax.sql.DataSource;

/** Makes a pool discard a connection whose session is over. */
final class Eviction {
    private Eviction() {}

    static void evict(DataSource pool, Connection pooled) {
        if (!Libraries.HAS_HIKARI || !Hikari.evict(pool, pooled)) {
            reportLoss(pooled);
        }
    }

    /** Ends the session of a connection that is not in use, and then has its pool discard it. */
    static void abort(Connection pooled) throws SQLException {
        try {
            pooled.abort(Runnable::run);
        } finally {
            reportLoss(pooled);
        }
    }

    /** Makes a pool discard a closed connection, by provoking an error on it. JDBC has no call for an eviction. */
    private static void reportLoss(Connection pooled) {
        try (pooled) {
            pooled.prepareStatement("SELECT 1").close();
        } catch (SQLException expected) {
            return;
        }
    }

    private static final class Hikari {
        private Hikari() {}

        /** Returns whether the wrapper is HikariCP's own, because it ignores a request to evict any other. */
        private static boolean isOwn(Connection pooled) {
            return pooled.getClass().getName().startsWith(HikariDataSource.class.getPackageName());
        }

        /**
         * Evicts a connection from HikariCP. Returns false for another pool or wrapper, or for a closed wrapper, which
         * HikariCP may have evicted by itself.
         */
        static boolean evict(DataSource pool, Connection pooled) {
            try {
                if (pool instanceof HikariDataSource hikari && isOwn(pooled) && !pooled.isClosed()) {
                    hikari.evictConnection(pooled);
                    return true;
                }
                return false;
            } catch (SQLException e) {
                return false;
            }
        }
    }
}
