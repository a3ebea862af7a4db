package assent.internal.drivers;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Blame;
import assent.internal.backend.Link;
import assent.internal.rules.Facts;
import assent.internal.rules.Gate;
import assent.internal.rules.ServerErrors;
import assent.internal.rules.sql.Script;
import java.sql.SQLException;
import java.sql.SQLTransientConnectionException;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/** Decides what an error on a branch means for its transaction. The methods return the exception for the program. */
final class Faults {
    private static final String PG_PROTOCOL_VIOLATION = "08P01";
    private static final String PG_IN_FAILED_TRANSACTION = "25P02";
    private static final String PG_SHUTDOWN_CLASS = "57P";
    private static final int MYSQL_DEADLOCK = 1213;
    private static final int MYSQL_REFUSED_IN_BRANCH = 1399;
    private static final Set<Integer> MYSQL_SESSION_ENDED = Set.of(1053, 1927, 4031);

    /** What a call does, as far as its error matters. */
    enum Risk {
        /** It sends the program's SQL. After any error, work may be missing. */
        EXECUTES,
        /** It may meet a late error of such SQL. Frameworks probe with these calls, and ignore the driver's errors. */
        FETCHES,
        /** It only describes something. */
        DESCRIBES
    }

    private final Owner owner;
    private final Gate gate;
    private final String resource;
    private final PooledLink link;
    private final Announcer announcer;

    Faults(Owner owner, String resource, PooledLink link, Announcer announcer) {
        this.owner = owner;
        this.gate = owner.gate();
        this.resource = resource;
        this.link = link;
        this.announcer = announcer;
    }

    /** Describes an error from before the program has got its connection. */
    static AssentException explainOpen(String resource, String step, Exception error) {
        if (error instanceof AssentException own) {
            return own;
        }
        if (error.getCause() instanceof AssentException own) {
            return own;
        }
        boolean isLoss = error instanceof SQLTransientConnectionException || Borrowing.isTimeout(error)
                || error instanceof SQLException sql && isUnreachable(sql);
        return new AssentException(isLoss ? Code.IO : Code.STATEMENT,
                resource + ": cannot " + step + ": " + error.getMessage(),
                new Blame(resource, "", 0, isLoss), "", error);
    }

    /** Reads PgBouncer's message too, because a lost server and a wrong password have the same SQLSTATE there. */
    private static boolean isUnreachable(SQLException error) {
        if (PG_PROTOCOL_VIOLATION.equals(error.getSQLState())) {
            String message = String.valueOf(error.getMessage()).replaceFirst("^(FATAL|ERROR): ", "");
            // Retry every refusal of PgBouncer except a failed authentication, because many end by themselves.
            return Facts.POOLER_LOSSES.stream().anyMatch(message::startsWith)
                    || !message.contains("authentication failed");
        }
        return PooledLink.isConnectionError(error) || String.valueOf(error.getSQLState()).startsWith(PG_SHUTDOWN_CLASS);
    }

    /** Stops the transaction, because the program has tried to end it. {@code cause} may be null. */
    SQLException refuseEnd(String means, SQLException cause) {
        return Refusals.of(Refusals.INVALID_TERMINATION, gate.refuseEnd(resource, means, cause));
    }

    /** Reports an end that the text of a statement has hidden. {@code cause} may be null. */
    SQLException reportEnd(SQLException cause) {
        return Refusals.of(Refusals.INVALID_TERMINATION, gate.noteEnd(resource, cause));
    }

    /** Gives the connection up, because a driver or the program's callback has left it in an unknown state. */
    void noteCrash(Throwable error) {
        gate.halt(new AssentException(
                Code.STATEMENT, resource + ": a statement has failed with " + error, Blame.on(resource), "", error));
        link.abort(true);
    }

    /** Reports the exception of a call that has sent these scripts, or none, to the gate. */
    SQLException judge(SQLException error, Risk risk, List<Script> scripts) {
        if (error.getCause() instanceof AssentException) {
            return error;
        }
        if (link.isAborted()) {
            return hidesEnd(scripts) ? reportEnd(error) : explainAbort(error);
        }
        Link.Failed answer = link.wire().findAnswer(error);
        boolean isLost = isLost(error, answer);
        if (answer == null && !isLost && risk != Risk.EXECUTES && !isEvicted()) {
            return error;
        }
        if (!isLost && announcer.hasEnded()) {
            return reportEnd(error);
        }
        Optional<AssentException> deadlock = owner.txn().check();
        if (isLost) {
            // Stop the statement too, because it runs on after the driver's own timeout.
            link.abort(risk != Risk.DESCRIBES);
            if (hidesEnd(scripts)) {
                return reportEnd(error);
            }
        }
        if (deadlock.isPresent()) {
            AssentException victim = deadlock.get();
            AssentException reason =
                    new AssentException(victim.code(), victim.getMessage(), Blame.of(victim), "", error);
            gate.halt(reason);
            return Refusals.of(reason);
        }
        if (isLost) {
            gate.halt(new AssentException(Code.IO, resource + ": the connection is lost: " + error.getMessage(),
                    new Blame(resource, "", 0, true), "", error));
            return error;
        }
        return judgeRefusal(error, answer, risk, scripts);
    }

    private SQLException judgeRefusal(SQLException error, Link.Failed answer, Risk risk, List<Script> scripts) {
        String sqlState = answer == null ? "" : answer.sqlState();
        int number = answer == null ? 0 : answer.number();
        Blame blame = new Blame(resource, sqlState, number, ServerErrors.isTemporary(sqlState, number));
        AssentException refusal =
                new AssentException(Code.STATEMENT, resource + ": " + error.getMessage(), blame, "", error);
        if (isEvicted()) {
            link.abort();
            gate.halt(refusal);
            return error;
        }
        if (ServerErrors.isReadOnly(sqlState, number)) {
            discardUnlessReadOnly();
        }
        if (number != 0 && risk == Risk.DESCRIBES) {
            return error;
        }
        AssentException first = gate.noteFailure(resource, refusal);
        if (number == MYSQL_DEADLOCK) { // Halt, because the server has rolled the whole branch back.
            gate.halt(refusal);
        } else if (number == MYSQL_REFUSED_IN_BRANCH && first.isRetryable()) {
            // Halt, because the earlier error, such as a lock's timeout, may have rolled the branch back too.
            gate.halt(first);
        } else if (number == MYSQL_REFUSED_IN_BRANCH && !isImplicitCommit(scripts)) {
            return refuseEnd("a statement", error);
        } else if (!sqlState.equals(PG_IN_FAILED_TRANSACTION)) {
            gate.noteError(refusal);
        }
        return error;
    }

    /**
     * Returns whether the refused statement was an implicit commit. A savepoint can undo that refusal, but not the
     * refusal of a ROLLBACK.
     */
    private static boolean isImplicitCommit(List<Script> scripts) {
        return scripts.stream().anyMatch(Script::impliesCommit) && scripts.stream().noneMatch(Script::hidesRollback);
    }

    /**
     * Scans the texts again for an end of the transaction, because a backslash may have changed its meaning since a
     * text was prepared or added to a batch.
     */
    private boolean hidesEnd(List<Script> scripts) {
        return scripts.stream().anyMatch(script -> link.wire().scan(script.text()).endsTransaction());
    }

    /** Returns the reason for the abort, if there is one, because the driver only knows that its connection closed. */
    private SQLException explainAbort(SQLException error) {
        try {
            owner.checkOpen();
            return error;
        } catch (AssentException reason) {
            SQLException refusal = Refusals.of(reason);
            refusal.addSuppressed(error);
            return refusal;
        }
    }

    private boolean isLost(SQLException error, Link.Failed answer) {
        boolean saysSo = answer == null
                ? PooledLink.isConnectionError(error)
                : answer.sqlState().startsWith(PG_SHUTDOWN_CLASS) || MYSQL_SESSION_ENDED.contains(answer.number());
        // Count a fatal protocol violation too, because PgBouncer reports the loss of its server as one.
        saysSo |= PG_PROTOCOL_VIOLATION.equals(error.getSQLState())
                && String.valueOf(error.getMessage()).startsWith("FATAL");
        return saysSo || link.wire().isClosed() && !isEvicted();
    }

    /** Returns whether the pool has closed the connection, as HikariCP does after SQLSTATE 0A000. */
    private boolean isEvicted() {
        try {
            return link.pooled().isClosed();
        } catch (SQLException e) {
            return true;
        }
    }

    /**
     * Discards the connection unless the program has asked for a read-only one, because after a switchover only a new
     * connection reaches the primary.
     */
    private void discardUnlessReadOnly() {
        try {
            if (!owner.isReadOnly() && !link.wire().isReadOnly()) {
                link.discard();
            }
        } catch (SQLException e) {
            link.discard();
        }
    }
}
