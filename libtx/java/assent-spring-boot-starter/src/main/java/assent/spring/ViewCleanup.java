package assent.spring;

import java.util.List;
import org.springframework.transaction.support.TransactionSynchronization;

/**
 * Lets Spring's cleanup of an entity manager find it closed. In a service, open-in-view opens and closes its entity
 * manager inside the request's scope. Spring would clear it when the transaction ends, and log the failure as an error.
 *
 * @param cleanup Spring's synchronization, whose entity manager is private
 */
record ViewCleanup(TransactionSynchronization cleanup) implements TransactionSynchronization {
    private static final String CLEANUP_PREFIX = "org.springframework.orm.jpa.EntityManagerFactoryUtils$";

    /** Wraps Spring's cleanups among an ended scope's hooks. Use the result only for the calls after the end. */
    static List<TransactionSynchronization> wrap(List<TransactionSynchronization> hooks) {
        return hooks.stream()
                .map(hook -> hook.getClass().getName().startsWith(CLEANUP_PREFIX) ? new ViewCleanup(hook) : hook)
                .toList();
    }

    @Override
    public void afterCommit() {
        cleanup.afterCommit();
    }

    @Override
    public void afterCompletion(int status) {
        try {
            cleanup.afterCompletion(status);
        } catch (IllegalStateException e) {
            System.getLogger("assent").log(System.Logger.Level.DEBUG, "cannot clear a closed entity manager", e);
        }
    }
}
