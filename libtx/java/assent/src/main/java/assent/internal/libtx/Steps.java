package assent.internal.libtx;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Errors;
import assent.internal.backend.Link;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Runs one operation of a transaction to its end.
 *
 * <p>The caller's thread executes one request itself, which saves two hand-overs, and workers execute the others.
 * The thread that gets a reply runs the next steps, and keeps one of their requests. A virtual thread leaves all
 * requests to workers, because an interrupt would close its socket in mid-commit, and because older drivers pin their
 * carrier.
 */
final class Steps {
    private final LibtxBackend backend;
    private final long txn;
    private final ReentrantLock lock;
    private final List<Peer> peers;
    private final long[] request = new long[Libtx.REQUEST_SIZE];

    private Thread caller; // null between operations
    private boolean isExecuting; // the caller is executing a request
    private boolean isDone;
    private Failure failure;
    private boolean hasInterrupt; // the caller's interrupt is cleared, and must be restored
    private boolean wasInterrupted; // that interrupt has stopped the operation
    private int watchedFd = -1;
    private boolean isClosed;

    /** {@code lock} separates all calls of libtx for this transaction. The methods need it, except {@link #tick}. */
    Steps(LibtxBackend backend, long txn, ReentrantLock lock, List<Peer> peers) {
        this.backend = backend;
        this.txn = txn;
        this.lock = lock;
        this.peers = peers;
    }

    /** Throws unless an operation may start. */
    void checkIdle() {
        if (isClosed) {
            throw over();
        }
        if (caller != null) {
            throw Errors.of(Code.INVALID, "the thread " + caller.getName() + " is using the transaction; wait for it");
        }
    }

    static AssentException over() {
        return Errors.of(Code.INVALID, "the transaction is over");
    }

    /** What the caller's interrupt does to an operation. */
    enum Interrupt { IGNORED, STOPS, ENDS_WAIT_FOR_SESSION }

    /** Runs the operation that has just started. It releases the lock, which it must hold once, while it waits. */
    void run(Interrupt effect) throws Failure {
        boolean isVirtual = Threads.isVirtual();
        boolean mayInterrupt = effect != Interrupt.IGNORED;
        caller = Thread.currentThread();
        isDone = false;
        failure = null;
        hasInterrupt = false;
        wasInterrupted = false;
        peers.forEach(Peer::clearError);
        try {
            while (!isDone) {
                Peer kept = advance(!isVirtual);
                hasInterrupt |= Thread.interrupted();
                if (kept != null) {
                    executeHere(kept);
                } else if (!isDone && hasInterrupt && mayInterrupt) {
                    mayInterrupt = false;
                    wasInterrupted = effect == Interrupt.STOPS;
                    Libtx.interrupt(txn);
                } else if (!isDone) {
                    await(isVirtual || effect == Interrupt.STOPS);
                }
            }
        } finally {
            caller = null;
            if (hasInterrupt) {
                Thread.currentThread().interrupt();
            }
        }
        if (failure != null) {
            throw failure;
        }
    }

    /** Returns whether the latest operation has run to its end. */
    boolean isDone() {
        return isDone;
    }

    /** Returns whether the caller's interrupt has stopped the operation that failed with this error. */
    boolean wasInterrupted(Failure error) {
        return wasInterrupted && error == failure;
    }

    /** Steps until libtx waits or is done. If {@code keepsOne}, it may return a peer that this thread must serve. */
    private Peer advance(boolean keepsOne) {
        Peer kept = null;
        while (true) {
            String sql = step();
            int action = (int) request[Libtx.ACTION];
            if (action == Libtx.QUERY || action == Libtx.SCRIPT) {
                Peer peer = findPeer();
                peer.assign(request[Libtx.REQUEST_ID], sql, action == Libtx.SCRIPT);
                if (keepsOne && kept == null) {
                    kept = peer;
                } else {
                    handOver(peer);
                }
            } else if (action == Libtx.CLOSE) {
                findPeer().drop();
            } else {
                if (action != Libtx.WAIT) {
                    finish(sql);
                }
                return kept;
            }
        }
    }

    private String step() {
        try {
            return Libtx.step(txn, request);
        } catch (Failure e) {
            failure = e;
            return null;
        }
    }

    private void finish(String warning) {
        isDone = true;
        if (warning != null) {
            System.getLogger("assent").log(System.Logger.Level.WARNING, warning);
        }
        for (Peer peer : peers) {
            if (peer.isBusy()) {
                peer.drop();
            }
        }
    }

    private Peer findPeer() {
        for (Peer peer : peers) {
            if (peer.conn() == request[Libtx.CONN]) {
                return peer;
            }
        }
        throw new AssertionError("libtx has named a connection that is not enlisted");
    }

    private void handOver(Peer peer) {
        try {
            backend.threads().execute(() -> work(peer));
        } catch (OutOfMemoryError e) { // The system has refused another thread.
            peer.complete(txn, new Link.Lost(e));
        }
    }

    private void executeHere(Peer peer) {
        Link.Reply reply;
        backend.ticker().add(this);
        isExecuting = true;
        lock.unlock();
        try {
            reply = peer.execute();
        } finally {
            backend.ticker().remove(this);
            lock.lock();
            isExecuting = false;
        }
        peer.complete(txn, reply);
    }

    private void work(Peer first) {
        Peer peer = first;
        while (peer != null) {
            peer = executeAside(peer);
        }
    }

    /** Executes a request on a worker, and runs the next steps. Returns the peer to serve next, or null. */
    private Peer executeAside(Peer peer) {
        Link.Reply reply = peer.execute();
        Peer next = null;
        Thread sleeper;
        boolean isLate;
        lock.lock();
        try {
            peer.complete(txn, reply);
            // Run the next steps here, because the caller may be polling and would miss this reply. Skip them for a
            // connection that is given up, for which nobody waits.
            if (peer.conn() != 0 && caller != null) {
                next = advance(true);
            }
            sleeper = awaitsReply() ? null : caller;
            isLate = isClosed;
        } finally {
            lock.unlock();
        }
        LockSupport.unpark(sleeper);
        if (isLate) {
            peer.release(backend.sessions());
        }
        return next;
    }

    /** Runs the steps if the caller cannot. */
    void tick() {
        lock.lock();
        try {
            if (isExecuting && !isDone) {
                advance(false);
            }
        } finally {
            lock.unlock();
        }
    }

    /** Returns when another step may be due. Unless it must park, a thread polls by itself, which saves a hand-over. */
    private void await(boolean mustPark) {
        int fd = Libtx.fd(txn);
        int waitMs = (int) request[Libtx.WAIT_MS];
        boolean awaitsReply = awaitsReply();
        if (awaitsReply || mustPark && !watch(fd)) {
            waitMs = Math.min(waitMs, Ticker.INTERVAL_MS);
        }
        lock.unlock();
        try {
            if (awaitsReply || mustPark) {
                LockSupport.parkNanos(this, TimeUnit.MILLISECONDS.toNanos(waitMs));
            } else {
                Libtx.poll(fd, waitMs);
            }
        } finally {
            lock.lock();
        }
    }

    private boolean awaitsReply() {
        for (Peer peer : peers) {
            if (peer.isBusy() && peer.conn() != 0) {
                return true;
            }
        }
        return false;
    }

    private boolean watch(int fd) {
        watchedFd = fd;
        return backend.poller().watch(fd);
    }

    /**
     * Ends the steps, before the transaction is freed. Returns the peers that the caller must release afterwards. The
     * others are given up, and their workers release them when their requests return.
     */
    List<Peer> close() {
        isClosed = true;
        if (watchedFd >= 0) {
            backend.poller().forget(watchedFd);
        }
        List<Peer> idle = new ArrayList<>(peers);
        idle.removeIf(Peer::isBusy);
        return idle;
    }

    boolean isClosed() {
        return isClosed;
    }
}
