package assent.spring;

import assent.AssentException;
import assent.AssentException.Code;
import assent.AssentTransaction;
import assent.internal.backend.Errors;
import assent.internal.patches.Patches;
import jakarta.transaction.Status;
import jakarta.transaction.SystemException;
import java.util.List;
import org.springframework.transaction.TransactionSystemException;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionSynchronizationUtils;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/**
 * Holds back the hooks of a method that takes part in a transaction that Spring has not begun. Spring would call
 * afterCommit() when the method returns, and once more after the commit. A service never learns the outcome of its
 * caller's transaction, so its hooks are refused.
 */
final class DeferredHooks implements TransactionSynchronization {
    /** These synchronizations only release what their framework has bound to the thread. */
    private static final List<String> CLEANUP_PREFIXES = List.of(
            "assent.spring.EntityManagers",
            "org.springframework.jdbc.",
            "org.springframework.orm.",
            "org.springframework.transaction.support.SimpleTransactionScope",
            "org.mybatis.spring.SqlSessionUtils");

    private static final String LISTENER_PREFIX = "org.springframework.transaction.event.";

    private final AssentTransaction transaction;
    private List<TransactionSynchronization> hooks = List.of();

    DeferredHooks(AssentTransaction transaction) {
        this.transaction = transaction;
    }

    /** Takes the place of all others. Spring is walking a copy of their list, so each still gets this call. */
    @Override
    public void beforeCompletion() {
        hooks = TransactionSynchronizationManager.getSynchronizations().stream().filter(s -> s != this).toList();
        TransactionSynchronizationManager.clearSynchronization();
        TransactionSynchronizationManager.initSynchronization();
        TransactionSynchronizationManager.registerSynchronization(this);
    }

    /** Refuses a service's hooks that need the outcome. Nothing is committed yet, and the caller gets the exception. */
    @Override
    public void afterCommit() {
        if (transaction.isJoined() && !isDoomed()) {
            hooks.stream().filter(DeferredHooks::needsOutcome).findFirst().ifPresent(this::refuse);
        }
    }

    @Override
    public void afterCompletion(int status) {
        try {
            if (status == STATUS_COMMITTED) {
                TransactionSynchronizationUtils.invokeAfterCommit(hooks);
            }
        } finally {
            TransactionSynchronizationUtils.invokeAfterCompletion(ViewCleanup.wrap(hooks), status);
        }
    }

    private boolean isDoomed() {
        try {
            return transaction.getStatus() == Status.STATUS_MARKED_ROLLBACK;
        } catch (SystemException e) {
            throw new TransactionSystemException("Cannot read the transaction's status", e);
        }
    }

    private void refuse(TransactionSynchronization hook) {
        String name = isListener(hook)
                ? "a @TransactionalEventListener with the phase " + phaseOf(hook)
                : "the synchronization " + hook.getClass().getName();
        AssentException refusal = Errors.of(Code.REFUSED, name + " cannot run in a service, which never learns the "
                + "outcome of its caller's transaction. Write an outbox row or queue a job in Redis instead, in the "
                + "phase BEFORE_COMMIT or earlier");
        try {
            transaction.setRollbackOnly();
        } catch (SystemException e) {
            refusal.addSuppressed(e);
        }
        throw refusal;
    }

    private static boolean needsOutcome(TransactionSynchronization hook) {
        if (isListener(hook)) {
            return phaseOf(hook) != TransactionPhase.BEFORE_COMMIT;
        }
        return !isCleanup(hook) && (overrides(hook, "afterCommit") || overrides(hook, "afterCompletion", int.class));
    }

    /** Returns whether the thread's scope has a hook in which the program may change entities before the commit. */
    static boolean hasProgramsHook() {
        return TransactionSynchronizationManager.getSynchronizations().stream()
                .filter(hook -> !isCleanup(hook) && !(hook instanceof SharedConnection))
                .anyMatch(hook -> overrides(hook, "beforeCommit", boolean.class));
    }

    private static boolean isCleanup(TransactionSynchronization hook) {
        return CLEANUP_PREFIXES.stream().anyMatch(hook.getClass().getName()::startsWith);
    }

    private static boolean isListener(TransactionSynchronization hook) {
        return hook.getClass().getName().startsWith(LISTENER_PREFIX);
    }

    /** Reads the phase by reflection, as the class is not public. Returns null without the getter, which refuses it. */
    private static Object phaseOf(TransactionSynchronization listener) {
        return Patches.findGetter(listener.getClass(), "getTransactionPhase")
                .map(method -> ReflectionUtils.invokeMethod(method, listener))
                .orElse(null);
    }

    private static boolean overrides(TransactionSynchronization hook, String name, Class<?>... parameters) {
        return ClassUtils.getMethod(hook.getClass(), name, parameters).getDeclaringClass()
                != TransactionSynchronization.class;
    }
}
