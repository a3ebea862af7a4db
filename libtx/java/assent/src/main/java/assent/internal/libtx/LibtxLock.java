package assent.internal.libtx;

import assent.NamedLock;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;

/** A {@code tx_lock}. It holds one use of its backend until the close, which no other call overlaps or follows. */
final class LibtxLock implements NamedLock {
    private static final long INTERRUPT_INTERVAL_NS = TimeUnit.MILLISECONDS.toNanos(10);

    private final LibtxBackend backend;
    private final long handle;

    private LibtxLock(LibtxBackend backend, long handle) {
        this.backend = backend;
        this.handle = handle;
    }

    /** Takes the lock. A worker does the waiting, so that this thread can notice its interrupt. */
    static NamedLock acquire(LibtxBackend backend, long client, byte[] name, boolean isShared, int waitMs) {
        long owner = Threads.owner();
        CompletableFuture<Long> result =
                backend.threads().submit(() -> Libtx.lockAcquire(client, owner, name, isShared, waitMs));
        InterruptedException interrupt = awaitOrInterrupt(result);
        while (!result.isDone()) { // Repeat the interrupt, because it has no effect before the wait begins.
            LockSupport.parkNanos(INTERRUPT_INTERVAL_NS);
            Libtx.lockInterrupt(client, owner);
        }
        try {
            return new LibtxLock(backend, Threads.join(result));
        } catch (Failure e) {
            throw interrupt == null ? e.toException() : e.toFinalException("", interrupt);
        } finally {
            if (interrupt != null) {
                Thread.currentThread().interrupt();
            }
        }
    }

    /** Waits for the result. Returns the interrupt if that comes first, or else null. */
    private static InterruptedException awaitOrInterrupt(CompletableFuture<?> result) {
        try {
            result.get();
            return null;
        } catch (ExecutionException e) {
            return null;
        } catch (InterruptedException e) {
            return e;
        }
    }

    long handle() {
        return handle;
    }

    @Override
    public long token() {
        return Libtx.lockToken(handle);
    }

    @Override
    public void check() {
        try {
            backend.threads().call(() -> {
                Libtx.lockCheck(handle);
                return null;
            });
        } catch (Failure e) {
            throw e.toException();
        }
    }

    @Override
    public void close() {
        try {
            backend.threads().call(() -> {
                Libtx.lockRelease(handle);
                return null;
            });
        } catch (Failure e) {
            throw e.toFinalException("", null); // Forbid a retry, because the work under the lock may be committed.
        } finally {
            backend.release();
        }
    }
}
