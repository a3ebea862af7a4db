package assent.tests.jdbc;

import static assent.tests.jdbc.Rig.DUPLICATE;
import static assent.tests.jdbc.Rig.assertRefused;
import static assent.tests.jdbc.Rig.run;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;
import static org.assertj.core.api.Assertions.catchThrowableOfType;

import assent.AssentException;
import assent.tests.Bank;
import assent.tests.Driver;
import assent.tests.Stage;
import jakarta.transaction.RollbackException;
import java.sql.BatchUpdateException;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.IntFunction;
import javax.sql.DataSource;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Errors of the program's statements, and savepoints. */
@Tag("mysql")
class ErrorTest {
    @ParameterizedTest
    @EnumSource(Driver.class)
    void aSwallowedErrorRollsAllBack(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver, driver.choose("&autosave=always", ""))) {
            Connection connection = rig.beginTransfer();
            SQLException first = catchThrowableOfType(SQLException.class, () -> run(connection, DUPLICATE));
            assertThat(first.getSQLState()).startsWith("23");
            assertThatThrownBy(() -> run(connection, "SELECT nonsense")).isInstanceOf(SQLException.class);
            AssentException reason = rig.assertCannotCommit();
            assertThat(reason.getCause()).isSameAs(first);
            assertThat(reason.resource()).contains(rig.bank.resource());
            assertThat(reason.isRetryable()).isFalse();
            rig.assertRecovers();
        }
    }

    /** Spring Integration's JdbcLockRegistry sends these statements if its lock is taken. */
    @ParameterizedTest
    @EnumSource(names = {"CONNECTOR_J", "MARIADB"})
    void aSwallowedErrorIsHarmlessWhileNothingIsChanged(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver)) {
            beginAndMiss(rig);
            rig.manager.commit();

            run(beginAndMiss(rig), Rig.DEBIT);
            rig.assertCannotCommit();
            beginAndMiss(rig);
            run(rig.partner.getConnection(), Rig.CREDIT + " RETURNING id");
            rig.assertCannotCommit();
            beginAndMiss(rig);
            rig.assent.transaction().execute(Stage.B.resource(), Rig.CREDIT);
            rig.assertCannotCommit();

            PreparedStatement insert = beginAndMiss(rig).prepareStatement("INSERT INTO accounts VALUES (?, 0)");
            for (int id : new int[] {101, 2}) {
                insert.setInt(1, id);
                insert.addBatch();
            }
            assertThatThrownBy(insert::executeBatch).isInstanceOf(BatchUpdateException.class);
            rig.assertCannotCommit();
        }
    }

    private static Connection beginAndMiss(Rig rig) throws Exception {
        rig.manager.begin();
        Connection connection = rig.source.getConnection();
        run(connection, "UPDATE accounts SET balance = 0 WHERE id = 2 AND balance < 0");
        assertThatThrownBy(() -> run(connection, DUPLICATE)).isInstanceOf(SQLException.class);
        return connection;
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void aSwallowedErrorOfABatchRollsAllBack(Driver driver) throws Exception {
        String rewrites = driver.choose("&reWriteBatchedInserts=true", "&rewriteBatchedStatements=true");
        try (Rig rig = new Rig(driver, rewrites)) {
            PreparedStatement insert = rig.beginTransfer().prepareStatement("INSERT INTO accounts VALUES (?, 0)");
            for (int id : new int[] {101, 2, 102}) {
                insert.setInt(1, id);
                insert.addBatch();
            }
            assertThatThrownBy(insert::executeBatch).isInstanceOf(BatchUpdateException.class);
            AssentException reason = rig.assertCannotCommit();
            assertThat(reason.sqlState().orElse("" + reason.vendorCode())).isEqualTo(driver.choose("23505", "1062"));
        }
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void theDriversOwnErrorCountsOnlyIfAStatementIsMissing(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver)) {
            PreparedStatement unbound = rig.beginTransfer().prepareStatement("DELETE FROM accounts WHERE id = ?");
            assertThatThrownBy(unbound::executeUpdate).isInstanceOf(SQLException.class);
            rig.assertCannotCommit();

            ResultSet row = rig.beginTransfer().createStatement().executeQuery("SELECT 1");
            row.next();
            assertThatThrownBy(() -> row.getString("absent")).isInstanceOf(SQLException.class);
            rig.manager.commit();
            rig.assertMoved(1);
        }
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void aSavepointUndoesAnError(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver)) {
            Connection connection = rig.beginTransfer();
            Savepoint unnamed = connection.setSavepoint();
            run(connection, Rig.DEBIT);
            assertThatThrownBy(() -> run(connection, DUPLICATE)).isInstanceOf(SQLException.class);
            rig.source.getConnection().rollback(unnamed);
            connection.releaseSavepoint(unnamed);

            assertThat(connection.setSavepoint("named").getSavepointName()).isEqualTo("named");
            assertThatThrownBy(() -> run(connection, DUPLICATE)).isInstanceOf(SQLException.class);
            run(connection, "ROLLBACK TO SAVEPOINT NAMED");

            Savepoint odd = connection.setSavepoint("a\"`; COMMIT {fn now()} ?");
            assertThatThrownBy(() -> run(connection, DUPLICATE)).isInstanceOf(SQLException.class);
            connection.rollback(odd);
            rig.manager.commit();
            rig.assertMoved(1);

            Connection next = rig.beginTransfer();
            assertThatThrownBy(() -> next.rollback(odd)).hasMessageContaining("another transaction");
            assertThatThrownBy(rig.manager::commit).isInstanceOf(RollbackException.class);
            rig.assertMoved(1);
        }
    }

    @ParameterizedTest
    @EnumSource(names = {"CONNECTOR_J", "MARIADB"})
    void aLaterSavepointUndoesNoError(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver)) {
            Connection connection = rig.beginTransfer();
            assertThatThrownBy(() -> run(connection, DUPLICATE)).isInstanceOf(SQLException.class);
            connection.rollback(connection.setSavepoint());
            assertThat(rig.assertCannotCommit().vendorCode()).isEqualTo(1062);
        }
    }

    @ParameterizedTest
    @EnumSource(names = {"CONNECTOR_J", "MARIADB"})
    void aBlockUndoesAnErrorIfItsReturnIsCertain(Driver driver) throws Exception {
        boolean hasBlocks = !Stage.isMySql();
        try (Rig rig = new Rig(driver)) {
            for (String body : List.of("SAVEPOINT s; ROLLBACK TO s", "IF 0 THEN DO 1; ROLLBACK TO s; END IF",
                    DUPLICATE + "; ROLLBACK TO s", "DO 1; ROLLBACK TO s")) {
                Connection connection = rig.beginTransfer();
                connection.setSavepoint("s");
                assertThatThrownBy(() -> run(connection, DUPLICATE)).isInstanceOf(SQLException.class);
                catchThrowable(() -> run(connection, "BEGIN NOT ATOMIC " + body + "; END"));
                if (body.startsWith("DO") && hasBlocks) {
                    rig.manager.commit();
                } else {
                    assertThat(rig.assertCannotCommit()).hasMessageContaining("ignored an error");
                }
            }
            rig.assertMoved(hasBlocks ? 1 : 0);
        }
    }

    @Test
    void aMissingFunctionIsNoMissingSavepoint() throws Exception {
        try (Rig rig = new Rig(Driver.MARIADB)) {
            rig.pool.setJdbcUrl(rig.bank.adminUrl());
            Connection connection = rig.beginTransfer();
            connection.setSavepoint();
            rig.assent.transaction().execute("jobs", "INCR", "java-missing");
            run(connection, "PREPARE nothing FROM 'DO 1'");
            run(connection, "EXECUTE nothing");
            Savepoint savepoint = connection.setSavepoint();
            assertThat(catchThrowableOfType(SQLException.class, () -> run(connection, "DO missing()")).getErrorCode())
                    .isEqualTo(1305);
            connection.rollback(savepoint);
            rig.manager.commit();
            rig.assertMoved(1);
        }
    }

    @ParameterizedTest
    @EnumSource(names = {"CONNECTOR_J", "MARIADB"})
    void aProceduresReturnToASavepointCountsOnlyIfItRuns(Driver driver) throws Exception {
        driver.bank().execute("DROP PROCEDURE IF EXISTS jdbc_returns", "CREATE PROCEDURE jdbc_returns(must bool) "
                + "BEGIN IF must THEN ROLLBACK TO s; END IF; SELECT 7; END");
        try (Rig rig = new Rig(driver)) {
            rig.pool.setJdbcUrl(rig.bank.adminUrl());
            for (boolean returns : new boolean[] {true, false}) {
                Connection connection = rig.beginTransfer();
                connection.setSavepoint("s");
                rig.assent.transaction().execute(Stage.A.resource(), "UPDATE accounts SET balance = balance");
                PreparedStatement call = connection.prepareCall("{call jdbc_returns(?)}");
                call.setBoolean(1, returns);
                assertThat(call.executeQuery().next()).isTrue();
                if (returns) {
                    assertThat(rig.assertCannotCommit()).hasMessageContaining("cannot undo a remote call on bank_a");
                } else {
                    rig.manager.commit();
                }
            }
            rig.assertMoved(1);
        }
    }

    /** An unknown message gets the error with which PgBouncer reports a crashed server. */
    @Test
    void aFatalProtocolViolationMayBeRetried() throws Exception {
        try (Rig rig = new Rig(Driver.PGJDBC, "&socketFactory=" + Sockets.class.getName())) {
            Connection connection = rig.beginTransfer();
            Sockets.find(Integer.parseInt(Rig.ask(connection, "SELECT inet_client_port()")))
                    .getOutputStream().write(new byte[] {'?', 0, 0, 0, 4});
            assertThatThrownBy(() -> run(connection, Rig.DEBIT)).isInstanceOf(SQLException.class);
            assertThat(rig.assertCannotCommit().isRetryable()).isTrue();
        }
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void aLostConnectionStopsAllWorkAndMayBeRetried(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver)) {
            Connection connection = rig.beginTransfer();
            String session = rig.session(connection);
            rig.bank.execute(driver.choose("SELECT pg_terminate_backend(" + session + ")", "KILL " + session));
            assertThat(rig.bank.settledBalance(1)).isEqualTo(Bank.OPENING_BALANCE);
            Throwable loss = catchThrowable(() -> run(connection, Rig.DEBIT));
            assertRefused("08006", () -> run(connection, Rig.DEBIT));
            AssentException reason = rig.assertCannotCommit();
            assertThat(reason.isRetryable()).isTrue();
            assertThat(reason.getCause()).isSameAs(loss);
            rig.assertRecovers();
        }
    }

    @Test
    void anErrorAfterWhichThePoolEvictsIsNotRetried() throws Exception {
        try (Rig rig = new Rig(Driver.PGJDBC)) {
            Connection connection = rig.beginTransfer();
            assertThatThrownBy(() -> run(connection, "SELECT count(*) FROM accounts FOR UPDATE"))
                    .isInstanceOf(SQLException.class);
            AssentException reason = rig.assertCannotCommit();
            assertThat(reason.sqlState()).contains("0A000");
            assertThat(reason.isRetryable()).isFalse();

            assertThatThrownBy(rig.beginTransfer()::createNClob).isInstanceOf(SQLException.class);
            reason = rig.assertCannotCommit();
            assertThat(reason).hasMessageContaining("createNClob");
            assertThat(reason.isRetryable()).isFalse();
            rig.assertRecovers();
        }
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void theVictimOfADeadlockInOneDatabaseIsRetried(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver)) {
            assertDeadlockIsRetried(rig, rig.source);
            assertThat(rig.bank.settledBalance(1)).isEqualTo(Bank.OPENING_BALANCE + 2);
            assertThat(rig.bank.settledBalance(2)).isEqualTo(Bank.OPENING_BALANCE + 2);
        }
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void theVictimOfADeadlockAcrossDatabasesIsRetried(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver)) {
            assertDeadlockIsRetried(rig, rig.partner);
            assertThat(rig.bank.settledBalance(1)).isEqualTo(Bank.OPENING_BALANCE + 2);
            assertThat(Stage.B.settledBalance(2)).isEqualTo(Bank.OPENING_BALANCE + 2);
        }
    }

    /** Two threads credit account 1 of the rig's bank and account 2 of the other one, and swallow their errors. */
    private static void assertDeadlockIsRetried(Rig rig, DataSource other) throws Exception {
        rig.pool.setMaximumPoolSize(2);
        CyclicBarrier bothHoldARow = new CyclicBarrier(2);
        AtomicInteger runs = new AtomicInteger();
        List<DataSource> sources = List.of(rig.source, other);
        IntFunction<Callable<Void>> startingAt = first -> () -> rig.assent.retry(() -> {
            boolean isFirstRun = runs.incrementAndGet() <= 2;
            DataSource second = sources.get(1 - first);
            rig.manager.begin();
            credit(sources.get(first), first + 1);
            if (isFirstRun) {
                bothHoldARow.await();
            }
            SQLException error = catchThrowableOfType(SQLException.class, () -> credit(second, 2 - first));
            if (error != null) {
                assertThat(error.getSQLState()).startsWith("40");
                assertThatThrownBy(() -> credit(second, 3)).isInstanceOf(SQLException.class);
            }
            rig.manager.commit();
            return null;
        });
        ExecutorService executor = Executors.newFixedThreadPool(2);
        try {
            for (Future<Void> result : executor.invokeAll(List.of(startingAt.apply(0), startingAt.apply(1)))) {
                result.get();
            }
        } finally {
            executor.shutdown();
        }
        assertThat(runs).hasValueGreaterThan(2);
    }

    private static void credit(DataSource source, int account) throws SQLException {
        try (Connection connection = source.getConnection()) {
            run(connection, "UPDATE accounts SET balance = balance + 1 WHERE id = " + account);
        }
    }
}
