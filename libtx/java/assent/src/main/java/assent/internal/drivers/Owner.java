package assent.internal.drivers;

import assent.AssentException;
import assent.internal.backend.Link;
import assent.internal.backend.Txn;
import java.sql.Connection;
import java.sql.SQLException;
import javax.sql.DataSource;

/** What a branch needs from its transaction. Any thread may call these methods. */
public interface Owner {
    /** Returns a new handle to the branch on this resource, which it opens with {@link Branch#open} if need be. */
    Connection connect(String resource, DataSource pool) throws SQLException;

    /** Runs {@link Txn#enlist} for {@link Branch#open}. */
    void enlist(String resource, Link link);

    /** Only for the methods that may be called at any time. */
    Txn txn();

    /** Returns the savepoints and remote calls of all resources. */
    History history();

    /** Returns a constant of {@link Connection}; {@code TRANSACTION_NONE} leaves each session its own level. */
    int isolation();

    /** Returns whether the databases must refuse writes. */
    boolean isReadOnly();

    /** Throws {@link AssentException} if the transaction takes no more work: it is halted, timed out or over. */
    void checkOpen();

    /** Forbids the commit and all further work. An error that may be committed replaces an earlier one. */
    void halt(AssentException reason);

    /** Forbids the commit. Further work may run, and is rolled back. */
    void forbid(AssentException reason);

    /**
     * Notes an error that the program is about to get from a connection, as a possible cause of the rollback. It does
     * not forbid the commit. The error's cause is the driver's exception.
     */
    void noteError(AssentException error);

    /** See {@link assent.internal.backend.Backend#isTemporary}. */
    boolean isTemporary(String sqlState, int number);
}
