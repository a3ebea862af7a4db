package assent.testing;

import assent.AssentTransaction;
import assent.Options;
import assent.internal.core.Client;
import java.util.List;
import java.util.Objects;

/**
 * An {@link assent.Assent} for your own tests. It needs no daemon, key, native library or prepared transactions.
 *
 * <p><b>Its commits are not atomic:</b> it commits one database after the other, and nobody finishes them after a
 * crash. So it refuses to start unless JUnit Jupiter or TestNG is on the class path, or the system property
 * {@code assent.unsafeOutsideTests} is {@code true}.
 *
 * <p>The testing clients of one JVM share the names of their locks, and can call and join each other.
 */
public final class TestingAssent extends Client {
    /** The ways in which a test can make a commit fail. */
    public enum Failure {
        /** Everything is rolled back, and a retry is pointless. */
        ROLLED_BACK,
        /** Everything is rolled back, and {@link assent.Assent#retry} runs the work again. */
        RETRYABLE,
        /** The program does not learn the outcome, and everything is rolled back. */
        IN_DOUBT_ABORTED,
        /** The program does not learn the outcome, and everything is committed. */
        IN_DOUBT_COMMITTED,
        /** The database that was enlisted last is rolled back, and the rest is committed. */
        HEURISTIC
    }

    /**
     * A call of {@link AssentTransaction#execute}.
     *
     * @param text the SQL, or the name of a Redis command
     * @param values as an agent would get them, decoded as UTF-8; null for an SQL null
     */
    public record RemoteStatement(String resource, String text, List<String> values) {}

    private final StandInBackend backend;

    /**
     * Opens a client with the default options.
     *
     * @throws IllegalStateException outside of tests
     */
    public TestingAssent() {
        this(Options.builder().build());
    }

    /**
     * Opens a client. It uses only the transaction timeout, and the name of the key file: with {@code orders.key}, it
     * is the caller {@code orders} for {@link #join}. A client without a key file may call every service.
     *
     * @throws IllegalStateException outside of tests
     */
    public TestingAssent(Options options) {
        this(StandInBackend.open(options));
    }

    private TestingAssent(StandInBackend backend) {
        super(backend);
        this.backend = backend;
    }

    /** Makes this client's next commit fail, in whichever thread. Further calls queue up. */
    public void failNextCommit(Failure failure) {
        backend.failures().add(Objects.requireNonNull(failure, "failure"));
    }

    /**
     * Returns this client's remote statements, in their order. Like a query, it sees the committed transactions and
     * this thread's own, so it also works in a test that is rolled back. Nobody has checked or executed the statements.
     */
    public List<RemoteStatement> remoteStatements() {
        return backend.listStatements(findTxn().map(txn -> ((StandInTxn) txn).peekId()).orElse(null));
    }

    /** Forgets the remote statements, and the failures that no commit has used. Call it between tests. */
    public void reset() {
        backend.reset();
    }
}
