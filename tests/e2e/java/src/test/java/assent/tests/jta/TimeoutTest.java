package assent.tests.jta;

import static jakarta.transaction.Status.STATUS_MARKED_ROLLBACK;
import static jakarta.transaction.Status.STATUS_ROLLEDBACK;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.AssentException;
import assent.NamedLock;
import assent.Options;
import assent.tests.Driver;
import assent.tests.Stage;
import jakarta.transaction.Transaction;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;

/** A timeout ends the transaction without the help of its thread. */
class TimeoutTest {
    /** Begins with a short timeout. If a slow machine reaches it before the work is done, doubles it. */
    private static void beginBriefly(Transfers t, Transfers.Step work) throws Exception {
        t.transact(() -> t.move(2)); // opens the connections
        for (int seconds = 1; ; seconds *= 2) {
            t.manager.setTransactionTimeout(seconds);
            t.manager.begin();
            try {
                work.run();
                return;
            } catch (Exception e) {
                assertThat(t.assertCannotCommit()).hasMessageContaining("timeout");
            }
        }
    }

    @Tag("mysql")
    @ParameterizedTest
    @EnumSource(Driver.class)
    void freesTheRowsWhileTheThreadDoesSomethingElse(Driver driver) throws Exception {
        List<String> calls = new ArrayList<>();
        try (Transfers t = new Transfers(driver)) {
            beginBriefly(t, () -> {
                t.move(1);
                t.manager.getTransaction().registerSynchronization(new Recorder("one", calls));
            });
            t.assertMoved(1, 0);
            assertThat(t.manager.getStatus()).isEqualTo(STATUS_MARKED_ROLLBACK);
            assertThatThrownBy(() -> t.move(1)).isInstanceOf(SQLException.class).hasMessageContaining("timeout");
            assertThat(calls).isEmpty();
            assertThat(t.assertCannotCommit()).hasMessageContaining("timeout");
            assertThat(calls).containsExactly("one after " + STATUS_ROLLEDBACK);

            t.manager.setTransactionTimeout(0);
            t.transact(() -> t.move(1));
            t.assertMoved(1, 1);
        }
    }

    @Test
    void freesTheNamedLocksOfASuspendedTransaction() throws Exception {
        try (Transfers t = new Transfers(); Transfers other = new Transfers()) {
            beginBriefly(t, () -> {
                t.assent.transaction().lock("timeout");
                t.move(1);
            });
            Transaction suspended = t.manager.suspend();
            Transfers.startThread(() -> other.assent.lock("timeout")).get().close();
            t.manager.resume(suspended);
            assertThat(t.assertCannotCommit()).hasMessageContaining("timeout");
        }
    }

    @Test
    void endsAWaitForANamedLock() throws Exception {
        try (Transfers t = new Transfers(); NamedLock held = Transfers.startThread(() -> t.assent.lock("busy")).get()) {
            beginBriefly(t, () -> {});
            assertThatThrownBy(() -> t.assent.transaction().lock("busy")).isInstanceOf(AssentException.class);
            Stage.eventually("the timeout shows", () -> t.manager.getStatus() == STATUS_MARKED_ROLLBACK);
            t.assertCannotCommit();
            held.check();
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void blamesSilentCoordinators(boolean waitsForLock) throws Exception {
        Options.Builder options = Options.builder().transactionTimeout(Duration.ofSeconds(1))
                .sessionTimeout(Stage.PATIENCE);
        try (Transfers t = new Transfers(Driver.PGJDBC, options)) {
            t.assent.lock("opens the session").close();
            try (Stage.Pause _ = Stage.pauseCoordinator()) {
                t.manager.begin();
                assertThatThrownBy(waitsForLock
                        ? () -> t.assent.transaction().lock("free")
                        : () -> t.assent.transaction().execute(Stage.B.resource(), "SELECT 1"))
                        .isInstanceOf(AssentException.class).hasMessageNotContaining("shorten");
                Stage.eventually("the timeout shows", () -> t.manager.getStatus() == STATUS_MARKED_ROLLBACK);
                assertThat(t.assertCannotCommit()).hasMessageContaining("the coordinators do not answer")
                        .hasMessageNotContaining("shorten");
            }
        }
    }

    @Test
    void aTransactionMayOutlastTheTimeoutOfItsClient() throws Exception {
        Duration limit = Duration.ofSeconds(1);
        try (Transfers t = new Transfers(Driver.PGJDBC, Options.builder().transactionTimeout(limit))) {
            t.manager.begin();
            Stage.eventually("the default timeout is over", () -> t.manager.getStatus() == STATUS_MARKED_ROLLBACK);
            assertThat(t.assertCannotCommit()).hasMessageContaining("1000 ms");

            t.manager.setTransactionTimeout((int) Stage.PATIENCE.toSeconds());
            t.transact(() -> {
                t.move(1);
                Thread.sleep(limit.multipliedBy(2).toMillis());
            });
            t.assertMoved(1, 1);
        }
    }
}
