package assent.internal.rules;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Blame;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/** Collects what has gone wrong in a transaction, and picks the error that explains its rollback. */
final class Failures {
    private static final String IN_FAILED_TRANSACTION = "25P02";

    private final Map<String, AssentException> lastErrors = new HashMap<>(); // by resource
    private AssentException lastError;
    private volatile AssentException halt;
    private volatile AssentException veto;
    private volatile boolean isMarked;
    private boolean forbidsRetry;

    synchronized void halt(AssentException reason) {
        if (halt == null || rank(reason) > rank(halt)) {
            halt = reason;
        }
        forbidsRetry |= !reason.isRetryable();
    }

    synchronized void forbid(AssentException reason) {
        if (reason.mayBeCommitted()) {
            halt(reason);
        } else if (veto == null) {
            veto = reason;
        }
    }

    void markRollbackOnly() {
        isMarked = true;
    }

    /** Remembers an error, unless it is only PostgreSQL's refusal of every statement after an earlier one. */
    synchronized void noteError(AssentException error) {
        if (!isEcho(error)) {
            lastError = error;
            lastErrors.put(error.resource().orElse(""), error);
        }
    }

    Optional<AssentException> findHalt() {
        return Optional.ofNullable(halt);
    }

    boolean isMarked() {
        return isMarked;
    }

    boolean forbidsCommit() {
        return isMarked || hasFailed();
    }

    boolean hasFailed() {
        return halt != null || veto != null;
    }

    synchronized boolean forbidsRetry() {
        return forbidsRetry;
    }

    /**
     * Explains why the transaction must roll back.
     *
     * @param thrown the exception of the work or of a synchronization, or null
     * @param found a deadlock that the backend has reported, or null
     * @param ignored an error or savepoint that forbids the commit, or null
     */
    synchronized AssentException explain(Throwable thrown, AssentException found, AssentException ignored) {
        if (halt != null && (halt.mayBeCommitted() || found == null)) {
            return asRollback(halt);
        }
        if (found != null) {
            Throwable cause = thrown != null ? thrown : cause(lastError);
            return rollBack(found.code(), found.getMessage(), Blame.of(found), cause);
        }
        if (thrown != null) {
            return explainThrown(thrown);
        }
        if (veto != null) {
            return asRollback(veto);
        }
        if (ignored != null && !isMarked) {
            return asRollback(ignored);
        }
        return blameLastError("the transaction was marked for rollback", null);
    }

    /** Reports the failed statement's error if the commit has only got PostgreSQL's "transaction is aborted". */
    synchronized AssentException explainCommit(AssentException error) {
        AssentException first = lastErrors.get(error.resource().orElse(""));
        if (first == null || error.code() != Code.ROLLED_BACK || !isEcho(error)) {
            return error;
        }
        return new AssentException(Code.ROLLED_BACK, "rolled back, because the program ignored an error: "
                + first.getMessage(), Blame.of(first), error.transactionId().orElse(""), cause(first));
    }

    private AssentException explainThrown(Throwable thrown) {
        List<Throwable> causes = Causes.of(thrown);
        for (Throwable cause : causes) {
            if (cause instanceof AssentException own) {
                return rollBack(own.code(), own.getMessage(), Blame.of(own), thrown);
            }
        }
        if (lastError != null && causes.contains(lastError.getCause())) {
            return rollBack(lastError.code(), lastError.getMessage(), Blame.of(lastError), thrown);
        }
        return blameLastError(thrown.toString(), thrown);
    }

    /**
     * Explains a rollback with the last known error, because a framework may have dropped the one that made it give up.
     */
    private AssentException blameLastError(String reason, Throwable thrown) {
        AssentException known = veto != null ? veto : lastError;
        if (known == null) {
            return rollBack(Code.ROLLED_BACK, reason, Blame.NONE, thrown);
        }
        return rollBack(known.code(), reason + ", after " + known.getMessage(), Blame.of(known),
                thrown != null ? thrown : cause(known));
    }

    private AssentException asRollback(AssentException reason) {
        return reason.mayBeCommitted()
                ? reason
                : rollBack(reason.code(), reason.getMessage(), Blame.of(reason), cause(reason));
    }

    private AssentException rollBack(Code code, String reason, Blame blame, Throwable cause) {
        return new AssentException(
                code == Code.DEADLOCK ? code : Code.ROLLED_BACK,
                reason.startsWith("rolled back") ? reason : "rolled back: " + reason,
                new Blame(blame.resource(), blame.sqlState(), blame.number(), blame.isTemporary() && !forbidsRetry),
                "",
                cause);
    }

    /** Returns the driver's exception, if there is one. */
    private static Throwable cause(AssentException error) {
        return error == null || error.getCause() == null ? error : error.getCause();
    }

    private static boolean isEcho(AssentException error) {
        return error.sqlState().filter(IN_FAILED_TRANSACTION::equals).isPresent();
    }

    private static int rank(AssentException error) {
        return error.code() == Code.HEURISTIC ? 2 : error.mayBeCommitted() ? 1 : 0;
    }
}
