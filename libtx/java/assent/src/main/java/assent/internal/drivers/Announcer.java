package assent.internal.drivers;

import assent.internal.backend.Txn;
import assent.internal.rules.sql.Script;
import java.sql.SQLException;
import java.util.List;
import java.util.Optional;

/** Keeps the promises of {@code TXN_ANNOUNCED} for a branch on PostgreSQL. Its methods are called one at a time. */
final class Announcer {
    /** Stands for the driver's own statements, none of which ends a transaction. */
    private static final String DRIVERS_TEXT = "SELECT";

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

    /**
     * Begins the branch before the first call reaches the driver, because almost any call may send a statement. The
     * driver does not wait for the answer to its own BEGIN, so after a cancel that statement would commit alone.
     */
    void begin() throws SQLException {
        if (!hasBegun) {
            wire.begin();
            hasBegun = true;
            // Announce the driver's work, because the marker before a first statement would commit it.
            announceText(DRIVERS_TEXT);
        }
    }

    /** Returns whether the driver knows that the branch is over. */
    boolean hasEnded() {
        return hasBegun && wire.isIdle();
    }

    /** Shows libtx the texts that a call is about to send. The list is empty for a call without SQL. */
    void announce(List<Script> scripts) throws SQLException {
        if (scripts.isEmpty()) {
            announceText(null);
        }
        for (Script script : scripts) {
            announceText(script.text());
        }
    }

    private void announceText(String text) throws SQLException {
        Optional<String> marker = txn.announce(link, text);
        if (marker.isPresent()) {
            wire.execute(marker.get());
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
