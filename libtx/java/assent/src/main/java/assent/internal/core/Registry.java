package assent.internal.core;

import jakarta.transaction.Status;
import jakarta.transaction.Synchronization;
import jakarta.transaction.TransactionSynchronizationRegistry;
import java.util.Objects;

/** Lets ORMs keep state in the thread's transaction, and flush before it commits. */
public final class Registry implements TransactionSynchronizationRegistry {
    private final Manager manager;

    /** Serves this manager's transactions. */
    public Registry(Manager manager) {
        this.manager = manager;
    }

    @Override
    public Object getTransactionKey() {
        return manager.getTransaction();
    }

    @Override
    public void putResource(Object key, Object value) {
        manager.require().resources().put(Objects.requireNonNull(key, "key"), value);
    }

    @Override
    public Object getResource(Object key) {
        return manager.require().resources().get(Objects.requireNonNull(key, "key"));
    }

    @Override
    public void registerInterposedSynchronization(Synchronization synchronization) {
        manager.require().synchronizations().add(synchronization, true);
    }

    @Override
    public int getTransactionStatus() {
        return manager.getStatus();
    }

    @Override
    public void setRollbackOnly() {
        manager.setRollbackOnly();
    }

    @Override
    public boolean getRollbackOnly() {
        int status = manager.require().getStatus();
        return status == Status.STATUS_MARKED_ROLLBACK
                || status == Status.STATUS_ROLLING_BACK
                || status == Status.STATUS_ROLLEDBACK;
    }
}
