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
 * Runs one operation of a transaction to its end. libtx's steps yield requests, and threads execute them.
 *
 * <p><b>The lock.</b> A thread holds the transaction's lock for every field here and every call of libtx, and never
 * while it executes a request or sleeps. Each of the three kinds of thread has its own section below.
 *
 * <p><b>Who runs the steps.</b> The <i>caller</i> does, when it starts or wakes up. The thread that gets a reply does,
 * which may be a <i>worker</i>. The <i>ticker</i> does while the caller executes a request, so that timeouts fire.
 *
 * <p><b>Who executes a request.</b> The thread that ran the steps keeps the first one, which saves two hand-overs, and
 * gives the others to workers. The ticker keeps none. Nor does a virtual thread, because an interrupt would close its
 * socket in mid-commit, and because older drivers pin their carrier.
 */
final class Steps {
    /** What the caller's interrupt does to an operation. */
    enum Interrupt { IGNORED, STOPS, ENDS_WAIT_FOR_SESSION }

    private enum State {
        /** No operation has started, or an unchecked exception has abandoned the latest one. */
        IDLE,
        /** An operation is under way, and its caller watches for events and timeouts. */
        RUNNING,
        /** An operation is under way, and the ticker stands in for its caller, which executes a request. */
        CALLER_BUSY,
        /** libtx has ended the latest operation. Any thread's step may do that. */
        DONE,
        /** The transaction is freed, or about to be. Only workers with a late reply are left. */
        CLOSED
    }

    private final LibtxBackend backend;
    private final long txn;
    private final ReentrantLock lock;
    private final List<Peer> peers;
    private final long[] request = new long[Libtx.REQUEST_SIZE];

    private State state = State.IDLE;
    private Thread caller; // the thread inside run(), or null
    private Failure failure; // of the latest operation, or null
    private Failure interruption; // the latest failure that a caller's interrupt has caused, or null
    private int watchedFd = -1;

    /** {@code lock} separates all calls of libtx for this transaction. */
    Steps(LibtxBackend backend, long txn, ReentrantLock lock, List<Peer> peers) {
        this.backend = backend;
        this.txn = txn;
        this.lock = lock;
        this.peers = peers;
    }

    // Called by LibtxTxn, with the lock held

    /** Throws unless an operation may start. */
    void checkIdle() {
        if (state == State.CLOSED) {
            throw over();
        }
        if (caller != null) {
            throw Errors.of(Code.INVALID, "the thread " + caller.getName() + " is using the transaction; wait for it");
        }
    }

    static AssentException over() {
        return Errors.of(Code.INVALID, "the transaction is over");
    }

    /** Returns whether the latest operation has run to its end. */
    boolean isDone() {
        return state == State.DONE;
    }

    boolean isClosed() {
        return state == State.CLOSED;
    }

    /** Returns whether the caller's interrupt has stopped the operation that failed with this error. */
    boolean wasInterrupted(Failure error) {
        return error == interruption;
    }

    /**
     * Ends the steps, before the transaction is freed. Returns the peers that the caller must release afterwards. The
     * others are given up, and their workers release them when their requests return.
     */
    List<Peer> close() {
        state = State.CLOSED;
        if (watchedFd >= 0) {
            backend.poller().forget(watchedFd);
        }
        List<Peer> idle = new ArrayList<>(peers);
        idle.removeIf(Peer::isBusy);
        return idle;
    }

    // The caller. It holds the lock, except inside executeUnlocked() and sleepUnlocked().

    /** Runs the operation that has just started. The caller must hold the lock exactly once. */
    void run(Interrupt effect) throws Failure {
        boolean isVirtual = Threads.isVirtual();
        boolean hasInterrupt = false; // the thread's flag is cleared, and must be restored
        boolean hasForwardedInterrupt = false;
        state = State.RUNNING;
        caller = Thread.currentThread();
        failure = null;
        peers.forEach(Peer::clearError);
        try {
            while (state != State.DONE) {
                Peer kept = advance(!isVirtual);
                hasInterrupt |= Thread.interrupted();
                if (kept != null) {
                    executeAsCaller(kept);
                } else if (state == State.DONE) {
                    break;
                } else if (hasInterrupt && !hasForwardedInterrupt && effect != Interrupt.IGNORED) {
                    hasForwardedInterrupt = true;
                    Libtx.interrupt(txn);
                } else {
                    await(isVirtual || effect == Interrupt.STOPS);
                }
            }
        } finally {
            caller = null;
            if (state != State.DONE) {
                state = State.IDLE;
            }
            if (hasInterrupt) {
                Thread.currentThread().interrupt();
            }
        }
        if (failure != null) {
            interruption = hasForwardedInterrupt && effect == Interrupt.STOPS ? failure : null;
            throw failure;
        }
    }

    private void executeAsCaller(Peer peer) {
        changeState(State.RUNNING, State.CALLER_BUSY);
        Link.Reply reply = executeUnlocked(peer);
        changeState(State.CALLER_BUSY, State.RUNNING);
        peer.complete(txn, reply);
    }

    /** Changes the state only if it still is {@code from}, because a step may have ended the operation. */
    private void changeState(State from, State to) {
        if (state == from) {
            state = to;
        }
    }

    private Link.Reply executeUnlocked(Peer peer) {
        backend.ticker().add(this);
        lock.unlock();
        try {
            return peer.execute();
        } finally {
            backend.ticker().remove(this);
            lock.lock();
        }
    }

    /** Returns when another step may be due. Unless it must park, a thread polls by itself, which saves a hand-over. */
    private void await(boolean mustPark) {
        int fd = Libtx.fd(txn);
        int waitMs = (int) request[Libtx.WAIT_MS];
        int tickMs = Math.min(waitMs, Ticker.INTERVAL_MS);
        if (awaitsReply()) {
            sleepUnlocked(() -> park(tickMs)); // The worker with the last reply wakes the caller.
        } else if (mustPark) {
            watchedFd = fd;
            boolean isWatched = backend.poller().watch(fd);
            sleepUnlocked(() -> park(isWatched ? waitMs : tickMs));
        } else {
            sleepUnlocked(() -> Libtx.poll(fd, waitMs));
        }
    }

    private void park(int waitMs) {
        LockSupport.parkNanos(this, TimeUnit.MILLISECONDS.toNanos(waitMs));
    }

    private void sleepUnlocked(Runnable sleep) {
        lock.unlock();
        try {
            sleep.run();
        } finally {
            lock.lock();
        }
    }

    // A worker. It holds the lock only inside takeReply().

    private void work(Peer first) {
        Peer peer = first;
        while (peer != null) {
            peer = takeReply(peer, peer.execute());
        }
    }

    /** Passes a reply to libtx, and runs the next steps. Returns the peer to serve next, or null. */
    private Peer takeReply(Peer peer, Link.Reply reply) {
        Peer next = null;
        Thread sleeper;
        boolean isLate;
        lock.lock();
        try {
            peer.complete(txn, reply);
            // Run the next steps here, because the caller may be polling and would miss this reply. Skip them for a
            // connection that is given up, for which nobody waits.
            if (peer.conn() != 0 && (state == State.RUNNING || state == State.CALLER_BUSY)) {
                next = advance(true);
            }
            sleeper = awaitsReply() ? null : caller;
            isLate = state == State.CLOSED;
        } finally {
            lock.unlock();
        }
        LockSupport.unpark(sleeper);
        if (isLate) {
            peer.release(backend.sessions());
        }
        return next;
    }

    // The ticker

    /** Runs the steps if the caller cannot. It takes the lock itself. */
    void tick() {
        lock.lock();
        try {
            if (state == State.CALLER_BUSY) {
                advance(false);
            }
        } finally {
            lock.unlock();
        }
    }

    // The steps. Any of the three threads runs them, and holds the lock throughout.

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
        state = State.DONE;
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

    private boolean awaitsReply() {
        for (Peer peer : peers) {
            if (peer.isBusy() && peer.conn() != 0) {
                return true;
            }
        }
        return false;
    }
}
