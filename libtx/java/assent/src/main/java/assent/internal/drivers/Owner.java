package assent.internal.drivers;

import assent.AssentException;
import assent.internal.backend.Link;
import assent.internal.backend.Txn;
import assent.internal.rules.Gate;
import assent.internal.rules.Pools;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import javax.sql.DataSource;

/** What a branch needs from its transaction. Any thread may call these methods. */
public interface Owner {
    /** Returns a new handle to the branch on this resource, which it opens with {@link Branch#open} if need be. */
    Connection connect(String resource, DataSource pool) throws SQLException;

    /** Returns whether the transaction has a connection from this pool. */
    boolean hasBranch(Origin origin);

    /** Runs {@link Txn#enlist} for {@link Branch#open}. */
    void enlist(String resource, Link link);

    /**
     * Runs a clean-up after the last flush and before the commit or rollback, while the connections still work. If it
     * cannot run or fails, the changed sessions do not return to their pools.
     */
    void beforeEnd(Runnable cleanup);

    /** Returns the backend's transaction. Use only those of its methods that may be called at any time. */
    Txn txn();

    /** Returns the rules, to which a branch reports what happens. */
    Gate gate();

    /** Returns the transaction as the rules for pools know it. */
    Pools.Member member();

    /** Returns a constant of {@link Connection}; {@code TRANSACTION_NONE} leaves each session its own level. */
    int isolation();

    /** Returns whether one of the {@link Independents} has begun the transaction, and so works in it. */
    boolean isBegunByLibrary();

    /** Returns whether the databases must refuse writes. */
    boolean isReadOnly();

    /** Completes at the transaction's end, with the error unless it has committed. Callers must only observe it. */
    CompletableFuture<Optional<AssentException>> outcome();

    /** Throws {@link AssentException} if the transaction takes no more work: it is halted, timed out or over. */
    void checkOpen();
}
