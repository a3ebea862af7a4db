package assent.internal.core;

import assent.AssentException;
import assent.Work;
import assent.internal.rules.sql.Reads;
import java.io.IOException;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.concurrent.ThreadLocalRandom;

/** Runs work again after a temporary error. */
public final class Retry {
    private static final long FIRST_PAUSE_MS = 20;
    private static final long MAX_PAUSE_MS = 1000;
    private static final int MAX_ERRORS = 1024; // so that a run that polls for ever does not grow

    // Threads that a run starts belong to it. A pool's new thread may do so by accident, which only prevents a retry.
    private static final ThreadLocal<Run> CURRENT = new InheritableThreadLocal<>();
    private static final Run OUTSIDE = new Run(null, true);

    private Retry() {}

    /** See {@link assent.Assent#retry(int, Work)}. */
    public static <T, E extends Exception> T run(int attempts, Work<T, E> work) throws E {
        Run outer = CURRENT.get();
        long pauseMs = FIRST_PAUSE_MS;
        for (int attempt = 1; ; attempt++) {
            Run run = new Run(outer, false);
            CURRENT.set(run);
            try {
                return work.run();
            } catch (Exception e) {
                if (attempt == attempts || !run.mayRepeatAfter(e) || !pause(pauseMs) || !run.mayRepeatAfter(e)) {
                    throw e;
                }
            } finally {
                run.finish();
                CURRENT.set(outer);
            }
            pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS);
        }
    }

    static Run currentRun() {
        Run run = CURRENT.get();
        return run == null ? OUTSIDE : run;
    }

    /** Returns false if the thread is interrupted. */
    private static boolean pause(long limitMs) {
        try {
            Thread.sleep(ThreadLocalRandom.current().nextLong(limitMs / 2, limitMs + 1));
            return true;
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            return false;
        }
    }

    /** One call of the work. An outer run does not see its errors, so nested retries do not multiply. */
    static final class Run {
        private final Run outer;
        private final Deque<AssentException> errors = new ArrayDeque<>();
        private int unrepeatable; // the work that is open, may have committed, or forbids a retry
        private boolean hasLostCall;
        private volatile boolean isFinished;

        private Run(Run outer, boolean isFinished) {
            this.outer = outer;
            this.isFinished = isFinished;
        }

        void noteBegin() {
            count(1);
        }

        /** Reports that a transaction has ended without any effect. */
        void noteRepeatable() {
            count(-1);
        }

        /** Such a statement commits by itself. */
        void noteOutside(String sql) {
            if (this != OUTSIDE && (sql == null || !Reads.isRead(sql))) {
                count(1);
            }
        }

        void noteError(AssentException error) {
            if (isFinished || !error.isRetryable()) {
                return;
            }
            synchronized (this) {
                if (errors.size() == MAX_ERRORS) {
                    errors.removeFirst();
                }
                errors.addLast(error);
            }
        }

        synchronized void noteLostCall() {
            hasLostCall = true;
        }

        private void count(int change) {
            for (Run run = this; run != null; run = run.outer) {
                if (!run.isFinished) {
                    synchronized (run) {
                        run.unrepeatable += change;
                    }
                }
            }
        }

        private synchronized boolean mayRepeatAfter(Exception thrown) {
            List<Throwable> causes = Causes.of(thrown);
            return unrepeatable == 0
                    && causes.stream().noneMatch(c -> c instanceof AssentException e && e.mayBeCommitted())
                    && causes.stream().anyMatch(this::isTemporary);
        }

        private boolean isTemporary(Throwable cause) {
            boolean isLoss = cause instanceof IOException || cause instanceof AssentException e && e.isRetryable();
            return hasLostCall && isLoss || errors.stream().anyMatch(e -> e == cause || e.getCause() == cause);
        }

        private synchronized void finish() {
            isFinished = true;
            errors.clear();
        }
    }
}
