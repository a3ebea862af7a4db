package assent.internal.core;

import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;

/**
 * Rolls back the transactions whose time is up. It looks at all of them regularly, because a timer for each would wake
 * this thread at every begin.
 */
final class Timeouts {
    private static final long INTERVAL_NS = TimeUnit.MILLISECONDS.toNanos(100);

    private final Set<Participants> watched = ConcurrentHashMap.newKeySet();
    private final Thread sweeper = newThread("assent-timeouts", this::sweep);
    private volatile boolean isClosed;

    Timeouts() {
        sweeper.start();
    }

    void watch(Participants transaction) {
        watched.add(transaction);
    }

    void forget(Participants transaction) {
        watched.remove(transaction);
    }

    void close() {
        isClosed = true;
        LockSupport.unpark(sweeper);
    }

    private void sweep() {
        while (!isClosed) {
            LockSupport.parkNanos(INTERVAL_NS);
            Thread.interrupted(); // Clear an interrupt, which would end every further pause at once.
            for (Participants transaction : watched) {
                if (transaction.isOverdue()) {
                    expire(transaction);
                }
            }
        }
    }

    /** Rolls back in a thread of its own, so that a silent database does not delay the other timeouts. */
    private void expire(Participants transaction) {
        forget(transaction);
        try {
            newThread("assent-timeout", transaction::expire).start();
        } catch (OutOfMemoryError noThread) {
            transaction.expire();
        }
    }

    private static Thread newThread(String name, Runnable task) {
        Thread thread = new Thread(null, task, name, 0, false);
        thread.setDaemon(true);
        return thread;
    }
}
