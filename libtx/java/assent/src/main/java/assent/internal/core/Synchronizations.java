package assent.internal.core;

import jakarta.transaction.Synchronization;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.function.BooleanSupplier;

/** A transaction's callbacks. The interposed ones run last before the completion, and first after it. */
final class Synchronizations {
    private final List<Synchronization> ordinary = new ArrayList<>();
    private final List<Synchronization> interposed = new ArrayList<>();
    private int ordinaryCalled;
    private int interposedCalled;
    private boolean isClosed;

    synchronized void add(Synchronization callback, boolean isInterposed) {
        Objects.requireNonNull(callback, "synchronization");
        if (isClosed) {
            throw new IllegalStateException("the transaction is ending or over, and takes no more synchronizations");
        }
        (isInterposed ? interposed : ordinary).add(callback);
    }

    /** Calls each {@code beforeCompletion()}, also of those added meanwhile. Returns the first exception, or null. */
    Throwable callBefore(BooleanSupplier isDoomed) {
        try {
            for (Synchronization next = next(); next != null && !isDoomed.getAsBoolean(); next = next()) {
                next.beforeCompletion();
            }
            return null;
        } catch (Throwable thrown) { // Catch all, because other JVM languages throw checked exceptions undeclared.
            return thrown;
        }
    }

    /** Calls each {@code afterCompletion()}. Logs their exceptions, since throwing would suggest a rollback. */
    void callAfter(int status) {
        for (Synchronization callback : close()) {
            try {
                callback.afterCompletion(status);
            } catch (Throwable thrown) {
                System.getLogger("assent").log(System.Logger.Level.ERROR, "afterCompletion() has failed", thrown);
            }
        }
    }

    private synchronized Synchronization next() {
        if (ordinaryCalled < ordinary.size()) {
            return ordinary.get(ordinaryCalled++);
        }
        isClosed = interposedCalled == interposed.size();
        return isClosed ? null : interposed.get(interposedCalled++);
    }

    private synchronized List<Synchronization> close() {
        isClosed = true;
        List<Synchronization> all = new ArrayList<>(interposed);
        all.addAll(ordinary);
        return all;
    }
}
