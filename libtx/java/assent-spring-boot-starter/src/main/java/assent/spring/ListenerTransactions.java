package assent.spring;

import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.jms.listener.adapter.ListenerExecutionFailedException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.UnexpectedRollbackException;

/**
 * One container's transaction manager. It reports a commit's rollback as a failure of the listener. After Spring's own
 * exception, the container would close its consumer as if the connection were lost.
 */
final class ListenerTransactions implements PlatformTransactionManager {
    private static final long BACK_OFF_NS =
            TimeUnit.MILLISECONDS.toNanos(DefaultMessageListenerContainer.DEFAULT_RECOVERY_INTERVAL);

    private final PlatformTransactionManager manager;
    private final ThreadLocal<Boolean> hasFailed = ThreadLocal.withInitial(() -> false); // a consumer's last commit

    ListenerTransactions(PlatformTransactionManager manager) {
        this.manager = manager;
    }

    @Override
    public TransactionStatus getTransaction(TransactionDefinition definition) {
        return manager.getTransaction(definition);
    }

    @Override
    public void commit(TransactionStatus status) {
        try {
            manager.commit(status);
            hasFailed.set(false);
        } catch (UnexpectedRollbackException e) {
            if (hasFailed.get()) {
                LockSupport.parkNanos(BACK_OFF_NS); // Back off as the container would, to save deliveries.
            }
            hasFailed.set(true);
            throw new ListenerExecutionFailedException("The listener's transaction has rolled back", e);
        }
    }

    @Override
    public void rollback(TransactionStatus status) {
        manager.rollback(status);
    }
}
