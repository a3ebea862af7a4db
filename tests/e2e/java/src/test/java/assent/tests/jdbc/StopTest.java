package assent.tests.jdbc;

import static assent.tests.jdbc.Rig.assertRefused;
import static assent.tests.jdbc.Rig.run;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.tests.Driver;
import assent.tests.Stage;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;

/** The end stops a running statement, so that the server frees the rows. */
@Tag("mysql")
class StopTest {
    private static final int TIMEOUT_SECONDS = 2;

    /** The first transfer opens the connections. A slow machine may still reach the timeout before the work. */
    private static void assertTimesOut(Rig rig, Work work) throws Exception {
        rig.beginTransfer();
        rig.manager.rollback();
        rig.manager.setTransactionTimeout(TIMEOUT_SECONDS);
        assertThatThrownBy(() -> work.on(rig.beginTransfer()))
                .isInstanceOf(SQLException.class)
                .hasMessageContaining("timeout");
        rig.assertMoved(0);
        assertThat(rig.assertCannotCommit()).hasMessageContaining("timeout");
    }

    private interface Work {
        void on(Connection connection) throws Exception;
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void theTimeoutFreesTheRowsOfAThreadThatWaitsElsewhere(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver)) {
            assertTimesOut(rig, connection -> {
                Statement open = connection.createStatement();
                rig.assertMoved(0);
                open.execute(Rig.DEBIT);
            });
            rig.assertRecovers();
        }
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void theTimeoutStopsAWaitForALock(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver); Connection holder = rig.bank.admin()) {
            rig.pool.setConnectionInitSql(driver.choose(null, "SET innodb_lock_wait_timeout = 3600"));
            holder.setAutoCommit(false);
            run(holder, "UPDATE accounts SET balance = 0 WHERE id = 2");
            assertTimesOut(rig, connection -> run(connection, "UPDATE accounts SET balance = 0 WHERE id = 2"));
            rig.assertRecovers();
        }
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void theTimeoutGivesUpASilentServer(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver); Relay relay = new Relay(rig.pool)) {
            assertTimesOut(rig, connection -> {
                relay.isSilent = true;
                run(connection, "SELECT 1");
            });
        }
    }

    @Test
    void theTimeoutEndsTheCommitsSearchForAHiddenReturn() throws Exception {
        try (Rig rig = new Rig(Driver.MARIADB); Relay relay = new Relay(rig.pool)) {
            // Open all connections first, because that may take longer than the timeout.
            run(rig.beginTransfer(), "PREPARE harmless FROM 'DO 1'");
            rig.assent.transaction().execute("jobs", "INCR", "java-silent");
            rig.manager.rollback();
            rig.manager.setTransactionTimeout(2 * TIMEOUT_SECONDS);
            Connection connection = rig.beginTransfer();
            connection.setSavepoint();
            rig.assent.transaction().execute("jobs", "INCR", "java-silent");
            run(connection, "EXECUTE harmless");
            relay.isSilent = true;
            assertThat(rig.assertCannotCommit()).hasMessageContaining("returned to a savepoint");
        }
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void aCommitStopsAnotherThreadsStatementAndRollsBack(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver)) {
            Connection connection = rig.beginTransfer();
            FutureTask<Boolean> sleeper = startSleeping(rig, connection.createStatement());
            assertThat(rig.assertCannotCommit()).hasMessageContaining("another thread");
            assertThatThrownBy(sleeper::get).hasCauseInstanceOf(SQLException.class);
            assertRefused("25000", connection::createStatement);
            rig.assertRecovers();
        }
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void anotherThreadCanCancelAStatement(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver)) {
            Statement statement = rig.beginTransfer().createStatement();
            FutureTask<Boolean> sleeper = startSleeping(rig, statement);
            statement.cancel();
            assertThatThrownBy(sleeper::get).hasCauseInstanceOf(SQLException.class);
            rig.assertCannotCommit();
            rig.assertRecovers();
        }
    }

    @Test
    void theEndStopsAnUnansweredBegin() throws Exception {
        CompletableFuture<Void> isHeld = new CompletableFuture<>();
        CompletableFuture<Void> mayPass = new CompletableFuture<>();
        try (Rig rig = new Rig(Driver.PGJDBC); Relay relay = new Relay(rig.pool)) {
            rig.manager.begin();
            Connection connection = rig.source.getConnection();
            relay.edit = request -> {
                if (request.contains("BEGIN") && isHeld.complete(null)) {
                    mayPass.join();
                }
                return request;
            };
            FutureTask<Boolean> debit = new FutureTask<>(() -> connection.createStatement().execute(Rig.DEBIT));
            new Thread(debit).start();
            isHeld.join();
            rig.assertCannotCommit();
            assertThatThrownBy(debit::get).hasCauseInstanceOf(SQLException.class);
            mayPass.complete(null);
            rig.assertRecovers();
        } finally {
            mayPass.complete(null);
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"", "&preferQueryMode=simple"})
    void theEndStopsAFirstStatement(String settings) throws Exception {
        try (Rig rig = new Rig(Driver.PGJDBC, settings)) {
            rig.manager.begin();
            FutureTask<Boolean> sleeper = startSleeping(rig, rig.source.getConnection().createStatement());
            rig.assertCannotCommit();
            assertThatThrownBy(sleeper::get).hasCauseInstanceOf(SQLException.class);
            Stage.eventually("the statement has stopped", () -> countSleepers(rig) == 0);
        }
    }

    private static FutureTask<Boolean> startSleeping(Rig rig, Statement statement) {
        String sql = rig.driver.choose("SELECT pg_sleep(3600)", "SELECT 1 FROM accounts WHERE SLEEP(3600)");
        FutureTask<Boolean> sleeper = new FutureTask<>(() -> statement.execute(sql));
        new Thread(sleeper).start();
        Stage.eventually("the statement sleeps", () -> countSleepers(rig) > 0);
        return sleeper;
    }

    private static long countSleepers(Rig rig) {
        return rig.bank.ask(rig.driver.choose(
                "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'",
                "SELECT count(*) FROM information_schema.processlist WHERE state = 'User sleep'"));
    }
}
