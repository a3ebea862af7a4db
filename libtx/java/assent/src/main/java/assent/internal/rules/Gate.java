package assent.internal.rules;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Blame;
import assent.internal.backend.Errors;
import assent.internal.rules.sql.Effect;
import assent.internal.rules.sql.Reads;
import assent.internal.rules.sql.RowUse;
import assent.internal.rules.sql.Script;
import assent.internal.rules.sql.Syntax;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArraySet;

/**
 * Applies the rules to one transaction. It receives what has happened, and decides whether the program may go on, and
 * whether the transaction may commit or be repeated. Any thread may use it.
 */
public final class Gate {
    private static final String LEAVE_THE_END = "leave the commit and the rollback to the transaction manager";

    private final boolean isJoined;
    private final Runs.Run run = Runs.current();
    private final Failures failures = new Failures();
    private final Savepoints savepoints = new Savepoints();
    private final CommitOrder order = new CommitOrder();
    // True while nothing is changed, and the only errors were duplicate keys. The program may then catch them and
    // commit, because no part can commit without another. Lock tables take a duplicate key to mean "locked".
    private volatile boolean isEmpty;
    private volatile boolean hasOwnWork; // a statement that is no plain read, or a remote branch
    private volatile boolean isLookup;
    private final Set<String> silentServices = new CopyOnWriteArraySet<>();

    /** Opens the gate of a transaction that this thread has begun or joined. */
    public Gate(boolean isJoined) {
        this.isJoined = isJoined;
        this.isEmpty = !isJoined; // A joined one never counts as empty, because its caller may have written.
        if (isJoined) {
            order.noteUnseenWriter();
        }
        run.noteWork();
    }

    // Statements on a connection

    /** Throws if the transaction is halted. */
    public void checkOpen() {
        Optional<AssentException> halt = findHalt();
        if (halt.isPresent()) {
            AssentException reason = halt.get();
            throw new AssentException(reason.code(), reason.getMessage(), Blame.of(reason), "", reason);
        }
    }

    /** Throws, and halts the transaction, if the text would end it. */
    public void checkStatement(String resource, Script script) {
        if (script.endsTransaction()) {
            throw refuseEnd(resource, "a statement", null);
        }
    }

    /** Returns the value that {@link #noteResult} needs from before a statement. */
    public int mark() {
        return savepoints.mark();
    }

    /** Notes a call that has sent these texts. There are none if it has written without SQL. */
    public void noteResult(String resource, boolean isMySql, List<Script> scripts, int mark, boolean hasFailed) {
        if (scripts.isEmpty()) {
            order.noteStatement(resource, RowUse.CHANGE);
        }
        for (Script script : scripts) {
            order.noteStatement(resource, script.rowUse());
            for (Effect effect : script.effects()) {
                savepoints.noteEffect(resource, effect, mark, isMySql, hasFailed);
            }
        }
        if (isJoined && !hasOwnWork && (scripts.isEmpty()
                || !scripts.stream().allMatch(s -> s.isSavepointStatement() || s.isRead()))) {
            noteOwnWork();
        }
        if (isEmpty && (scripts.size() != 1 || hidesChanges(scripts.get(0)))) {
            noteChange();
        }
        if (Runs.current() != run && (scripts.isEmpty() || !scripts.stream().allMatch(Script::isRead))) {
            noteWrite();
        }
    }

    /** Returns whether a text may change rows unseen. A single write does not, because its result shows them. */
    private static boolean hidesChanges(Script script) {
        return !script.isWrite() && !script.isSavepointStatement() && !script.isRead();
    }

    /** Notes that the transaction may have changed something. */
    public void noteChange() {
        isEmpty = false;
    }

    /** Returns whether it matters if a text on this connection hides a return to a savepoint. */
    public boolean needsProbe(String resource) {
        return savepoints.mayStrand(resource);
    }

    /** Notes that a text has returned to a savepoint from before it. */
    public void noteHiddenReturn(String resource) {
        savepoints.noteHiddenReturn(resource);
    }

    /** Notes an error that forbids the commit until a savepoint undoes it. Returns the first such error. */
    public AssentException noteFailure(String resource, AssentException error) {
        if (!ServerErrors.isDuplicateKey(error.vendorCode())) {
            isEmpty = false;
        }
        return savepoints.noteFailure(resource, error);
    }

    /** Halts the transaction, because the program has tried to end it. {@code cause} may be null. */
    public AssentException refuseEnd(String resource, String means, Throwable cause) {
        return halt(new AssentException(Code.ROLLED_BACK, "rolled back, because the program tried to end the "
                + "transaction on " + resource + " with " + means + "; " + LEAVE_THE_END + ". If a library must "
                + "commit by itself, call it while the transaction is suspended, as with Propagation.NOT_SUPPORTED",
                Blame.on(resource), "", cause));
    }

    /** Halts the transaction after an end that a statement's text has hidden. {@code cause} may be null. */
    public AssentException noteEnd(String resource, Throwable cause) {
        return halt(new AssentException(Code.HAZARD, "a statement has ended the transaction on " + resource
                + ", and may have committed it; " + LEAVE_THE_END, Blame.on(resource), "", cause));
    }

    // Work outside of the connections

    /** Returns whether {@link #noteRemote} needs the agent's answer. */
    public boolean watchesWrites() {
        return savepoints.hasSavepoint();
    }

    /** Notes a remote statement that has succeeded. Without the agent's answer, the text decides whether it wrote. */
    public void noteRemote(String resource, String statement, Optional<Boolean> agentsAnswer) {
        noteOwnWork();
        boolean hasWritten = agentsAnswer.orElseGet(() -> !Reads.isRead(statement));
        // The resource's kind is unknown, and MySQL's rules also read PostgreSQL's savepoints.
        Script script = Script.scan(statement, Syntax.MYSQL);
        savepoints.noteRemote(resource, script, hasWritten);
        if (statement.chars().noneMatch(Character::isWhitespace)) {
            // A word in capitals is a command for Redis, which commits last anyway. Any other word names a statement.
            if (!statement.chars().allMatch(Character::isUpperCase)) {
                order.noteUnseenWriter();
            }
        } else {
            order.noteStatement(resource, script.rowUse());
            order.noteStatement(resource, Script.scan(statement, Syntax.POSTGRESQL).rowUse());
        }
        if (hasWritten) {
            noteWrite();
        }
    }

    /** Notes work on this resource that no savepoint undoes: a C service's, or a message. */
    public void noteExport(String resource) {
        savepoints.noteExport(resource);
        noteWrite();
    }

    /** Throws the first failure if the transaction cannot commit, because a service may commit the request alone. */
    public void checkCall(String service, boolean isRetryForbidden) {
        AssentException ignored = savepoints.findVeto().orElse(null);
        if (ignored != null || isDoomed()) {
            noteChange(); // Forbid the commit even of an empty transaction, because it lacks the call.
            AssentException reason = failures.explain(null, null, ignored);
            run.noteError(reason); // Note it, because the rollback may still permit the retry.
            throw new AssentException(reason.code(), reason.getMessage() + ". The request to " + service + " is not "
                    + "sent", isRetryForbidden ? asLasting(reason) : Blame.of(reason), "", reason);
        }
    }

    /** Notes a call to a service that joins. */
    public void noteCall(String service) {
        savepoints.noteCall(service);
        order.noteUnseenWriter();
        noteWrite();
    }

    /** Notes a call without a response. A service's refusal then tells its own caller that a retry can help. */
    public void noteLostCall(String why) {
        run.noteLostCall();
        noteError(new AssentException(Code.IO, "a lost call: " + why, new Blame("", "", 0, true), "", null));
    }

    /** Notes a call whose whole response the program has not got. It counts as temporary until the end. */
    public void noteFailedCall(String service, String why, boolean hasVote) {
        run.noteLostCall();
        forbidCommit(new AssentException(Code.IO, "service " + service + ": "
                + (hasVote ? "its response broke off: " : "no vote has arrived: ") + why,
                new Blame("", "", 0, true), "", null));
    }

    /** Notes a service that may have got a request, and has sent no vote. */
    public void noteSilence(String service) {
        silentServices.add(service);
    }

    /** Returns whether a joined transaction's service has done work that the rollback cannot undo. */
    public boolean hasLastingWork() {
        return run.hasOtherWork();
    }

    /**
     * Notes a write, and keeps an inner retry from repeating it. One can run while this transaction is suspended, or
     * belongs to another client.
     */
    private void noteWrite() {
        noteChange();
        Runs.current().noteWriteFor(run);
    }

    // A service's lookup that has found nothing

    /** Returns whether a response with this status is such a result, and no failure. */
    public static boolean isLookup(String method, int status) {
        return (method.equals("GET") || method.equals("HEAD")) && status >= 400 && status < 500;
    }

    /** Notes that the service has sent such a response. */
    public void noteLookup() {
        isLookup = true;
    }

    /** Notes work that the rollback would lose, also if an ORM has not sent it yet. */
    public void noteOwnWork() {
        hasOwnWork = true;
    }

    /** Returns whether the rollback may vote yes. A mark does not matter, because a 404 is often an exception. */
    public boolean mayAbstain() {
        return isLookup && !hasOwnWork && !failures.hasFailed() && savepoints.findVeto().isEmpty();
    }

    // Errors

    /** Forbids the commit and all further work. An error that may be committed replaces an earlier one. */
    public AssentException halt(AssentException reason) {
        failures.halt(reason);
        run.noteError(reason);
        return reason;
    }

    /** Forbids the commit. Further work may run, and is rolled back. */
    public void forbidCommit(AssentException reason) {
        failures.forbid(reason);
        run.noteError(reason);
    }

    /** Forbids the commit at the program's request. */
    public void markRollbackOnly() {
        failures.markRollbackOnly();
    }

    /** Notes an error that the program is about to get from Assent, and returns it. Only LOCKED allows a commit. */
    public AssentException reject(AssentException error) {
        if (error.code() == Code.LOCKED) {
            run.noteError(error);
        } else {
            forbidCommit(error);
        }
        return error;
    }

    /** Like {@link #reject}, for one of Java's own exceptions, as for a null argument. */
    public RuntimeException rejectMisuse(RuntimeException error) {
        forbidCommit(new AssentException(Code.INVALID, "a call of Assent has failed: " + error, Blame.NONE, "", error));
        return error;
    }

    /**
     * Notes an error that the program is about to get from a connection, as a possible cause of the rollback. It does
     * not forbid the commit. The error's cause is the driver's exception.
     */
    public void noteError(AssentException error) {
        failures.noteError(error);
        run.noteError(error);
    }

    /** Returns the reason for which the transaction takes no more work. */
    public Optional<AssentException> findHalt() {
        return failures.findHalt();
    }

    // The end

    public CommitOrder order() {
        return order;
    }

    /** Returns whether the program has called {@link #markRollbackOnly}. */
    public boolean isMarked() {
        return failures.isMarked();
    }

    /** Returns whether the transaction can only roll back, whatever the program does next. */
    public boolean isDoomed() {
        return failures.forbidsCommit();
    }

    /**
     * Returns the reason for the rollback, or nothing if the transaction may commit.
     *
     * @param thrown the exception of the work or of a synchronization, or null
     * @param deadlock what the backend has reported, or null
     */
    public Optional<AssentException> checkCommit(boolean wantsCommit, Throwable thrown, AssentException deadlock) {
        AssentException ignored = isEmpty ? null : savepoints.findVeto().orElse(null);
        return wantsCommit && deadlock == null && ignored == null && !isDoomed()
                ? Optional.empty()
                : Optional.of(failures.explain(thrown, deadlock, ignored));
    }

    /** Reports the failed statement's error if the commit has only got PostgreSQL's "transaction is aborted". */
    public AssentException explainCommit(AssentException error) {
        return failures.explainCommit(error);
    }

    /**
     * Notes that a service has committed work by itself, or may have.
     *
     * @param error that of the transaction's end
     * @return the same error, which is no longer temporary
     */
    public AssentException forbidRetry(AssentException error) {
        run.noteWork();
        if (!error.isRetryable()) {
            return error;
        }
        String reason = "Do not retry, because " + (silentServices.isEmpty()
                ? "a service has committed work by itself, or may have"
                : "the service " + String.join(" or ", silentServices) + " has never voted, and may have committed "
                        + "alone");
        run.noteStop(Errors.of(Code.REFUSED, reason));
        boolean hasTemporaryCause = error.getCause() instanceof AssentException cause && cause.isRetryable();
        return new AssentException(error.code(), error.getMessage() + ". " + reason, asLasting(error),
                error.transactionId().orElse(""), hasTemporaryCause ? null : error.getCause());
    }

    private static Blame asLasting(AssentException error) {
        Blame blame = Blame.of(error);
        return new Blame(blame.resource(), blame.sqlState(), blame.number(), false);
    }

    /**
     * Notes the outcome.
     *
     * @param error what the program gets, or null
     */
    public void noteOutcome(boolean hasNoEffect, AssentException error) {
        if (hasNoEffect && !failures.forbidsRetry()) {
            run.noteUndone();
        }
        if (error != null) {
            run.noteError(error);
        }
    }
}
