package assent.internal.drivers;

import assent.internal.backend.Link;
import assent.internal.backend.Txn;
import assent.internal.rules.sql.Script;
import java.sql.SQLException;
import java.util.List;
import java.util.Optional;

/**
 * Keeps the promises of {@code TXN_ANNOUNCED} for a branch on PostgreSQL, whose BEGIN the driver sends with the first
 * statement. Its methods are called one at a time.
 */
final class Announcer {
    /** Stands for the driver's own statements, none of which ends a transaction. */
    private static final String DRIVERS_TEXT = "SELECT";

    private static final String PROTOCOL_VIOLATION = "08P01";

    private final Txn txn;
    private final PooledLink link;
    private final Wire wire;
    private boolean hasBegun; // from then on, an idle session means that the branch has ended

    Announcer(Txn txn, PooledLink link) {
        this.txn = txn;
        this.link = link;
        this.wire = link.wire();
        this.hasBegun = !wire.isIdle();
    }

    /** Returns whether the driver knows that the branch is over. */
    boolean hasEnded() {
        return hasBegun && wire.isIdle();
    }

    /** Shows libtx the texts that a call is about to send. The list is empty for a call without SQL. */
    void announce(List<Script> scripts) throws SQLException {
        noteDriversWork(true);
        if (scripts.isEmpty()) {
            announceText(null);
        }
        for (Script script : scripts) {
            announceText(script.text());
        }
    }

    private void announceText(String text) throws SQLException {
        Optional<String> marker = txn.announce(link, text);
        try {
            if (marker.isPresent()) {
                wire.executeInside(marker.get());
            }
        } catch (SQLException e) {
            if (wire.isIdle()) { // Give the connection up, because libtx relies on the marker and offers it only once.
                link.abort();
            }
            throw e;
        }
        hasBegun |= marker.isPresent();
    }

    /** Notes that an announced call has succeeded, so the branch has begun. */
    void noteSuccess() {
        hasBegun = true;
    }

    /**
     * Counts the branch as begun after an announced call has failed. If the driver has refused the call before it sent
     * BEGIN, this sends that. If the server has refused the BEGIN, it has run the statement alone, and the idle session
     * then counts as the branch's end.
     */
    void noteFailure(SQLException error) {
        if (hasBegun || link.isAborted() || wire.isClosed() && !showsLoneStatement(error)) {
            return;
        }
        if (wire.isIdle() && wire.findAnswer(error) == null) {
            try {
                wire.executeInside("");
            } catch (SQLException e) {
                error.addSuppressed(e);
                link.abort();
            }
        }
        hasBegun = true;
    }

    /** Finds pgjdbc's own complaint about a tag in the place of BEGIN's. HikariCP closes the connection after it. */
    private boolean showsLoneStatement(SQLException error) {
        for (Throwable each : error) {
            if (each instanceof SQLException next && PROTOCOL_VIOLATION.equals(next.getSQLState())
                    && wire.findAnswer(next) == null) {
                return wire.findAnswer(error) != null;
            }
        }
        return false;
    }

    /**
     * Announces a transaction that the driver has begun for a call without the program's SQL. Otherwise libtx would
     * take the next statement for the first, and the marker's script would commit that work.
     *
     * @param mayWrite the call may have stored a large object, before which the driver's BEGIN lacks READ ONLY
     */
    void noteDriversWork(boolean mayWrite) throws SQLException {
        if (hasBegun || wire.isIdle()) {
            return;
        }
        hasBegun = true;
        announceText(DRIVERS_TEXT);
        if (mayWrite && link.isReadOnly() && wire.status() == Link.Status.OPEN) {
            wire.execute("SET TRANSACTION READ ONLY");
        }
    }

    /**
     * Reports the session's status before the commit or rollback, unless the branch is unused, which saves a request.
     */
    void finish() {
        if (hasBegun || !wire.isIdle()) {
            txn.noteStatus(link, wire.status());
        }
    }
}
