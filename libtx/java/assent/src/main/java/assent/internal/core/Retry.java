package assent.internal.core;

import assent.Work;
import assent.internal.rules.Facts;
import assent.internal.rules.Runs;
import java.util.concurrent.ThreadLocalRandom;

/** Runs work again after a temporary error. */
final class Retry {
    private Retry() {}

    /** See {@link assent.Assent#retry(int, Work)}. */
    static <T, E extends Exception> T run(int attempts, Work<T, E> work) throws E {
        long pauseMs = Facts.FIRST_PAUSE_MS;
        for (int attempt = 1; ; attempt++) {
            Runs.Run run = Runs.begin();
            try {
                return work.run();
            } catch (Exception e) {
                if (attempt == attempts || !run.mayRepeat(e) || !pause(pauseMs) || !run.mayRepeat(e)) {
                    run.explainStop(e);
                    throw e;
                }
            } finally {
                run.finish();
            }
            pauseMs = Math.min(2 * pauseMs, Facts.MAX_PAUSE_MS);
        }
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
}
