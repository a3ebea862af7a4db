package assent.internal.libtx;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Blame;
import java.util.Map;
import java.util.regex.Pattern;

/** An error as libtx reports it. The native code throws it. */
final class Failure extends Exception {
    private static final long serialVersionUID = 1;

    private static final int TX_ECORRUPT = -4;

    private static final String NOT_IDLE_IN_C = "send COMMIT or ROLLBACK first, or enlist before it";
    private static final String NOT_IDLE_IN_JAVA = "it came from the pool that way. With autocommit off, the pool's "
            + "test query or initial SQL can begin one, so set HikariCP's isolateInternalQueries=true. End your own "
            + "transactions before you close a connection";

    private static final Map<String, String> JAVA_NAMES = Map.of(
            "the commit timeout", "the option commitTimeout",
            "application_name:", "applicationName:",
            "enlist it or execute a statement on it", "call getConnection() or execute() for it",
            "pass a transaction's id unchanged", "pass the result of AssentTransaction.id() unchanged");
    private static final Pattern C_NAME =
            Pattern.compile(String.join("|", JAVA_NAMES.keySet().stream().map(Pattern::quote).toList()));

    private final Code code;
    private final Blame blame;

    Failure(int code, byte[] message, byte[] resource, byte[] sqlState, int number, boolean isTemporary) {
        super(Utf8.decode(message), null, false, false);
        this.code = findCode(code);
        this.blame = new Blame(Utf8.decode(resource), Utf8.decode(sqlState), number, isTemporary);
    }

    private static Code findCode(int number) {
        for (Code code : Code.values()) {
            if (code.number() == number) {
                return code;
            }
        }
        // Map the rest, which are about the leader, to UNREACHABLE, because TIMEOUT after a commit means success.
        return number == TX_ECORRUPT ? Code.IO : Code.UNREACHABLE;
    }

    Code code() {
        return code;
    }

    Blame blame() {
        return blame;
    }

    /** Converts an error that belongs to no transaction. */
    AssentException toException() {
        return toException("", null);
    }

    /**
     * Converts an error of a transaction. If something may be committed, the driver's exception is only attached as
     * suppressed, because retry libraries take a transient cause to mean that the work was not done.
     */
    AssentException toException(String id, Throwable cause) {
        boolean mayBeCommitted = code == Code.IN_DOUBT || code == Code.HEURISTIC || code == Code.HAZARD;
        String message = reword();
        if (mayBeCommitted && !message.contains(id)) {
            message += " (transaction " + id + ")";
        }
        if (code == Code.IN_DOUBT && !id.isEmpty()) {
            message += "; pass the id to Assent.outcome() before you run it again";
        }
        AssentException error = new AssentException(code, message, blame, id, mayBeCommitted ? null : cause);
        if (mayBeCommitted && cause != null) {
            error.addSuppressed(cause);
        }
        return error;
    }

    /** Converts an error after which the program must not run its work again. {@code cause} may be null. */
    AssentException toFinalException(String id, Throwable cause) {
        return new AssentException(
                code, reword(), new Blame(blame.resource(), blame.sqlState(), blame.number(), false), id, cause);
    }

    /**
     * Replaces libtx's names and advice with Java's. It leaves names in a database's message alone, which may quote
     * the program's data.
     */
    private String reword() {
        if (code == Code.STATEMENT) {
            return getMessage().replace(NOT_IDLE_IN_C, NOT_IDLE_IN_JAVA);
        }
        return C_NAME.matcher(getMessage()).replaceAll(match -> JAVA_NAMES.get(match.group()));
    }
}
