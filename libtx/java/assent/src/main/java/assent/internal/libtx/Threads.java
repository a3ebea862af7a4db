package assent.internal.libtx;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/**
 * The platform threads that wait on behalf of a client's callers. There is at most one for each busy connection and
 * each waiting caller, and an idle one ends after a minute.
 */
final class Threads implements Executor {
    private final ExecutorService pool = Executors.newCachedThreadPool(task -> newDaemon("assent-worker", task));

    /** A call of libtx that waits. */
    interface Blocking<T> {
        T call() throws Failure;
    }

    static boolean isVirtual() {
        return Thread.currentThread().isVirtual();
    }

    /**
     * Returns this thread's number for {@code tx_set_owner()}. The owner is the Java thread, virtual or not, and not
     * the transaction: only then does the leader see that a thread waits for a lock that it holds itself.
     */
    static long owner() {
        return Thread.currentThread().threadId();
    }

    static Thread newDaemon(String name, Runnable task) {
        Thread thread = new Thread(null, task, name, 0, false);
        thread.setDaemon(true);
        thread.setContextClassLoader(Threads.class.getClassLoader());
        return thread;
    }

    @Override
    public void execute(Runnable task) {
        pool.execute(task);
    }

    /** Makes a call without pinning a carrier. An interrupt does not end the wait, and stays set. */
    <T> T call(Blocking<T> blocking) throws Failure {
        return isVirtual() ? join(submit(blocking)) : blocking.call();
    }

    /** Like {@link #call}, for a call that cannot fail. */
    void run(Runnable blocking) {
        if (isVirtual()) {
            CompletableFuture.runAsync(blocking, pool).join();
        } else {
            blocking.run();
        }
    }

    <T> CompletableFuture<T> submit(Blocking<T> blocking) {
        return CompletableFuture.supplyAsync(() -> {
            try {
                return blocking.call();
            } catch (Failure e) {
                throw new CompletionException(e);
            }
        }, pool);
    }

    /** Waits for the result of {@link #submit}. */
    static <T> T join(CompletableFuture<T> result) throws Failure {
        try {
            return result.join();
        } catch (CompletionException e) {
            if (e.getCause() instanceof Failure failure) {
                throw failure;
            }
            throw e;
        }
    }

    void close() {
        pool.shutdown();
    }
}
