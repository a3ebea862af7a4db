package assent.internal.rules;

import assent.AssentException;
import assent.internal.rules.sql.Reads;
import assent.internal.rules.sql.Script;
import assent.internal.rules.sql.Syntax;
import java.io.IOException;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/** Decides what a retry may repeat. All clients share the runs, so a retry also sees another client's work. */
public final class Runs {
    private static final int MAX_ERRORS = 1024; // so that a run that polls for ever does not grow

    // Threads that a run starts belong to it. A pool's new thread may do so by accident, which only prevents a retry.
    private static final ThreadLocal<Run> CURRENT = new InheritableThreadLocal<>();
    private static final Run NONE = new Run(null, true);

    private Runs() {}

    /** Begins a run of a retry or of a service in this thread. The caller must {@linkplain Run#finish finish} it. */
    public static Run begin() {
        Run run = new Run(CURRENT.get(), false);
        CURRENT.set(run);
        return run;
    }

    /** Returns this thread's run. Outside of a retry, that is one that ignores all reports. */
    public static Run current() {
        Run run = CURRENT.get();
        return run == null ? NONE : run;
    }

    /** Returns whether this thread is in a run. */
    public static boolean isInRun() {
        return CURRENT.get() != null;
    }

    /** One call of the work. An outer run does not see its errors, so nested retries do not multiply. */
    public static final class Run {
        private final Run outer;
        private final Deque<AssentException> errors = new ArrayDeque<>();
        private int unrepeatable; // the work that is open, may have committed, or forbids a retry
        private boolean hasLostCall;
        private AssentException stop; // explains why a temporary error is not retried, or null
        private volatile boolean isFinished;

        private Run(Run outer, boolean isFinished) {
            this.outer = outer;
            this.isFinished = isFinished;
        }

        /** Notes an error that the program is about to get. */
        public void noteError(AssentException error) {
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

        /** Returns whether the run has had no effect, and has failed for a temporary reason. */
        public synchronized boolean mayRepeat(Exception thrown) {
            List<Throwable> causes = Causes.of(thrown);
            return unrepeatable == 0
                    && causes.stream().noneMatch(c -> c instanceof AssentException e && e.mayBeCommitted())
                    && causes.stream().anyMatch(this::isTemporary);
        }

        /** Adds the reason for which a service forbids the retry, because the HTTP client's exception lacks it. */
        public synchronized void explainStop(Exception thrown) {
            if (stop != null) {
                thrown.addSuppressed(stop);
            }
        }

        /** Ends the run. Only the thread that has begun it may call this. */
        public synchronized void finish() {
            isFinished = true;
            errors.clear();
            CURRENT.set(outer);
        }

        /** Returns whether it has work besides the one transaction that is open. */
        synchronized boolean hasOtherWork() {
            return unrepeatable > 1;
        }

        /** Notes a transaction, or a write outside of one. */
        public void noteWork() {
            count(1, null);
        }

        /** Takes back one {@link #noteWork}, which has ended without any effect. */
        void noteUndone() {
            count(-1, null);
        }

        /**
         * Counts a write in {@code owner}'s transaction against the runs inside it, whose repetition would not undo it.
         */
        void noteWriteFor(Run owner) {
            count(1, owner);
        }

        synchronized void noteStop(AssentException reason) {
            if (!isFinished) {
                stop = reason;
            }
        }

        synchronized void noteLostCall() {
            hasLostCall = true;
        }

        /** Changes this run and those around it, except for those that contain {@code owner}, which may be null. */
        private void count(int change, Run owner) {
            for (Run run = this; run != null && !run.contains(owner); run = run.outer) {
                if (!run.isFinished) {
                    synchronized (run) {
                        run.unrepeatable += change;
                    }
                }
            }
        }

        private boolean contains(Run inner) {
            return inner != null && (inner == this || contains(inner.outer));
        }

        private boolean isTemporary(Throwable cause) {
            boolean isLoss = cause instanceof IOException || cause instanceof AssentException e && e.isRetryable();
            return hasLostCall && isLoss || errors.stream().anyMatch(e -> e == cause || e.getCause() == cause);
        }
    }

    /** A connection outside of Assent's transactions. Any thread may use it. */
    public static final class Session {
        private final Set<Run> writers = new HashSet<>(); // the runs whose writes the session's rollback would undo

        /** Notes a statement that is about to run. {@code sql} is null if it is unknown. */
        public synchronized void noteOutside(String sql, boolean isAutoCommit) {
            Run run = current();
            if (run == NONE && writers.isEmpty() || sql != null && Reads.isRead(sql)) {
                return;
            }
            // Count it as committed, because other statements may commit, as DDL does.
            if (isAutoCommit || sql == null || !isPlainWrite(sql)) {
                noteCommit();
                if (sql == null || sql.isEmpty() || Reads.mayWrite(sql)) {
                    run.noteWork();
                }
            } else if (writers.add(run)) {
                run.noteWork();
            }
        }

        /** Notes a call that is about to commit, or may do so. */
        public synchronized void noteCommit() {
            writers.clear();
        }

        /** Notes that the session's own transaction is rolled back. */
        public synchronized void noteRollback() {
            writers.forEach(Run::noteUndone);
            writers.clear();
        }

        private static boolean isPlainWrite(String sql) {
            return Script.scan(sql, Syntax.POSTGRESQL).isWrite() && Script.scan(sql, Syntax.MYSQL).isWrite();
        }
    }
}
