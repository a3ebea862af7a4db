package assent.internal.rules;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Errors;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/**
 * A fault of Assent or of its setup, which would roll a message's next delivery back too. A listener waits for its end,
 * because a broker gives a message up after a few deliveries.
 *
 * @param condition completes "the listener pauses until"
 * @param isGone is null if only another delivery can tell. It may throw for "no"
 * @param queue the queue that the obstacle concerns, or null
 */
public record Obstacle(String condition, Callable<Boolean> isGone, String queue) {
    public static final Duration RECHECK = Duration.ofSeconds(1);
    // After a message's first deliveries. The others are left for the restarts, and for the other instances.
    private static final int[] RETRY_SECONDS = {5, 50, 500};
    private static final ThreadLocal<Consumer<Obstacle>> WATCHER = new ThreadLocal<>();

    /** Returns the absence of a leader. {@code ping} throws unless one answers. */
    public static Obstacle ofLeader(Runnable ping) {
        return new Obstacle("a leader of the coordinators answers", () -> {
            ping.run();
            return true;
        }, null);
    }

    /** Returns a refusal whose remedy is another setting or wiring, and reports it. */
    public static AssentException refuseSetup(String reason) {
        reportSetup(reason);
        return Errors.of(Code.REFUSED, reason);
    }

    public static void reportSetup(String reason) {
        new Obstacle("this is mended: " + reason, null, null).report();
    }

    /** Sets who learns of this thread's obstacles. {@code watcher} may be null. */
    public static void watch(Consumer<Obstacle> watcher) {
        WATCHER.set(watcher);
    }

    /** Tells the listener that this thread works for, if there is one. */
    public void report() {
        Consumer<Obstacle> watcher = WATCHER.get();
        if (watcher != null) {
            watcher.accept(this);
        }
    }

    /**
     * Returns when the listener should try again, or is no longer wanted.
     *
     * @param deliveries how often the refused message has been delivered
     */
    public void await(String listener, int deliveries, BooleanSupplier isWanted) {
        BooleanSupplier mayTry = this::check;
        String plan = "";
        if (isGone == null && deliveries <= RETRY_SECONDS.length) {
            int seconds = RETRY_SECONDS[Math.max(deliveries, 1) - 1];
            long endNs = System.nanoTime() + TimeUnit.SECONDS.toNanos(seconds);
            mayTry = () -> System.nanoTime() - endNs >= 0;
            plan = ". It tries again in " + seconds + " s";
        } else if (isGone == null) {
            mayTry = () -> false;
            plan = ". Then restart the application, because further tries would use up the message's deliveries";
        }
        for (boolean isFirst = true; isWanted.getAsBoolean(); isFirst = false) {
            if (mayTry.getAsBoolean()) {
                System.getLogger("assent").log(isFirst ? Level.DEBUG : Level.INFO, listener + " resumes");
                return;
            }
            if (isFirst) {
                System.getLogger("assent").log(Level.WARNING, listener + " pauses until " + condition + plan);
            }
            LockSupport.parkNanos(RECHECK.toNanos());
        }
    }

    private boolean check() {
        try {
            return isGone.call();
        } catch (Exception e) {
            System.getLogger("assent").log(Level.DEBUG, "a paused listener's check has failed", e);
            return false;
        }
    }
}
