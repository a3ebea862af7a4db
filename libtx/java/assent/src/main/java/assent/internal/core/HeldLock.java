package assent.internal.core;

import assent.AssentException;
import assent.AssentException.Code;
import assent.LockMode;
import assent.NamedLock;
import assent.internal.backend.Backend;
import assent.internal.backend.Errors;
import assent.internal.rules.Runs;
import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.locks.ReadWriteLock;
import java.util.concurrent.locks.ReentrantReadWriteLock;
import java.util.function.Consumer;

/** Keeps a backend's lock from being released twice, or while another thread uses it. */
public final class HeldLock implements NamedLock {
    private static final Duration LONGEST_WAIT = Duration.ofMillis(Integer.MAX_VALUE);

    private final SharedBackend backend;
    private final long token;
    private final ReadWriteLock guard = new ReentrantReadWriteLock();
    private NamedLock held; // null after the release

    private HeldLock(SharedBackend backend, NamedLock held) {
        this.backend = backend;
        this.held = held;
        this.token = held.token();
    }

    /** Takes the lock, which keeps the backend open. */
    public static NamedLock take(SharedBackend shared, String name, LockMode mode, Duration wait) {
        Objects.requireNonNull(name, "name");
        Objects.requireNonNull(mode, "mode");
        int waitMs = toWaitMs(wait);
        Backend backend = shared.acquire();
        NamedLock lock = null;
        try {
            lock = new HeldLock(shared, backend.lock(name, mode, waitMs));
            return lock;
        } catch (AssentException e) {
            Runs.current().noteError(e);
            throw e;
        } finally {
            if (lock == null) {
                shared.release();
            }
        }
    }

    /**
     * Converts a wait to milliseconds, or -1 for no limit. It rounds up, because 0 means not to wait. A negative wait,
     * as from a deadline that has passed, becomes 0.
     */
    static int toWaitMs(Duration wait) {
        if (wait.compareTo(LONGEST_WAIT) >= 0) {
            return -1;
        }
        return wait.isNegative() ? 0 : (int) wait.plusNanos(999_999).toMillis();
    }

    /** Passes the backend's own lock to {@code user}. */
    static void lend(NamedLock lock, SharedBackend backend, Consumer<NamedLock> user) {
        if (!(lock instanceof HeldLock own) || own.backend != backend) {
            throw Errors.of(Code.INVALID, "the lock is null, or belongs to another client");
        }
        own.use(user);
    }

    @Override
    public long token() {
        return token;
    }

    @Override
    public void check() {
        use(NamedLock::check);
    }

    /**
     * Releases the lock. It only logs a failure, because the client keeps trying, and an error would suggest that the
     * protected work has failed.
     */
    @Override
    public void close() {
        guard.writeLock().lock();
        NamedLock released = held;
        held = null;
        guard.writeLock().unlock();
        if (released == null) {
            return;
        }
        try {
            released.close();
        } catch (AssentException e) {
            System.getLogger("assent").log(System.Logger.Level.WARNING, "a lock's release is not confirmed yet", e);
        } finally {
            backend.release();
        }
    }

    private void use(Consumer<NamedLock> user) {
        guard.readLock().lock();
        try {
            if (held == null) {
                throw Errors.of(Code.INVALID, "the lock is released");
            }
            user.accept(held);
        } finally {
            guard.readLock().unlock();
        }
    }
}
