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

    /** Precedes a call that sends these texts. There are none if it works without SQL. */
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
            if (wire.isIdle()) { // libtx counts on the marker, and offers it only once.
                link.abort();
            }
            throw e;
        }
        hasBegun |= marker.isPresent();
    }

    /** Follows an announced call that has succeeded. */
    void noteSuccess() {
        hasBegun = true;
    }

    /**
     * Follows one that has failed. The driver may have refused it before it sent BEGIN. If instead the server has
     * refused the BEGIN, it has run the statement alone, which counts as the branch's end.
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
     * Follows any other call, because the driver begins the transaction for some of them. libtx must know of that work,
     * because the marker's script for a first statement would commit it.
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

    /** Precedes the commit or rollback. An unused branch gets no status, so that it costs no request. */
    void finish() {
        if (hasBegun || !wire.isIdle()) {
            txn.noteStatus(link, wire.status());
        }
    }
}
