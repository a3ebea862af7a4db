package assent.spring;

import assent.Assent;
import jakarta.transaction.RollbackException;
import jakarta.transaction.Synchronization;
import jakarta.transaction.SystemException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.TransactionSystemException;
import org.springframework.transaction.support.DefaultTransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Opens a scope of Spring around Hibernate's last flush, if Spring has not begun the transaction. Without a scope,
 * Spring would silently skip the listeners of an event that an entity's callback publishes in that flush.
 */
final class FinalFlush implements Synchronization {
    private static final TransactionDefinition SCOPE =
            new DefaultTransactionDefinition(TransactionDefinition.PROPAGATION_MANDATORY);

    private final Assent assent;
    private final PlatformTransactionManager manager;
    private TransactionStatus scope;

    private FinalFlush(Assent assent, PlatformTransactionManager manager) {
        this.assent = assent;
        this.manager = manager;
    }

    /** May be called several times in a transaction. */
    static void enclose(Assent assent, PlatformTransactionManager manager) {
        if (assent.synchronizationRegistry().getResource(FinalFlush.class) != null) {
            return;
        }
        assent.synchronizationRegistry().putResource(FinalFlush.class, true);
        try {
            assent.transaction().registerSynchronization(new FinalFlush(assent, manager));
        } catch (RollbackException e) {
            return; // There will be no flush.
        } catch (SystemException e) {
            throw new TransactionSystemException("Cannot register a synchronization", e);
        }
    }

    /** Runs an action after the last flush of the sessions that have joined so far. Its exception causes a rollback. */
    static void follow(Assent assent, Runnable action) {
        assent.synchronizationRegistry().registerInterposedSynchronization(new Synchronization() {
            @Override
            public void beforeCompletion() {
                action.run();
            }

            @Override
            public void afterCompletion(int status) {
                // Nothing is left to do.
            }
        });
    }

    /** Opens the scope. This runs before the flush, because Hibernate's synchronizations are interposed. */
    @Override
    public void beforeCompletion() {
        if (!TransactionSynchronizationManager.isSynchronizationActive()) {
            scope = manager.getTransaction(SCOPE);
            follow(assent, () -> manager.commit(scope));
        }
    }

    /** Takes the scope off the thread if the flush has failed. */
    @Override
    public void afterCompletion(int status) {
        if (scope != null && !scope.isCompleted()) {
            manager.rollback(scope);
        }
    }
}
