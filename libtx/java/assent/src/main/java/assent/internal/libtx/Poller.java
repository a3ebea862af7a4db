package assent.internal.libtx;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.locks.LockSupport;

/** Unparks threads when their transactions' descriptors become readable. Its thread starts at the first use. */
final class Poller {
    private static final int BATCH_SIZE = 64;

    private final Map<Integer, Thread> sleepers = new ConcurrentHashMap<>();
    private long handle;

    /** Unparks this thread once, when {@code fd} is readable. Returns false if the system has no room for that. */
    boolean watch(int fd) {
        long poller = open();
        sleepers.put(fd, Thread.currentThread());
        return poller != 0 && Libtx.pollerWatch(poller, fd);
    }

    /** Undoes {@link #watch}. Call it before the descriptor's transaction is freed. */
    synchronized void forget(int fd) {
        if (handle != 0) {
            Libtx.pollerForget(handle, fd);
        }
        sleepers.remove(fd);
    }

    private synchronized long open() {
        if (handle == 0) {
            long poller = Libtx.pollerNew();
            if (poller != 0) {
                Threads.newDaemon("assent-poller", () -> dispatch(poller)).start();
            }
            handle = poller;
        }
        return handle;
    }

    private void dispatch(long poller) {
        int[] fds = new int[BATCH_SIZE];
        for (int n = 0; n >= 0; n = Libtx.pollerWait(poller, fds)) {
            for (int i = 0; i < n; i++) {
                LockSupport.unpark(sleepers.get(fds[i]));
            }
        }
        synchronized (this) { // Take the lock, because close() may still be in pollerStop().
            Libtx.pollerFree(poller);
        }
    }

    /** Stops the thread. Call it when no transaction is left. */
    synchronized void close() {
        if (handle != 0) {
            Libtx.pollerStop(handle);
            handle = 0;
        }
    }
}
