package assent.tests.testing;

import static assent.tests.Stage.A;
import static assent.tests.Stage.B;
import static assent.tests.Stage.M;
import static assent.tests.testing.Program.errorOf;
import static assent.tests.testing.Program.gains;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import assent.AssentException;
import assent.AssentException.Code;
import assent.Call;
import assent.LockMode;
import assent.NamedLock;
import assent.Options;
import assent.Outcome;
import assent.Stats;
import assent.Vote;
import assent.testing.TestingAssent;
import assent.testing.TestingAssent.Failure;
import assent.testing.TestingAssent.RemoteStatement;
import assent.tests.Stage;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** What only the testing client does. */
class TestingAssentTest {
    private final TestingAssent assent = new TestingAssent();
    private final Program program = new Program(assent);

    @BeforeEach
    void reset() {
        Stage.reset();
    }

    @AfterEach
    void stop() {
        try (program) {
            assertThat(program.borrowedConnections()).isZero();
        }
    }

    @ParameterizedTest
    @CsvSource({
        "ROLLED_BACK,        RollbackException,       ROLLED_BACK, ABORTED,   0, 0",
        "RETRYABLE,          RollbackException,       ROLLED_BACK, ABORTED,   0, 0",
        "IN_DOUBT_ABORTED,   SystemException,         IN_DOUBT,    ABORTED,   0, 0",
        "IN_DOUBT_COMMITTED, SystemException,         IN_DOUBT,    COMMITTED, 1, 1",
        "HEURISTIC,          HeuristicMixedException, HEURISTIC,   COMMITTED, 1, 0",
    })
    void failsTheNextCommit(Failure failure, String exception, Code code, Outcome outcome, int first, int last)
            throws Exception {
        assent.failNextCommit(failure);
        Throwable thrown = catchThrowable(() -> program.transact(t -> {
            program.credit(A, M);
            t.execute("jobs", "LPUSH", "mail", 4711);
        }));

        AssentException error = errorOf(thrown);
        assertThat(thrown.getClass().getSimpleName()).isEqualTo(exception);
        assertThat(error.code()).isEqualTo(code);
        assertThat(error.isRetryable()).isEqualTo(failure == Failure.RETRYABLE);
        assertThat(assent.outcome(error.transactionId().orElseThrow())).isEqualTo(outcome);
        assertThat(gains(A, M)).containsExactly(first, last);
        assertThat(assent.remoteStatements()).hasSize(first);
        Stats stats = assent.stats();
        assertThat(code == Code.ROLLED_BACK ? stats.aborted() : code == Code.IN_DOUBT ? stats.inDoubt()
                : stats.heuristic()).isOne();

        program.transact(t -> program.credit(A, M));
        assertThat(gains(A, M)).containsExactly(first + 1, last + 1);
    }

    @Test
    void failuresQueueUpUntilAReset() throws Exception {
        assent.failNextCommit(Failure.RETRYABLE);
        assent.failNextCommit(Failure.RETRYABLE);
        assent.retry(() -> program.transact(t -> t.execute("jobs", "INCR", "n")));
        assertThat(assent.stats().begun()).isEqualTo(3);
        assertThat(assent.remoteStatements()).hasSize(1);

        assent.failNextCommit(Failure.ROLLED_BACK);
        assent.reset();
        assertThat(assent.remoteStatements()).isEmpty();
        assertThat(assent.outcome(program.transact(t -> program.credit(A)))).isEqualTo(Outcome.COMMITTED);
    }

    @Test
    void recordsRemoteStatementsButInventsNoResult() throws Exception {
        program.transact(t -> {
            t.execute("jobs", "LPUSH", "mail", 4711);
            assertThatThrownBy(t.execute("stock", "UPDATE items SET note = $1", (Object) null)::affected)
                    .hasMessageContaining("only records");
            assertThat(assent.remoteStatements()).hasSize(2);
            assertThat(CompletableFuture.supplyAsync(assent::remoteStatements).get()).isEmpty();
        });
        assertThat(assent.remoteStatements()).containsExactly(
                new RemoteStatement("jobs", "LPUSH", List.of("mail", "4711")),
                new RemoteStatement("stock", "UPDATE items SET note = $1", Arrays.asList((String) null)));
    }

    @Test
    void aServiceRecordsItsStatementsWhenTheCallerCommits() throws Exception {
        try (TestingAssent service = new TestingAssent()) {
            program.transact(t -> {
                Call call = t.call("stock");
                Vote vote = service.join(call.context(), Set.of(), () -> service.transaction().execute("jobs", "PING"));
                call.accept(vote.text().orElseThrow());
                assertThat(service.remoteStatements()).isEmpty();
            });
            assertThat(service.remoteStatements()).hasSize(1);
            assertThat(assent.remoteStatements()).isEmpty();
        }
    }

    @Test
    void aLateServiceRollsBack() throws Exception {
        assent.transactionManager().begin();
        var caller = assent.transaction();
        Vote vote = assent.join(caller.call("stock").context(), Set.of(), () -> {
            program.credit(B);
            caller.rollback();
            return null;
        });
        assertThat(vote.failure().orElseThrow()).hasMessageContaining("the caller's transaction is over");
        assertThat(gains(B)).containsExactly(0);
    }

    @Test
    void theKeyFileNamesTheCaller() throws Exception {
        Options options = Options.builder().identity(Path.of("orders.key")).build();
        try (Program orders = new Program(new TestingAssent(options))) {
            callAsOneOf(orders, Set.of("billing", "orders"));
            assertThatThrownBy(() -> callAsOneOf(orders, Set.of("billing")))
                    .hasMessageContaining("client \"orders\" may not call this service");
            callAsOneOf(program, Set.of("billing"));
        }
    }

    private void callAsOneOf(Program caller, Set<String> callers) throws Exception {
        caller.transact(t -> {
            Call call = t.call("stock");
            call.accept(assent.join(call.context(), callers, () -> null).text().orElseThrow());
        });
    }

    @Test
    void waitersQueueUpUntilAnInterruptOrTheTimeout() throws Exception {
        try (NamedLock reader = assent.lock("testing/queue", LockMode.SHARED, Duration.ZERO)) {
            Thread writer = new Thread(() -> catchThrowable(() -> assent.lock("testing/queue")));
            writer.start();
            Stage.eventually("the writer waits", () -> writer.getState() == Thread.State.TIMED_WAITING);
            assertThatThrownBy(() -> assent.lock("testing/queue", LockMode.SHARED, Duration.ZERO))
                    .hasMessageContaining("somebody else holds it");
            writer.interrupt();
            writer.join();

            Options hasty = Options.builder().transactionTimeout(Duration.ofMillis(100)).build();
            try (Program waiter = new Program(new TestingAssent(hasty))) {
                assertThatThrownBy(() -> waiter.transact(t -> t.lock("testing/queue")))
                        .hasMessageContaining("timeout of 100 ms");
            }
            try (NamedLock second = assent.lock("testing/queue", LockMode.SHARED, Duration.ZERO)) {
                assertThat(second.token()).isGreaterThan(reader.token());
            }
        }
    }

    @Test
    void needsNoRightOnPgTransform() throws Exception {
        A.execute("REVOKE SELECT ON pg_transform FROM PUBLIC");
        try {
            program.transact(t -> program.credit(A, M));
        } finally {
            A.execute("GRANT SELECT ON pg_transform TO PUBLIC");
        }
        assertThat(gains(A, M)).containsExactly(1, 1);
    }

    /** Creates a write skew, which PostgreSQL refuses only in the COMMIT. It changes no rows in this transaction. */
    private void spoilTheCommit() throws SQLException {
        try (Connection other = A.admin(); Statement statement = other.createStatement()) {
            statement.execute("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT * FROM accounts WHERE id = 2");
            program.execute(A, "SAVEPOINT s; UPDATE accounts SET balance = 0 WHERE id = 2; ROLLBACK TO s");
            program.execute(A, "SELECT * FROM accounts WHERE id = 3");
            statement.execute("UPDATE accounts SET balance = balance WHERE id = 3; COMMIT");
        }
    }

    @Test
    void reportsTheFailedCommitOfABranchThatHasChangedNoRows() {
        Throwable thrown = catchThrowable(() -> program.transact(t -> {
            t.setIsolation(Connection.TRANSACTION_SERIALIZABLE);
            spoilTheCommit();
            program.credit(M);
        }));
        assertThat(errorOf(thrown).code()).isEqualTo(Code.HEURISTIC);
    }

    @ParameterizedTest
    @CsvSource({"true, ROLLED_BACK, 0", "false, HEURISTIC, 1"})
    void onlyAFailureOfTheFirstCommitUndoesEverything(boolean failsFirst, Code code, int gain) {
        Throwable thrown = catchThrowable(() -> program.transact(t -> {
            t.setIsolation(Connection.TRANSACTION_SERIALIZABLE);
            program.credit(A, M);
            spoilTheCommit();
            t.commitLast(failsFirst ? M.resource() : A.resource());
        }));
        assertThat(errorOf(thrown).code()).isEqualTo(code);
        assertThat(errorOf(thrown).resource()).contains(A.resource());
        assertThat(gains(A, M)).containsExactly(0, gain);
    }
}
