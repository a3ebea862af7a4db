package assent.internal.core;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Errors;
import assent.internal.backend.Txn;
import assent.internal.rules.Obstacle;
import java.util.List;
import java.util.Set;

/** Finds the {@link Obstacle} behind an error of the backend. */
final class Obstacles {
    private static final Set<Code> WITHOUT_AGENT = Set.of(Code.NOT_FOUND, Code.UNREACHABLE, Code.DENIED);

    private Obstacles() {}

    /** Reports a remote statement that no agent has accepted. */
    static void noteStatement(SharedBackend backend, String resource, AssentException error) {
        if (WITHOUT_AGENT.contains(error.code())) {
            new Obstacle("this is mended: " + error.getMessage(), () -> isServed(backend, resource), null).report();
        }
    }

    /** Any other error also proves that an agent answers, because not every resource takes this statement. */
    private static boolean isServed(SharedBackend shared, String resource) {
        return shared.use(backend -> {
            Txn probe = backend.begin(backend.transactionTimeout());
            try {
                probe.execute(resource, "SELECT 1", List.of(), false);
                return true;
            } catch (AssentException e) {
                return !WITHOUT_AGENT.contains(e.code());
            } finally {
                probe.rollback(Errors.of(Code.ROLLED_BACK, "the probe is over"));
            }
        });
    }

    /** Reports a commit that Assent itself has refused for good, because of a database that it blames. */
    static void noteCommit(Set<String> databases, AssentException error) {
        if (error.code() == Code.ROLLED_BACK && !error.isRetryable() && error.sqlState().isEmpty()
                && error.vendorCode() == 0 && error.resource().filter(databases::contains).isPresent()) {
            Obstacle.reportSetup(error.getMessage());
        }
    }
}
