package assent.internal.core;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Errors;
import assent.internal.backend.Txn;
import assent.internal.rules.Obstacle;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Callable;

/** Finds the {@link Obstacle} behind an error of the backend. */
final class Obstacles {
    private static final Set<Code> WITHOUT_AGENT = Set.of(Code.NOT_FOUND, Code.UNREACHABLE, Code.DENIED);
    private static final String PROBE = "SELECT 1";

    private Obstacles() {}

    /** Reports a remote statement that no agent has accepted. An agent with named statements would refuse any SQL. */
    static void noteStatement(SharedBackend backend, String resource, String statement, AssentException error) {
        if (WITHOUT_AGENT.contains(error.code())) {
            report(error, () -> probe(backend, resource, statement.startsWith("@") ? statement : PROBE).isEmpty());
        }
    }

    /** Reports a commit that Assent itself has refused, because of one of the transaction's databases. */
    static void noteCommit(SharedBackend backend, Set<String> databases, AssentException error) {
        String resource = error.resource().orElse("");
        if (!Obstacle.isWatched() || error.code() != Code.ROLLED_BACK || error.sqlState().isPresent()
                || error.vendorCode() != 0 || !databases.contains(resource)) {
            return;
        }
        if (!isInService(backend, resource)) {
            report(error, () -> isInService(backend, resource));
        } else if (!error.isRetryable()) {
            Obstacle.reportSetup(error.getMessage());
        }
    }

    private static void report(AssentException error, Callable<Boolean> isGone) {
        new Obstacle("this is mended: " + error.getMessage(), isGone, null).report();
    }

    /** Returns false for a resource that is drained or unknown. A lasting refusal concerns only statements. */
    private static boolean isInService(SharedBackend backend, String resource) {
        return probe(backend, resource, PROBE).filter(AssentException::isRetryable).isEmpty();
    }

    /** Returns why no agent accepts a statement. Other errors do not count, because not every resource takes SQL. */
    private static Optional<AssentException> probe(SharedBackend shared, String resource, String statement) {
        return shared.use(backend -> {
            Txn probe = backend.begin(backend.transactionTimeout());
            try {
                probe.execute(resource, statement, List.of(), false);
                return Optional.empty();
            } catch (AssentException e) {
                return Optional.of(e).filter(error -> WITHOUT_AGENT.contains(error.code()));
            } finally {
                probe.rollback(Errors.of(Code.ROLLED_BACK, "the probe is over"));
            }
        });
    }
}
