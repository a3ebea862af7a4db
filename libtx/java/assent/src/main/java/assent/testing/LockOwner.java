package assent.testing;

import assent.AssentException;
import assent.AssentException.Code;
import assent.LockMode;
import assent.NamedLock;
import assent.internal.backend.Blame;
import assent.internal.rules.Names;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;

/** Holds the named locks of a transaction, or one lock that outlives transactions. All clients share the names. */
final class LockOwner implements NamedLock {
    private static final ReentrantLock MUTEX = new ReentrantLock(); // guards everything here
    private static final Condition CHANGED = MUTEX.newCondition();
    private static final List<Request> REQUESTS = new ArrayList<>(); // held and awaited, in the order of arrival
    private static long lastToken;

    private static final class Request {
        private final LockOwner owner;
        private final String name;
        private final LockMode mode;
        private boolean isGranted;
        private boolean isInterrupted;

        Request(LockOwner owner, String name, LockMode mode) {
            this.owner = owner;
            this.name = name;
            this.mode = mode;
        }

        /** Returns the requests that block this one. An owner that holds the lock does not queue behind its waiters. */
        List<Request> findBlockers() {
            boolean holds = REQUESTS.stream().anyMatch(r -> r.owner == owner && r.isGranted && r.name.equals(name));
            List<Request> earlier = holds ? List.of() : REQUESTS.subList(0, REQUESTS.indexOf(this));
            return REQUESTS.stream()
                    .filter(r -> r.owner != owner && r.name.equals(name) && (r.isGranted || earlier.contains(r)))
                    .filter(r -> r.mode == LockMode.EXCLUSIVE || mode == LockMode.EXCLUSIVE)
                    .toList();
        }

        boolean waitsFor(Request target, Set<Request> seen) {
            return findBlockers().stream()
                    .flatMap(blocker -> REQUESTS.stream().filter(r -> !r.isGranted && r.owner.stalls(blocker.owner)))
                    .anyMatch(next -> next == target || seen.add(next) && next.waitsFor(target, seen));
        }
    }

    private final StandInBackend client;
    private final boolean isTransaction;
    private Thread thread; // has made the last request
    private volatile long token;
    private int users = 1;

    private LockOwner(StandInBackend client, boolean isTransaction) {
        this.client = client;
        this.isTransaction = isTransaction;
    }

    static LockOwner forTransaction(StandInBackend client) {
        return new LockOwner(client, true);
    }

    static NamedLock takeForThread(StandInBackend client, String name, LockMode mode, int waitMs) {
        LockOwner owner = new LockOwner(client, false);
        if (!owner.take(name, mode, waitMs)) {
            throw refuse(Code.LOCKED, name, "the wait was interrupted");
        }
        return owner;
    }

    /** Returns false after an interrupt. A negative wait has no limit. */
    boolean take(String name, LockMode mode, int waitMs) {
        Names.checkLockName(name);
        Request request = new Request(this, name, mode);
        MUTEX.lock();
        try {
            thread = Thread.currentThread();
            REQUESTS.add(request);
            request.isGranted = await(request, waitMs < 0 ? Long.MAX_VALUE : TimeUnit.MILLISECONDS.toNanos(waitMs));
            token = ++lastToken;
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } finally {
            if (!request.isGranted) {
                REQUESTS.remove(request);
            }
            CHANGED.signalAll();
            MUTEX.unlock();
        }
        return request.isGranted;
    }

    private boolean await(Request request, long waitNs) throws InterruptedException {
        long leftNs = waitNs;
        while (!request.isInterrupted && !request.findBlockers().isEmpty()) {
            if (leftNs <= 0) {
                throw refuse(Code.LOCKED, request.name, "somebody else holds it");
            }
            if (request.waitsFor(request, new HashSet<>())) {
                throw refuse(Code.DEADLOCK, request.name, "the wait could never end; take locks in the same order");
            }
            leftNs = CHANGED.awaitNanos(leftNs);
        }
        return !request.isInterrupted;
    }

    /** Returns whether this owner's wait blocks the other. Two transactions never count, as for the coordinators. */
    private boolean stalls(LockOwner other) {
        return this == other
                || client == other.client && thread == other.thread && !(isTransaction && other.isTransaction);
    }

    /** Ends the present wait, if there is one. */
    void interrupt() {
        change(() -> REQUESTS.stream().filter(r -> r.owner == this).forEach(r -> r.isInterrupted = true));
    }

    /** Makes the locks outlast one more {@link #close}. */
    void keep() {
        change(() -> users++);
    }

    @Override
    public long token() {
        return token;
    }

    /** Does nothing, because there is no session that could expire. */
    @Override
    public void check() {}

    @Override
    public void close() {
        change(() -> {
            if (--users == 0) {
                REQUESTS.removeIf(r -> r.owner == this);
            }
        });
    }

    private static void change(Runnable action) {
        MUTEX.lock();
        try {
            action.run();
            CHANGED.signalAll();
        } finally {
            MUTEX.unlock();
        }
    }

    private static AssentException refuse(Code code, String name, String reason) {
        return new AssentException(code, "lock \"" + name + "\": " + reason, new Blame("", "", 0, true), "", null);
    }
}
