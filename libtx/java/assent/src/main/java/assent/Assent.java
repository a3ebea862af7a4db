package assent;

import assent.internal.core.Client;
import assent.internal.core.Tracing;
import assent.internal.integrations.tracing.OpenTelemetryTracing;
import assent.internal.libtx.LibtxBackend;
import assent.internal.patches.Libraries;
import assent.internal.rules.Facts;
import jakarta.transaction.TransactionManager;
import jakarta.transaction.TransactionSynchronizationRegistry;
import jakarta.transaction.UserTransaction;
import java.time.Duration;
import java.util.Optional;
import java.util.Set;
import javax.sql.DataSource;

/**
 * A client of Assent's coordinators, and the Jakarta Transactions manager on top of it. Open one for the whole program,
 * and share it between threads. A transaction belongs to the thread that has begun or resumed it.
 */
public interface Assent extends AutoCloseable {
    /** Opens a client with the default options, which come from the environment. */
    static Assent open() {
        return open(Options.builder().build());
    }

    /** Opens a client. It connects at its first use, so an outage does not keep the program from starting. */
    static Assent open(Options options) {
        return new Client(LibtxBackend.open(options),
                Libraries.HAS_OPENTELEMETRY ? new OpenTelemetryTracing(LibtxBackend.version()) : Tracing.NONE);
    }

    /**
     * Wraps an ordinary pool. A transaction's first {@code getConnection()} borrows a connection and makes it the
     * branch on {@code resource}; later calls return handles to the same one. Outside of a transaction the pool works
     * as before.
     */
    DataSource dataSource(String resource, DataSource pool);

    /** Returns the interface for frameworks. */
    TransactionManager transactionManager();

    /** Returns the interface for programs that begin and end transactions themselves. */
    UserTransaction userTransaction();

    /** Returns the interface for ORMs. */
    TransactionSynchronizationRegistry synchronizationRegistry();

    /**
     * Returns this thread's transaction.
     *
     * @throws IllegalStateException if it has none
     */
    AssentTransaction transaction();

    /** Returns this thread's transaction, if it has one. */
    Optional<AssentTransaction> findTransaction();

    /** Like {@link #retry(int, Work)}, with 5 attempts. */
    default <T, E extends Exception> T retry(Work<T, E> work) throws E {
        return retry(Facts.DEFAULT_ATTEMPTS, work);
    }

    /** Like {@link #retry(Work)}, for work without a result. */
    default <E extends Exception> void retry(Action<E> action) throws E {
        retry(toWork(action));
    }

    /** Like {@link #retry(int, Work)}, for work without a result. */
    default <E extends Exception> void retry(int attempts, Action<E> action) throws E {
        retry(attempts, toWork(action));
    }

    /**
     * Runs work, and runs it again after a short random pause if its transaction has met a temporary error. It never
     * repeats a run in which this thread may have committed a transaction, or a write on a wrapped pool outside of
     * one. It knows nothing of other effects. In a {@linkplain #join joined} transaction it runs the work once, because
     * only the caller can retry.
     *
     * @throws IllegalStateException if this thread is in a transaction, which a retry could not begin anew
     */
    <T, E extends Exception> T retry(int attempts, Work<T, E> work) throws E;

    /** Looks up the outcome of a transaction by its {@linkplain AssentTransaction#id() id}. */
    Outcome outcome(String id);

    /** Takes an exclusive lock that outlives transactions, and waits for it without a limit. */
    default NamedLock lock(String name) {
        return lock(name, LockMode.EXCLUSIVE, NamedLock.FOREVER);
    }

    /**
     * Takes a lock that outlives transactions. Inside of one, use {@link AssentTransaction#lock} instead.
     *
     * @throws AssentException with {@link AssentException.Code#LOCKED} if others still hold it after {@code wait}, and
     *     with {@link AssentException.Code#REFUSED} if this thread is in a transaction
     */
    NamedLock lock(String name, LockMode mode, Duration wait);

    /**
     * Runs a service's part of its caller's transaction, as this thread's transaction, and then votes. The part is not
     * committed when this returns: the caller decides later.
     *
     * @param context the request's header {@link Call#CONTEXT_HEADER}
     * @param callers the names of the keys that may call; an empty set admits every client of the group
     */
    Vote join(String context, Set<String> callers, Work<?, ?> work);

    /** Returns what the client has done since it was opened. Sends no message. */
    Stats stats();

    /**
     * Checks that a coordinator answers and accepts this program's key.
     *
     * @throws AssentException if none does within the connect timeout
     */
    void ping();

    /** Refuses new transactions and locks. The session ends when the last open one has ended. */
    @Override
    void close();

    private static <E extends Exception> Work<Void, E> toWork(Action<E> action) {
        return () -> {
            action.run();
            return null;
        };
    }
}
