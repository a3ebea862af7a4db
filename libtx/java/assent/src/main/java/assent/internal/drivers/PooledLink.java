package assent.internal.drivers;

import assent.internal.backend.Link;
import assent.internal.rules.Pools;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import javax.sql.DataSource;

/** A connection from its borrowing until it returns to its pool. */
final class PooledLink implements Link {
    static final System.Logger LOG = System.getLogger("assent");

    /** Ends sessions, for which a driver may have to wait. */
    static final Executor CLOSERS = Executors.newCachedThreadPool(task -> {
        Thread thread = new Thread(null, task, "assent-closer", 0, false);
        thread.setDaemon(true);
        thread.setContextClassLoader(PooledLink.class.getClassLoader());
        return thread;
    });

    private static final long EVICTION_WAIT_MS = 1000;

    private final DataSource pool;
    private final Connection pooled;
    private final Pools.Claim claim;
    private final Wire wire;
    private final Session session;
    private final boolean isReadOnly;
    private volatile boolean isRunning;
    private volatile boolean isSoiled;
    private volatile CompletableFuture<Void> disconnection; // null until the abort
    private boolean isReleased;

    PooledLink(DataSource pool, Borrowing borrowing, Wire wire, boolean isReadOnly) {
        this.pool = pool;
        this.pooled = borrowing.pooled();
        this.claim = borrowing.claim();
        this.wire = wire;
        this.session = wire.session();
        this.isReadOnly = isReadOnly;
    }

    static boolean isConnectionError(SQLException error) {
        return error.getSQLState() != null && error.getSQLState().startsWith("08");
    }

    /** Returns the pool's wrapper, for the program's calls. */
    Connection pooled() {
        return pooled;
    }

    Wire wire() {
        return wire;
    }

    /** Keeps the connection from returning to the pool. */
    void discard() {
        isSoiled = true;
    }

    @Override
    public Session session() {
        return session;
    }

    @Override
    public boolean isIdle() {
        return wire.isIdle();
    }

    @Override
    public boolean isReadOnly() {
        return isReadOnly || wire.beginsReadOnly();
    }

    @Override
    public int poolSize() {
        return claim.limit();
    }

    @Override
    public Reply run(String sql, boolean isScript) {
        // Put an interrupt aside, because on a virtual thread it would close the socket.
        boolean wasInterrupted = Thread.interrupted();
        try {
            return watch(() -> wire.execute(sql));
        } catch (SQLException e) {
            Failed answer = wire.findAnswer(e);
            return answer != null ? answer : new Lost(e);
        } catch (RuntimeException | Error e) {
            return new Lost(e);
        } finally {
            if (wasInterrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }

    @Override
    public void listenToDebug(Consumer<String> listener) {
        wire.listenToDebug(listener);
    }

    /** Runs requests of Assent's own, so that an abort stops them. */
    <T> T watch(SqlCall<T> requests) throws SQLException {
        isRunning = true;
        try {
            if (isAborted()) {
                throw new SQLException("the connection was given up", Refusals.CONNECTION_CLOSED);
            }
            return requests.run();
        } finally {
            isRunning = false;
        }
    }

    @Override
    public void abort() {
        abort(false);
    }

    /** Ends the session in the background. {@code isBusy}: the server may be executing the program's statement. */
    synchronized void abort(boolean isBusy) {
        if (!isReleased && disconnection == null) {
            disconnection = new CompletableFuture<>();
            boolean mustStop = isBusy || isRunning;
            disconnection.completeAsync(() -> disconnect(mustStop), CLOSERS);
        }
    }

    @Override
    public boolean isAborted() {
        return disconnection != null;
    }

    @Override
    public void release(boolean mustClose) {
        synchronized (this) {
            if (isReleased) {
                return;
            }
            isReleased = true;
        }
        claim.release();
        if (isAborted()) {
            evictAfter(disconnection);
        } else if (mustClose || isSoiled || !giveBack()) {
            evictAfter(CompletableFuture.runAsync(() -> disconnect(false), CLOSERS));
        }
    }

    /**
     * Waits for the eviction, because a full HikariCP without a minimum opens no connection for a thread that already
     * waits. The wait has a limit, because the program's call may still be in the driver, and hold its lock.
     */
    private void evictAfter(CompletableFuture<Void> sessionEnd) {
        sessionEnd.thenRunAsync(() -> Eviction.evict(pool, pooled), CLOSERS)
                .exceptionally(error -> {
                    LOG.log(Level.WARNING, "cannot evict a connection from its pool", error);
                    return null;
                })
                .copy()
                .completeOnTimeout(null, EVICTION_WAIT_MS, TimeUnit.MILLISECONDS)
                .join();
    }

    /** Restores the settings and returns the connection to its pool. Returns false if it must be evicted instead. */
    private boolean giveBack() {
        try {
            if (wire.isClosed() || !wire.restore()) {
                return false;
            }
        } catch (SQLException | RuntimeException e) {
            LOG.log(Level.DEBUG, "cannot restore a connection's settings", e);
            return false;
        }
        try {
            pooled.close();
        } catch (SQLException | RuntimeException e) {
            LOG.log(Level.WARNING, "cannot return a connection to its pool", e);
        }
        return true;
    }

    private Void disconnect(boolean isBusy) {
        try {
            wire.disconnect(isBusy);
        } catch (SQLException | RuntimeException e) {
            LOG.log(Level.DEBUG, "cannot stop a session's statement", e);
        }
        return null;
    }
}
