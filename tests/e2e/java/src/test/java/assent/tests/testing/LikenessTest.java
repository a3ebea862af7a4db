package assent.tests.testing;

import static assent.tests.Stage.A;
import static assent.tests.Stage.B;
import static assent.tests.Stage.M;
import static assent.tests.testing.Program.errorOf;
import static assent.tests.testing.Program.gains;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import assent.Assent;
import assent.AssentException;
import assent.AssentException.Code;
import assent.AssentTransaction;
import assent.Call;
import assent.LockMode;
import assent.NamedLock;
import assent.Outcome;
import assent.Stats;
import assent.Vote;
import assent.testing.TestingAssent;
import assent.tests.Bank;
import assent.tests.Driver;
import assent.tests.Stage;
import jakarta.transaction.RollbackException;
import jakarta.transaction.TransactionManager;
import java.io.StringReader;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.FutureTask;
import java.util.stream.Stream;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.postgresql.PGConnection;

/** The real client and the testing one pass the same tests. */
@Tag("mysql")
class LikenessTest {
    @Nested
    class Real extends Cases {
        @Override
        Assent open() {
            return Assent.open();
        }
    }

    @Nested
    class Testing extends Cases {
        @Override
        Assent open() {
            return new TestingAssent();
        }
    }

    @TestInstance(TestInstance.Lifecycle.PER_CLASS)
    abstract static class Cases {
        private Program program;
        private Program service;

        abstract Assent open();

        @BeforeAll
        void start() {
            program = new Program(open());
            service = new Program(open());
        }

        @BeforeEach
        void reset() {
            Stage.reset();
        }

        @AfterEach
        void hasReturnedAllConnections() {
            Stage.eventually("all connections are back",
                    () -> program.borrowedConnections() + service.borrowedConnections() == 0);
        }

        @AfterAll
        void stop() {
            program.close();
            service.close();
        }

        private AssentException failureOf(Program.Body body) {
            Throwable thrown = catchThrowable(() -> program.transact(body));
            assertThat(thrown).isInstanceOf(RollbackException.class);
            return errorOf(thrown);
        }

        private static Code codeOf(ThrowingCallable call) {
            return errorOf(catchThrowable(call)).code();
        }

        // Databases

        @ParameterizedTest
        @EnumSource
        void commits(Driver driver) throws Exception {
            String id = program.transact(t -> {
                program.credit(driver.bank(), B);
                assertThat(program.assent.outcome(t.id())).isEqualTo(Outcome.PENDING);
            });
            assertThat(gains(driver.bank(), B)).containsExactly(1, 1);
            assertThat(program.assent.outcome(id)).isEqualTo(Outcome.COMMITTED);
        }

        @ParameterizedTest
        @EnumSource
        void aSwallowedErrorRollsBack(Driver driver) {
            AssentException error = failureOf(t -> {
                program.credit(B, driver.bank());
                assertThatThrownBy(() -> program.execute(driver.bank(), "INSERT INTO accounts VALUES (1, 0)"))
                        .isInstanceOf(SQLException.class);
            });
            assertThat(error.resource()).contains(driver.bank().resource());
            assertThat(error.isRetryable()).isFalse();
            assertThat(gains(driver.bank(), B)).containsExactly(0, 0);
        }

        @Test
        void aDeferredConstraintFailsBeforeAnyCommit() {
            B.execute("CREATE TABLE IF NOT EXISTS testing_seats (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)",
                    "GRANT ALL ON testing_seats TO app");
            AssentException error = failureOf(t -> {
                program.credit(A);
                program.execute(B, "INSERT INTO testing_seats VALUES (1), (1)");
                program.credit(M);
            });
            assertThat(error.resource()).contains(B.resource());
            assertThat(error.sqlState()).contains("23505");
            assertThat(error).hasCauseInstanceOf(SQLException.class);
            assertThat(program.awaitOutcome(error.transactionId().orElseThrow()))
                    .isIn(Outcome.FORGOTTEN, Outcome.ABORTED);
            assertThat(gains(A, M)).containsExactly(0, 0);
        }

        @ParameterizedTest
        @ValueSource(strings = {"LISTEN testing", "SELECT pg_notify('testing', '')",
            "INSERT INTO testing_mails VALUES (1)", "CREATE TEMPORARY TABLE testing_scratch () ON COMMIT DROP",
            "DECLARE testing_held CURSOR WITH HOLD FOR SELECT 1"})
        void refusesWhatCannotBePrepared(String sql) throws Exception {
            createMails();
            try (Program own = new Program(open())) { // Its sessions keep what it commits.
                Program.Body work = t -> {
                    own.credit(A);
                    own.execute(A, sql);
                };
                for (Program.Body second : List.<Program.Body>of(t -> own.credit(M), AssentTransaction::id,
                        t -> t.lock("testing/prepared"), t -> t.execute(B.resource(), "SELECT 1"),
                        t -> own.execute(B, "SELECT * FROM accounts FOR UPDATE"))) {
                    Throwable thrown = catchThrowable(() -> own.transactWithoutId(t -> {
                        work.run(t);
                        second.run(t);
                    }));
                    assertThat(errorOf(thrown).sqlState()).contains("0A000");
                    assertThat(errorOf(thrown).isRetryable()).isFalse();
                }
                own.transactWithoutId(t -> {
                    work.run(t);
                    own.execute(B, "UPDATE accounts SET balance = 0 WHERE id < 0");
                    if (own.assent instanceof TestingAssent testing) {
                        assertThat(testing.remoteStatements()).isEmpty();
                    }
                });
            }
            assertThat(gains(A, M)).containsExactly(1, 0);
        }

        @Test
        void anUpdateOfNoRowAllowsANotify() throws Exception {
            try (Program own = new Program(open())) {
                for (int i = 0; i < 3; i++) { // libtx then expects a write on these connections.
                    own.transactWithoutId(t -> own.credit(A, M));
                }
                own.transactWithoutId(t -> {
                    own.credit(A);
                    own.execute(A, "NOTIFY testing");
                    own.execute(M, "UPDATE accounts SET balance = 0 WHERE id < 0");
                });
            }
            assertThat(gains(A, M)).containsExactly(4, 3);
        }

        @ParameterizedTest
        @ValueSource(strings = {"ROLLBACK", "COMMIT"})
        void anEndThatAHandlerHidesRollsBack(String end) {
            M.execute("DROP PROCEDURE IF EXISTS testing_hides", "CREATE PROCEDURE testing_hides() "
                    + "BEGIN DECLARE CONTINUE HANDLER FOR SQLEXCEPTION DO 1; " + end + "; END");
            assertThat(failureOf(t -> {
                program.credit(A, M);
                program.execute(M, "CALL testing_hides()");
            })).hasMessageContaining("a handler hid that");
            assertThat(gains(A, M)).containsExactly(0, 0);
        }

        /** A deferred trigger of this table notifies. */
        private static void createMails() {
            A.execute("DROP TABLE IF EXISTS testing_mails", "CREATE TABLE testing_mails (n int)",
                    "GRANT ALL ON testing_mails TO app",
                    "CREATE OR REPLACE FUNCTION testing_notify() RETURNS trigger LANGUAGE plpgsql "
                            + "AS 'BEGIN NOTIFY testing; RETURN NULL; END'",
                    "CREATE CONSTRAINT TRIGGER sends AFTER INSERT ON testing_mails INITIALLY DEFERRED "
                            + "FOR EACH ROW EXECUTE FUNCTION testing_notify()");
        }

        @Test
        void seesTheNotifyOfACopy() {
            createMails();
            assertThat(failureOf(t -> {
                program.execute(A, "SET CONSTRAINTS ALL IMMEDIATE");
                program.connect(A).unwrap(PGConnection.class).getCopyAPI()
                        .copyIn("COPY testing_mails FROM STDIN", new StringReader("1\n"));
            }).sqlState()).contains("0A000");
        }

        @Test
        void aSavepointUndoesANotify() throws Exception {
            program.transact(t -> {
                program.credit(A, B);
                Statement statement = program.connect(A).createStatement();
                statement.execute("SAVEPOINT s");
                statement.execute("NOTIFY testing; DO 'BEGIN RAISE WARNING ''shown''; END'");
                assertThat((Iterable<Throwable>) statement.getWarnings()).singleElement()
                        .satisfies(warning -> assertThat(warning).hasMessage("shown"));
                statement.execute("ROLLBACK TO s; RESET ALL");
            });
            assertThat(gains(A, B)).containsExactly(1, 1);
        }

        @Test
        void mariadbRefusesAnImplicitCommit() {
            failureOf(t -> {
                program.credit(M, B);
                assertThatThrownBy(() -> program.execute(M, "CREATE TABLE testing_never (n int)"))
                        .isInstanceOf(SQLException.class);
            });
            assertThat(gains(M, B)).containsExactly(0, 0);
        }

        @ParameterizedTest
        @EnumSource
        void appliesIsolationAndReadOnlyMode(Driver driver) throws Exception {
            Bank bank = driver.bank();
            program.transact(t -> {
                t.setIsolation(Connection.TRANSACTION_READ_COMMITTED);
                program.execute(bank, "SELECT * FROM accounts");
                bank.execute("INSERT INTO accounts VALUES (101, 0)");
                assertThat(countAccounts(bank)).isEqualTo(101);
            });
            program.transact(t -> {
                t.setIsolation(Connection.TRANSACTION_REPEATABLE_READ);
                program.execute(bank, "SELECT * FROM accounts");
                bank.execute("INSERT INTO accounts VALUES (102, 0)");
                assertThat(countAccounts(bank)).isEqualTo(101);
            });
            assertThatThrownBy(() -> program.transact(t -> {
                t.setReadOnly();
                program.credit(bank);
            })).isInstanceOf(SQLException.class);
            assertThat(gains(bank)).containsExactly(0);
        }

        private int countAccounts(Bank bank) throws SQLException {
            try (Connection connection = program.connect(bank);
                    var rows = connection.createStatement().executeQuery("SELECT count(*) FROM accounts")) {
                rows.next();
                return rows.getInt(1);
            }
        }

        @Test
        void refusesACommitOnTheDriversOwnConnection() {
            failureOf(t -> {
                program.credit(A, B);
                assertThatThrownBy(((Connection) program.connect(A).unwrap(PGConnection.class))::commit)
                        .isInstanceOf(SQLException.class);
            });
            assertThat(gains(A, B)).containsExactly(0, 0);
        }

        @Test
        void aLostConnectionRollsBack() {
            AssentException error = failureOf(t -> {
                program.credit(A, B);
                B.execute("SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity "
                        + "WHERE usename = 'app' AND state = 'idle in transaction'");
            });
            assertThat(error.resource()).contains(B.resource());
            assertThat(error.isRetryable()).isTrue();
            assertThat(gains(A, B)).containsExactly(0, 0);
        }

        @Test
        void theTimeoutFreesRowsAndLocks() throws Exception {
            program.transact(t -> {
                program.execute(A, "SELECT 1"); // opens the pools, which may take longer than the timeout
                program.execute(M, "SELECT 1");
            });
            TransactionManager manager = program.assent.transactionManager();
            manager.setTransactionTimeout(2);
            try {
                assertThatThrownBy(() -> program.transact(t -> {
                    t.lock("testing/timeout");
                    program.credit(A, M);
                    assertThat(gains(A, M)).containsExactly(0, 0);
                    service.assent.lock("testing/timeout").close();
                })).hasMessageContaining("timeout");
            } finally {
                manager.setTransactionTimeout(0);
            }
        }

        @Test
        void countsAndReportsOutcomes() throws Exception {
            try (Program counted = new Program(open())) {
                TransactionManager manager = counted.assent.transactionManager();
                counted.transact(t -> counted.credit(A, B));
                manager.begin();
                counted.credit(A, B);
                String rolledBack = counted.assent.transaction().id();
                manager.rollback();
                Throwable refused = catchThrowable(() -> counted.transact(t -> {
                    counted.credit(A, B);
                    catchThrowable(() -> counted.execute(B, "SELECT 1 / 0"));
                }));
                program.transact(t -> {
                    Call call = t.call("stock");
                    call.accept(counted.assent.join(call.context(), Set.of(), () -> null).text().orElseThrow());
                });

                Stats stats = counted.assent.stats();
                assertThat(List.of(stats.begun(), stats.committed(), stats.rolledBack() + stats.aborted()))
                        .containsExactly(3L, 1L, 2L);
                assertThat(stats.commitTime()).isPositive();
                assertThat(errorOf(refused).transactionId()).isEmpty();
                assertThat(counted.awaitOutcome(rolledBack)).isEqualTo(Outcome.FORGOTTEN);
                assertThat(codeOf(() -> counted.assent.outcome("nonsense"))).isEqualTo(Code.INVALID);
            }
        }

        @Test
        void onlyALoggedCommitHasAnOutcome() throws Exception {
            assertThat(idAfter(t -> program.credit(A, M))).isNotEmpty();
            assertThat(idAfter(t -> program.credit(A))).isEmpty();
            assertThat(idAfter(t -> {
                t.lock("testing/logged");
                program.credit(A);
            })).isNotEmpty();
            assertThat(program.awaitOutcome(program.transact(t -> program.credit(M)))).isEqualTo(Outcome.COMMITTED);
            assertThat(program.awaitOutcome(program.transact(t -> countAccounts(A)))).isEqualTo(Outcome.FORGOTTEN);
        }

        @Test
        void aChangeWithoutRowsIsAWrite() throws Exception {
            B.execute("CREATE TABLE IF NOT EXISTS testing_drafts (n int)", "GRANT ALL ON testing_drafts TO app");
            String id = program.transact(t -> program.execute(B, "TRUNCATE testing_drafts"));
            assertThat(program.awaitOutcome(id)).isEqualTo(Outcome.COMMITTED);
        }

        private String idAfter(Program.Body body) throws Exception {
            program.assent.transactionManager().begin();
            AssentTransaction transaction = program.assent.transaction();
            body.run(transaction);
            transaction.commit();
            return transaction.id();
        }

        @Test
        void refusesWrongNames() {
            Stream.<Program.Body>of(
                    t -> t.execute("no name", "PING"),
                    t -> t.call("x".repeat(64)),
                    t -> t.commitLast(A.resource()),
                    t -> t.lock(""),
                    t -> t.lock("ä".repeat(64)),
                    t -> t.lock("a\nb"),
                    t -> {
                        program.credit(A);
                        t.execute(A.resource(), "SELECT 1");
                    }).forEach(body -> assertThat(codeOf(() -> program.transact(body))).isEqualTo(Code.INVALID));
        }

        // Locks

        @Test
        void locksExcludeEachOther() throws Exception {
            long token;
            try (NamedLock shared = service.assent.lock("testing/a", LockMode.SHARED, Duration.ZERO)) {
                token = shared.token();
                program.transact(t -> {
                    t.lock("testing/a", LockMode.SHARED, Duration.ZERO);
                    AssentException error =
                            errorOf(catchThrowable(() -> t.lock("testing/a", LockMode.EXCLUSIVE, Duration.ZERO)));
                    assertThat(error.code()).isEqualTo(Code.LOCKED);
                    assertThat(error.isRetryable()).isTrue();
                });
            }
            try (NamedLock next = program.assent.lock("testing/a")) {
                assertThat(next.token()).isGreaterThan(token);
            }
        }

        @Test
        void aTransactionKeepsARequiredLock() throws Exception {
            NamedLock lock = program.assent.lock("testing/b");
            program.transact(t -> {
                t.requireLock(lock);
                lock.close();
                assertThat(codeOf(() -> service.assent.lock("testing/b", LockMode.SHARED, Duration.ofMillis(20))))
                        .isEqualTo(Code.LOCKED);
            });
            service.assent.lock("testing/b").close();
        }

        @Test
        void aThreadCannotWaitForItsOwnLock() {
            try (NamedLock lock = program.assent.lock("testing/c")) {
                assertThat(codeOf(() -> program.assent.lock("testing/c", LockMode.SHARED, Duration.ofSeconds(20))))
                        .isEqualTo(Code.DEADLOCK);
                assertThat(codeOf(() -> program.transact(t -> t.lock("testing/c")))).isEqualTo(Code.DEADLOCK);
                lock.check();
            }
        }

        @Test
        void aThreadsTransactionsAreIndependent() throws Exception {
            TransactionManager manager = program.assent.transactionManager();
            program.transact(outer -> {
                outer.lock("testing/h");
                manager.suspend();
                Throwable thrown = catchThrowable(() ->
                        program.transact(t -> t.lock("testing/h", LockMode.SHARED, Duration.ofMillis(20))));
                manager.resume(outer);
                assertThat(errorOf(thrown).code()).isEqualTo(Code.LOCKED);
            });
        }

        @Test
        void anInterruptEndsAWait() throws Exception {
            try (NamedLock lock = service.assent.lock("testing/d")) {
                FutureTask<Code> waiter = new FutureTask<>(() -> {
                    Thread.currentThread().interrupt();
                    Code code = codeOf(() -> program.assent.lock("testing/d"));
                    assertThat(Thread.interrupted()).isTrue();
                    return code;
                });
                new Thread(waiter).start();
                assertThat(waiter.get()).isEqualTo(Code.LOCKED);
                lock.check();
            }
        }

        @Test
        void aDeadlockOfLocksHasOneVictim() throws Exception {
            CyclicBarrier bothHoldOne = new CyclicBarrier(2);
            FutureTask<Throwable> other = new FutureTask<>(() -> lockBoth("testing/e", "testing/f", bothHoldOne));
            new Thread(other).start();
            Throwable own = lockBoth("testing/f", "testing/e", bothHoldOne);
            assertThat(Arrays.asList(own, other.get())).filteredOn(thrown -> thrown != null).singleElement()
                    .satisfies(thrown -> assertThat(errorOf(thrown).code()).isEqualTo(Code.DEADLOCK))
                    .satisfies(thrown -> assertThat(errorOf(thrown).isRetryable()).isTrue());
        }

        private Throwable lockBoth(String first, String second, CyclicBarrier bothHoldOne) {
            return catchThrowable(() -> program.transact(t -> {
                t.lock(first);
                bothHoldOne.await();
                t.lock(second);
            }));
        }

        // Calls

        private Vote serve(String context, Program.Body body) {
            return service.assent.join(context, Set.of(), () -> {
                body.run(service.assent.transaction());
                return null;
            });
        }

        private void call(Program caller, Program.Body body) {
            Call call = caller.assent.transaction().call("stock");
            call.accept(serve(call.context(), body).text().orElseThrow());
        }

        @Test
        void theCallerDecidesForNestedServices() throws Exception {
            Program.Body work = t -> {
                program.credit(A);
                call(program, joined -> {
                    assertThat(joined.id()).isEqualTo(t.id());
                    service.credit(B);
                    call(service, nested -> service.credit(M));
                });
                assertThat(List.of(B.balance(1), M.balance(1))).containsOnly(Bank.OPENING_BALANCE);
            };
            failureOf(t -> {
                work.run(t);
                t.setRollbackOnly();
            });
            assertThat(gains(A, B, M)).containsExactly(0, 0, 0);
            program.transact(work);
            assertThat(gains(A, B, M)).containsExactly(1, 1, 1);
        }

        @Test
        void aServicesRefusalReachesTheCaller() {
            AssentException error = failureOf(t -> {
                program.credit(A);
                assertThat(codeOf(() -> call(program, joined -> {
                    service.credit(B);
                    service.execute(B, "DO $$ BEGIN RAISE 'sold out' USING ERRCODE = '40001'; END $$");
                }))).isEqualTo(Code.ROLLED_BACK);
            });
            assertThat(error).hasMessageContaining("service stock").hasMessageContaining("sold out");
            assertThat(error.sqlState()).contains("40001");
            assertThat(error.isRetryable()).isTrue();
            assertThat(gains(A, B)).containsExactly(0, 0);
        }

        @Test
        void aCallNeedsItsOwnVote() {
            AssentException unaccepted = failureOf(t -> serve(t.call("stock").context(), joined -> service.credit(B)));
            assertThat(unaccepted).hasMessageContaining("no accepted vote");
            assertThat(gains(B)).containsExactly(0);

            assertThat(failureOf(t -> t.call("stock").noteLost("reset")).isRetryable()).isTrue();
            assertThat(failureOf(t -> {
                String foreign = serve(t.call("stock").context(), joined -> { }).text().orElseThrow();
                assertThat(codeOf(() -> t.call("stock").accept(foreign))).isEqualTo(Code.PROTOCOL);
                assertThat(codeOf(() -> t.call("stock").accept(null))).isEqualTo(Code.PROTOCOL);
            }).isRetryable()).isFalse();
        }

        @Test
        void aContextAdmitsOneJoinInTime() throws Exception {
            String[] late = new String[1];
            program.transact(t -> {
                Call call = t.call("stock");
                late[0] = call.context();
                call.accept(serve(call.context(), joined -> service.credit(B)).text().orElseThrow());
                assertThat(refusalOf(call.context())).isEqualTo(Code.REFUSED);
            });
            assertThat(refusalOf(late[0])).isEqualTo(Code.REFUSED);
            assertThat(refusalOf("nonsense")).isEqualTo(Code.PROTOCOL);
            assertThat(gains(B)).containsExactly(1);
        }

        private Code refusalOf(String context) {
            return errorOf(serve(context, joined -> service.credit(B)).failure().orElseThrow()).code();
        }

        @Test
        void aServiceTakesNoLock() {
            failureOf(t -> catchThrowable(() -> call(program, joined ->
                    assertThat(codeOf(() -> joined.lock("testing/g"))).isEqualTo(Code.REFUSED))));
        }

        @Test
        void limitsTheCalls() {
            failureOf(t -> {
                for (int i = 0; i < 256; i++) {
                    t.call("stock");
                }
                assertThat(codeOf(() -> t.call("stock"))).isEqualTo(Code.REFUSED);
            });
        }
    }
}
