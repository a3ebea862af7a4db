package assent.internal.drivers;

import assent.internal.backend.Link;
import assent.internal.rules.sql.Script;
import assent.internal.rules.sql.Syntax;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Collections;
import java.util.Map;
import java.util.UUID;
import java.util.WeakHashMap;

/** What the drivers for MariaDB and MySQL have in common. Autocommit stays as it is, because XA START overrides it. */
abstract class MysqlWire implements Wire {
    private static final int KILL_TIMEOUT_MS = 10_000;

    // Each session's tag: a user-level lock with a random name, by which another connection can kill it. Its number
    // could be another session's, behind a load balancer or after a restart.
    private static final Map<Object, String> TAGS = Collections.synchronizedMap(new WeakHashMap<>());

    private final Connection connection;
    private final Link.Session session;
    private boolean hasPendingLevel; // The level is set but unused, so the session's next transaction would get it.

    MysqlWire(Connection connection, Object key, long thread) {
        this.connection = connection;
        this.session = new Link.Session(key, Link.Kind.MYSQL, thread, false, false, true);
    }

    /** Refuses a setting with which the driver may move to a new session, where statements would commit alone. */
    static SQLException refuseReconnects(String resource, String setting) {
        return Refusals.unsupported(resource, "with " + setting + " the driver may change its session in "
                + "mid-transaction; remove that from the URL, and let the pool replace lost connections");
    }

    /** Closes the socket, without waiting for a running call. */
    abstract void closeSocket() throws SQLException;

    /** Opens another connection to the server. The pool may have none left. */
    abstract Connection connectAgain() throws SQLException;

    @Override
    public final Link.Session session() {
        return session;
    }

    @Override
    public final Script scan(String sql) {
        return Script.scan(sql, Syntax.MYSQL);
    }

    /**
     * Returns false, because the drivers cannot tell after an error or while rows are streaming. libtx checks the
     * branch at its end.
     */
    @Override
    public final boolean isIdle() {
        return false;
    }

    @Override
    public final boolean isClosed() {
        try {
            return connection.isClosed();
        } catch (SQLException e) {
            return true;
        }
    }

    /** Sets the level now, because the servers refuse it after the begin. The begin itself sets read-only mode. */
    @Override
    public final void beforeBegin(String isolation, boolean isReadOnly) throws SQLException {
        tagSession();
        if (isolation != null) {
            hasPendingLevel = true;
            execute("SET TRANSACTION ISOLATION LEVEL " + isolation);
        }
    }

    @Override
    public final void afterBegin(String isolation, boolean isReadOnly) {
        hasPendingLevel = false;
    }

    private void tagSession() throws SQLException {
        if (TAGS.containsKey(session.key())) {
            return;
        }
        String tag = "assent." + UUID.randomUUID();
        TAGS.put(session.key(), tag);
        try {
            execute("DO GET_LOCK('" + tag + "', 0)");
        } catch (SQLException e) {
            // Go on without a tag if the server refuses it. An abort then lets a statement run to its end.
            if (findAnswer(e) == null) {
                throw e;
            }
        }
    }

    @Override
    public final Link.Done execute(String sql) throws SQLException {
        try (Statement statement = connection.createStatement()) {
            statement.setEscapeProcessing(false);
            statement.setFetchSize(0);
            // Use executeUpdate(), because Connector/J's execute() would first ask whether the session may write.
            if (sql.startsWith("INSERT")) {
                statement.executeUpdate(sql);
                return new Link.Done(null, false);
            }
            byte[] value = null;
            boolean hasRow = false;
            for (boolean hasRows = statement.execute(sql);
                    hasRows || statement.getUpdateCount() >= 0;
                    hasRows = statement.getMoreResults()) {
                if (hasRows && !hasRow) {
                    ResultSet rows = statement.getResultSet();
                    hasRow = rows.next();
                    value = hasRow ? readValue(rows) : null;
                }
            }
            return new Link.Done(value == null ? null : new String(value, StandardCharsets.UTF_8), false);
        }
    }

    private static byte[] readValue(ResultSet rows) throws SQLException {
        Object value = rows.getObject(1);
        if (value == null || value instanceof byte[]) {
            return (byte[]) value;
        }
        return value instanceof Number ? value.toString().getBytes(StandardCharsets.UTF_8) : rows.getBytes(1);
    }

    /**
     * Finds the server's error. It skips the drivers' own, which have no number, a client library's number, or the
     * SQLSTATE of a lost connection.
     */
    @Override
    public final Link.Failed findAnswer(SQLException error) {
        for (Throwable link : error) { // Search the chain, because a batch's error may only point to the server's.
            if (link instanceof SQLException own && !PooledLink.isConnectionError(own)) {
                int number = own.getErrorCode();
                if (number >= 1000 && number <= 0xffff && number / 1000 != 2 && number / 1000 != 5) {
                    return new Link.Failed(own.getMessage(), "", number, error);
                }
            }
        }
        return null;
    }

    @Override
    public final boolean restore() {
        return !hasPendingLevel;
    }

    @Override
    public final void disconnect(boolean isBusy) throws SQLException {
        closeSocket();
        String tag = TAGS.get(session.key());
        if (!isBusy || tag == null) {
            return;
        }
        try (Connection other = connectAgain(); Statement statement = other.createStatement()) {
            other.setNetworkTimeout(Runnable::run, KILL_TIMEOUT_MS);
            statement.execute("KILL IS_USED_LOCK('" + tag + "')"); // fails if the session is already over
        }
    }
}
