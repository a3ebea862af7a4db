package assent.spring;

import java.sql.SQLException;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.jdbc.datasource.SimpleConnectionHandle;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Lets the hooks after a transaction get new connections. Spring keeps the transaction's own bound to the thread if the
 * program has not released them, or if an entity's callback has taken them in the last flush.
 */
final class EndedConnections {
    private EndedConnections() {}

    /** Drops the ended connections after the commit or rollback. A suspension makes Spring let go of them. */
    static void drop() {
        boolean hasAny = false;
        for (Object resource : TransactionSynchronizationManager.getResourceMap().values()) {
            if (resource instanceof ConnectionHolder holder && hasEnded(holder)) {
                hasAny = true;
                while (holder.isOpen()) {
                    holder.released();
                }
            }
        }
        if (hasAny && TransactionSynchronizationManager.isSynchronizationActive()) {
            for (TransactionSynchronization each : TransactionSynchronizationManager.getSynchronizations()) {
                if (each.getClass().getEnclosingClass() == DataSourceUtils.class) {
                    each.suspend();
                    each.resume();
                }
            }
        }
    }

    private static boolean hasEnded(ConnectionHolder holder) {
        try {
            return holder.getConnectionHandle() instanceof SimpleConnectionHandle handle
                    && handle.getConnection().isClosed();
        } catch (SQLException e) {
            return true;
        }
    }
}
