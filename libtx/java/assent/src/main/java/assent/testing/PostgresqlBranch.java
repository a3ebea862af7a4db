package assent.testing;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Blame;
import assent.internal.backend.Link;
import java.util.Optional;

/**
 * An ordinary transaction. A setting shows whether it is still open, or how the program has ended it. The begin takes
 * no snapshot, so the isolation level can still be set.
 */
final class PostgresqlBranch extends LocalBranch {
    private static final String FROM_OWN_LOCKS = " FROM pg_locks WHERE pid = pg_backend_pid() AND ";

    /** Returns what keeps PostgreSQL from preparing the transaction, or null. */
    private static final String FIND_OBSTACLE = "SELECT CASE"
            + " WHEN current_setting('assent.notified', true) = 'on' THEN 'executed LISTEN or NOTIFY'"
            + " WHEN pg_my_temp_schema() <> 0 AND EXISTS (SELECT" + FROM_OWN_LOCKS
            + "(classid = 'pg_namespace'::regclass AND objid = pg_my_temp_schema()"
            + " OR relation IN (SELECT oid FROM pg_class WHERE relnamespace = pg_my_temp_schema())))"
            + " THEN 'operated on temporary objects'"
            + " WHEN EXISTS (SELECT FROM pg_cursors WHERE is_holdable AND creation_time >= now())"
            + " THEN 'created a cursor WITH HOLD' END";

    private final String committed = mark + "_committed";
    private final String rolledBack = mark + "_rolled_back";

    PostgresqlBranch(String resource, Link link) {
        super(resource, link);
        link.listenToDebug(this::noteDebug);
    }

    /** Begins, and has the server trace each NOTIFY, because no query shows a pending one. */
    @Override
    void begin() {
        if (!isIdle()) {
            throw blame(Code.STATEMENT, "the pool's connection is in a transaction already; end that first");
        }
        run("SET assent.testing = " + rolledBack);
        run("BEGIN; SET assent.testing = " + committed + "; SET LOCAL assent.testing = " + mark
                + "; SET LOCAL trace_notify = on; SET LOCAL client_min_messages = debug1");
    }

    /** Notes a NOTIFY or LISTEN in a setting, so that a return to a savepoint undoes the note too. */
    private void noteDebug(String message) {
        if (message.startsWith("Async_Notify(") || message.startsWith("Async_Listen(")) {
            attempt("SET LOCAL assent.notified = on"); // After a failure the vote fails too.
        }
    }

    @Override
    Rank endWork() {
        if (hasEnded()) {
            throw blame(Code.STATEMENT, "the program has ended the connection's own transaction");
        }
        run("SET CONSTRAINTS ALL IMMEDIATE");
        if (run("SELECT pg_current_xact_id_if_assigned()") == null) {
            return Rank.READER;
        }
        return run("SELECT 1" + FROM_OWN_LOCKS + "mode = 'RowExclusiveLock'") != null ? Rank.WRITER : Rank.LOCKER;
    }

    @Override
    void checkPreparable() {
        String obstacle = run(FIND_OBSTACLE);
        if (obstacle != null) {
            throw new AssentException(Code.STATEMENT, resource() + ": cannot PREPARE a transaction that has " + obstacle
                    + "; the real client needs two phases here, so do that in a transaction of its own",
                    new Blame(resource(), "0A000", 0, false), "", null);
        }
    }

    @Override
    void sendCommit() {
        run("COMMIT");
    }

    @Override
    Optional<Code> sendRollback() {
        boolean hasEnded;
        try {
            hasEnded = hasEnded();
        } catch (AssentException e) {
            hasEnded = false; // After an error PostgreSQL answers no query.
        }
        run("ROLLBACK");
        if (committed.equals(readState())) {
            return Optional.of(Code.HEURISTIC);
        }
        return hasEnded ? Optional.of(Code.HAZARD) : Optional.empty();
    }

    /** Returns whether the program has ended the transaction. An empty setting may only mean RESET ALL. */
    private boolean hasEnded() {
        String state = readState();
        return isIdle() || committed.equals(state) || rolledBack.equals(state);
    }

    private String readState() {
        return run("SELECT current_setting('assent.testing', true)");
    }
}
