package assent.internal.core;

import assent.AssentException;
import jakarta.transaction.HeuristicMixedException;
import jakarta.transaction.NotSupportedException;
import jakarta.transaction.RollbackException;
import jakarta.transaction.SystemException;

/** Wraps errors in the exceptions that Jakarta Transactions prescribes. */
final class Exceptions {
    private Exceptions() {}

    static RollbackException rollback(AssentException error) {
        return withCause(new RollbackException(describe(error)), error);
    }

    static HeuristicMixedException heuristic(AssentException error) {
        return withCause(new HeuristicMixedException(describe(error)), error);
    }

    static NotSupportedException notSupported(AssentException error) {
        return withCause(new NotSupportedException(describe(error)), error);
    }

    static SystemException system(AssentException error) {
        SystemException exception = withCause(new SystemException(describe(error)), error);
        exception.errorCode = error.code().number();
        return exception;
    }

    private static <T extends Exception> T withCause(T exception, AssentException error) {
        exception.initCause(error);
        return exception;
    }

    private static String describe(AssentException error) {
        String message = error.getMessage();
        return error.transactionId()
                .filter(id -> !message.contains(id))
                .map(id -> message + " (transaction " + id + ")")
                .orElse(message);
    }
}
