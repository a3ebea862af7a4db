package assent;

import assent.internal.backend.Blame;
import java.util.Optional;

/**
 * An error of Assent. Where Jakarta Transactions or JDBC prescribes another exception, this one is its cause.
 */
public final class AssentException extends RuntimeException {
    private static final long serialVersionUID = 1;

    /** The kinds of error, with the numbers that they have in every language. */
    public enum Code {
        /** An argument is wrong, or the transaction is over. */
        INVALID(-1),
        /** The native library has run out of memory. */
        NO_MEMORY(-2),
        /** A connection is lost or cannot be opened, or a key file cannot be read. */
        IO(-3),
        /** A call's context or vote is missing or damaged. */
        PROTOCOL(-5),
        /** A coordinator or agent has reached a limit. */
        BUSY(-6),
        /** No answer arrived in time. */
        TIMEOUT(-7),
        /** No coordinator or agent can be reached. */
        UNREACHABLE(-8),
        /** The transaction is rolled back everywhere. */
        ROLLED_BACK(-11),
        /** All branches will commit, or none; ask {@link Assent#outcome}. */
        IN_DOUBT(-12),
        /** A branch was finished against the decision; a person must repair the data. */
        HEURISTIC(-13),
        /** A branch may have been finished against the decision; a person must check the data. */
        HAZARD(-14),
        /** No agent serves the resource, or the id was never issued. */
        NOT_FOUND(-15),
        /** The resource refused a statement. */
        STATEMENT(-16),
        /** A remote statement or its result is too large. */
        TOO_BIG(-17),
        /** The request breaks a rule that the message names. */
        REFUSED(-18),
        /** The program's key is unknown, or does not permit the request. */
        DENIED(-20),
        /** The transaction is the victim of a deadlock across databases. */
        DEADLOCK(-21),
        /** Somebody else holds the lock. */
        LOCKED(-22),
        /** The session has expired, or an operator has broken the lock. */
        LOCK_LOST(-23);

        private final int number;

        Code(int number) {
            this.number = number;
        }

        /** Returns libtx's number for this error. */
        public int number() {
            return number;
        }

        private boolean mayBeCommitted() {
            return this == IN_DOUBT || this == HEURISTIC || this == HAZARD;
        }
    }

    private final Code code;
    private final Blame blame;
    private final String transactionId;

    /** Only Assent creates these. {@code transactionId} is "" if there is none, and {@code cause} may be null. */
    public AssentException(Code code, String message, Blame blame, String transactionId, Throwable cause) {
        super(message, code.mayBeCommitted() ? null : cause);
        this.code = code;
        this.blame = blame;
        this.transactionId = transactionId;
        if (cause != null && code.mayBeCommitted()) {
            // Attach it as suppressed, because retry libraries take a cause such as a lost connection for a rollback.
            addSuppressed(cause);
        }
    }

    /** Returns the kind of error. */
    public Code code() {
        return code;
    }

    /** Returns the resource that is to blame. */
    public Optional<String> resource() {
        return present(blame.resource());
    }

    /** Returns the database's SQLSTATE. */
    public Optional<String> sqlState() {
        return present(blame.sqlState());
    }

    /** Returns MariaDB's or MySQL's number for the error, or 0. */
    public int vendorCode() {
        return blame.number();
    }

    /** Returns whether nothing is committed, and running the whole transaction again can succeed. */
    public boolean isRetryable() {
        return blame.isTemporary();
    }

    /** Returns whether all or part of the work may be committed. Do not run it again unchecked then. */
    public boolean mayBeCommitted() {
        return code.mayBeCommitted();
    }

    /** Returns the id for {@link Assent#outcome} and txadmin, if there is an outcome to look up. */
    public Optional<String> transactionId() {
        return present(transactionId);
    }

    private static Optional<String> present(String text) {
        return text.isEmpty() ? Optional.empty() : Optional.of(text);
    }
}
