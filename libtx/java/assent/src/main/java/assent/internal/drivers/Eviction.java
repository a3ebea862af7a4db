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

    /** JDBC has no call for an eviction, but a pool discards a connection that reports its loss. */
    private static void reportLoss(Connection pooled) {
        try (pooled) {
            pooled.prepareStatement("SELECT 1").close();
        } catch (SQLException expected) {
            return;
        }
    }

    private static final class Hikari {
        private Hikari() {}

        /** HikariCP ignores a request to evict somebody else's wrapper. */
        private static boolean isOwn(Connection pooled) {
            return pooled.getClass().getName().startsWith(HikariDataSource.class.getPackageName());
        }

        /** HikariCP closes its wrapper when it evicts a connection by itself. */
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
