package assent.internal.drivers;

import assent.AssentException;
import assent.internal.backend.Link;
import assent.internal.patches.Libraries;
import assent.internal.patches.Patches;
import assent.internal.rules.sql.Script;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.sql.SQLWarning;
import java.util.function.Consumer;

/**
 * A driver's own connection, below the pool's wrapper, for one transaction. Assent's SQL bypasses that wrapper, because
 * a pool may evict a connection after an error that libtx can handle.
 */
interface Wire {
    /** Finds the driver behind a pool's connection, and refuses one that cannot take part. */
    static Wire find(String resource, Connection pooled) throws SQLException {
        Wire wire = null;
        if (Libraries.HAS_PGJDBC) {
            wire = PgjdbcWire.find(pooled);
        }
        if (wire == null && Libraries.HAS_CONNECTOR_J) {
            wire = ConnectorJWire.find(resource, pooled);
        }
        if (wire == null && Libraries.HAS_MARIADB) {
            wire = MariadbWire.find(resource, pooled);
        }
        if (wire == null) {
            var metadata = pooled.getMetaData();
            throw Refusals.unsupported(resource, metadata.getDatabaseProductName() + " with " + metadata.getDriverName()
                    + " " + metadata.getDriverVersion() + " cannot take part; use PostgreSQL, MariaDB or MySQL, in "
                    + "tests too, with pgjdbc, Connector/J or version 3 or later of MariaDB's driver. The pool must "
                    + "support unwrap(), and Assent's class loader must see the driver");
        }
        return wire;
    }

    /** Refuses a version of the driver with which Assent cannot work. */
    static void verify(Patches driver, Connection own) throws SQLException {
        if (!driver.isVerified()) {
            try {
                driver.verify(own.getMetaData().getDriverVersion());
            } catch (AssentException e) {
                throw new SQLFeatureNotSupportedException(e.getMessage(), "0A000", e);
            }
        }
    }

    Link.Session session();

    /** Reads the program's SQL as the server will. */
    Script scan(String sql);

    /** See {@link Link#isIdle}. */
    boolean isIdle();

    /** Returns the session's status. Only PostgreSQL's driver knows more than {@link #isIdle}. */
    default Link.Status status() {
        return isIdle() ? Link.Status.IDLE : Link.Status.OPEN;
    }

    boolean isClosed();

    /** Returns whether the pool has asked for a connection that only reads. */
    boolean isReadOnly() throws SQLException;

    /** Returns whether the pool's setting makes the branch begin with READ ONLY. Never waits. */
    default boolean beginsReadOnly() {
        return false;
    }

    /** Prepares the session for the branch's begin. {@code isolation} is SQL's name for the level, or null. */
    void beforeBegin(String isolation, boolean isReadOnly) throws SQLException;

    /** Applies the same modes after the begin. If the session is still idle, it keeps them for {@link #begin}. */
    void afterBegin(String isolation, boolean isReadOnly) throws SQLException;

    /** Sends SQL unchanged, and reads all its results. */
    Link.Done execute(String sql) throws SQLException;

    /** PostgreSQL: begins the branch on a session that the backend has left idle, and waits for the answer. */
    default void begin() throws SQLException {}

    /** See {@link Link#listenToDebug}. */
    default void listenToDebug(Consumer<String> listener) {}

    /** Shows that listener, if there is one, the warnings of the program's last call. */
    default void noteWarnings(SqlCall<SQLWarning> warnings) throws SQLException {}

    /** Returns the warnings that the program should see. Both may be null. */
    default SQLWarning filterWarnings(SQLWarning first) {
        return first;
    }

    /** Returns the server's answer in this exception, or null if the error is the driver's own. */
    Link.Failed findAnswer(SQLException error);

    /** Undoes {@link #beforeBegin}, without a request. Returns whether the pool may use the connection again. */
    boolean restore() throws SQLException;

    /**
     * Ends the session, whatever another thread does with it. It may wait for the network.
     *
     * @param isBusy the server may be executing a statement, which a closed socket does not stop
     */
    void disconnect(boolean isBusy) throws SQLException;
}
