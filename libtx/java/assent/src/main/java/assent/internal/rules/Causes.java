package assent.internal.rules;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;

/** Walks the causes of an exception. */
public final class Causes {
    private static final int MAX_DEPTH = 64; // Limit the walk, because causes can form a circle.

    private Causes() {}

    /** Returns the exception and its causes, the outermost first. The cause of a batch is its next exception. */
    public static List<Throwable> of(Throwable thrown) {
        List<Throwable> causes = new ArrayList<>();
        Throwable cause = thrown;
        while (cause != null && causes.size() < MAX_DEPTH) {
            causes.add(cause);
            cause = cause.getCause() == null && cause instanceof SQLException e
                    ? e.getNextException()
                    : cause.getCause();
        }
        return causes;
    }
}
