package assent.tests.libtx;

import static assent.tests.Bank.OPENING_BALANCE;
import static assent.tests.Stage.A;
import static assent.tests.Stage.B;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchThrowable;

import assent.tests.Stage;
import java.time.Duration;
import java.util.concurrent.Phaser;
import org.junit.jupiter.api.Test;

/** libtx's commit returns TX_ETIMEOUT if the transaction is committed, but a branch is still prepared. */
class UnfinishedTest {
    private static final String PREPARED = "SELECT count(*) FROM pg_prepared_xacts WHERE database = current_database()";

    @Test
    void aCommitThatAnAgentMustFinishIsNoError() throws Exception {
        // Repeat with more time if the timeout has expired before the decision.
        for (int seconds = 2;; seconds *= 2) {
            assertThat(seconds).isLessThan(100);
            Stage.reset();
            try (Banks banks = new Banks(Banks.patient().commitTimeout(Duration.ofSeconds(seconds))
                    .parallelCommit(false))) {
                Throwable error = commitWithoutAgent(banks);
                if (banks.assent().stats().unfinished() == 1) {
                    assertThat(error).isNull();
                    assertThat(A.settledBalance(1)).isEqualTo(OPENING_BALANCE - 1);
                    assertThat(B.settledBalance(1)).isEqualTo(OPENING_BALANCE + 1);
                    return;
                }
            }
        }
    }

    /** Ends one branch's database session after its vote. Returns the commit's exception, or null. */
    private static Throwable commitWithoutAgent(Banks banks) throws Exception {
        Phaser paused = new Phaser(2);
        Background<Throwable> commit = new Background<>(job -> new Thread(job).start(), () -> {
            banks.beginTransfer(A, B, 1);
            banks.execute(A, "SET application_name = 'unfinished'");
            paused.arriveAndAwaitAdvance();
            paused.arriveAndAwaitAdvance();
            return catchThrowable(banks::commit);
        });
        paused.arriveAndAwaitAdvance();
        try (Stage.Pause coordinator = Stage.pauseCoordinator()) {
            paused.arriveAndAwaitAdvance();
            Stage.eventually("both are prepared", () -> commit.isDone() || A.ask(PREPARED) + B.ask(PREPARED) == 2);
            Stage.Pause agent = Stage.pauseAgent();
            try (agent) {
                A.ask("SELECT count(pg_terminate_backend(pid, 60000)) FROM pg_stat_activity"
                        + " WHERE application_name = 'unfinished'");
                coordinator.resume();
                return commit.get();
            }
        }
    }
}
