package assent.internal.libtx;

import assent.internal.backend.Link;
import assent.internal.rules.ServerErrors;
import java.lang.ref.Reference;
import java.sql.SQLException;

/** An enlisted connection, and its open request. Except for {@link #execute}, it needs its transaction's lock. */
final class Peer {
    /** The SQLSTATE with which libtx's own checks fail on PostgreSQL. It often goes on after that. */
    private static final String FAILED_CHECK = "42704";

    private final String resource;
    private final Link link;
    private final Link.Session session;
    private Sessions.Conn conn; // null until attach(), and after drop()

    private long requestId;
    private String sql; // null unless a thread is executing the request, or is about to
    private boolean isScript;
    private Throwable error;
    private boolean mustClose;

    Peer(String resource, Link link) {
        this.resource = resource;
        this.link = link;
        this.session = link.session();
    }

    void attach(Sessions sessions) throws Failure {
        conn = sessions.take(session);
    }

    String resource() {
        return resource;
    }

    Link link() {
        return link;
    }

    /** Returns the {@code tx_conn}, or 0 if the connection is given up. */
    long conn() {
        return conn == null ? 0 : conn.handle();
    }

    /** See {@code tx_conn_is_kept()}. */
    boolean isKept() {
        return Libtx.connIsKept(conn());
    }

    boolean isBusy() {
        return sql != null;
    }

    /** Returns the driver's first exception since {@link #clearError}, or null. A later one replaces a check's. */
    Throwable error() {
        return error;
    }

    void clearError() {
        error = null;
    }

    void assign(long id, String text, boolean script) {
        requestId = id;
        sql = text;
        isScript = script;
    }

    Link.Reply execute() {
        try {
            return link.isAborted() ? new Link.Lost(null) : link.run(sql, isScript);
        } catch (RuntimeException | Error e) {
            // Report it as lost: libtx must get a reply, and that one is always safe.
            return new Link.Lost(e);
        }
    }

    /** Ends the request, and passes its reply to libtx unless the connection is given up. */
    void complete(long txn, Link.Reply reply) {
        sql = null;
        if (conn == null) {
            return;
        }
        if (reply instanceof Link.Done done) {
            Libtx.reply(txn, requestId, Libtx.REPLY_OK, done.hasWarned(), Utf8.encodeLossy(done.value()), null, 0);
        } else if (reply instanceof Link.Failed failed) {
            noteError(failed.cause());
            mustClose |= ServerErrors.isReadOnly(failed.sqlState(), failed.number());
            Libtx.reply(txn, requestId, Libtx.REPLY_ERROR, false, Utf8.encodeLossy(failed.message()),
                    Utf8.encodeLossy(failed.sqlState()), failed.number());
        } else {
            Throwable cause = ((Link.Lost) reply).cause();
            noteError(cause);
            Libtx.reply(txn, requestId, Libtx.REPLY_LOST, false,
                    cause == null ? null : Utf8.encodeLossy(cause.getMessage()), null, 0);
        }
    }

    private void noteError(Throwable cause) {
        if (error == null || error instanceof SQLException first && FAILED_CHECK.equals(first.getSQLState())) {
            error = cause;
        }
    }

    /** Keeps the connection from returning to its pool. It still serves this transaction. */
    void evict() {
        mustClose = true;
    }

    /** Ends the session. libtx then treats the connection as lost. */
    void drop() {
        mustClose = true;
        if (conn != null) {
            conn.free();
            conn = null;
            link.abort();
        }
    }

    /**
     * Releases the connection. This is the last call and needs no lock: the transaction is freed, and no request is
     * running.
     */
    void release(Sessions sessions) {
        mustClose |= link.isAborted();
        if (conn != null && mustClose) {
            conn.free();
        } else if (conn != null) {
            sessions.put(conn);
        }
        Reference.reachabilityFence(session);
        link.release(mustClose);
    }
}
