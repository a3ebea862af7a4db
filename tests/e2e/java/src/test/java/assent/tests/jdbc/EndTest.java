package assent.tests.jdbc;

import static assent.tests.jdbc.Rig.assertRefused;
import static assent.tests.jdbc.Rig.run;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import assent.AssentException;
import assent.tests.Bank;
import assent.tests.Driver;
import assent.tests.Stage;
import jakarta.transaction.HeuristicMixedException;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.List;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** The program cannot commit a branch alone. */
@Tag("mysql")
class EndTest {
    private interface Attempt {
        void on(Connection connection) throws SQLException;
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void everyTryToEndTheBranchRollsAllBack(Driver driver) throws Exception {
        List<Attempt> attempts = List.of(
                Connection::commit,
                Connection::rollback,
                c -> c.setAutoCommit(true),
                c -> c.unwrap(Connection.class).commit(),
                c -> c.createStatement().executeQuery("SELECT 1").getStatement().getConnection().commit(),
                c -> c.getMetaData().getConnection().commit(),
                c -> run(c, "SELECT 1; COMMIT"),
                c -> run(c, "{oj COMMIT}"),
                c -> run(c, driver.choose("COM{oj MIT}", "/*! COMMIT */")),
                c -> c.createStatement().executeLargeUpdate("ROLLBACK"),
                c -> c.createStatement().addBatch("COMMIT"),
                c -> c.prepareStatement("COMMIT"),
                c -> c.prepareCall("COMMIT"));
        try (Rig rig = new Rig(driver)) {
            for (Attempt attempt : attempts) {
                Connection connection = rig.beginTransfer();
                assertRefused("2D000", () -> attempt.on(connection));
                assertRefused("25000", () -> run(connection, Rig.DEBIT));
                assertThat(rig.assertCannotCommit()).hasMessageContaining("tried to end the transaction");
            }
            rig.assertRecovers();
        }
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void abortRollsAllBack(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver)) {
            Connection connection = rig.beginTransfer();
            connection.abort(Runnable::run);
            assertThat(connection.isClosed()).isTrue();
            assertThat(rig.assertCannotCommit()).hasMessageContaining("abort()");
            rig.assertRecovers();
        }
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void aProcedureCannotCommit(Driver driver) throws Exception {
        driver.bank().execute("DROP PROCEDURE IF EXISTS jdbc_commits", driver.choose(
                "CREATE PROCEDURE jdbc_commits() LANGUAGE plpgsql AS 'BEGIN COMMIT; END'",
                "CREATE PROCEDURE jdbc_commits() COMMIT"));
        try (Rig rig = new Rig(driver)) {
            rig.pool.setJdbcUrl(rig.bank.adminUrl());
            Connection connection = rig.beginTransfer();
            assertRefusedByServer(() -> run(connection, "CALL jdbc_commits()"));
            rig.assertCannotCommit();
        }
    }

    private static void assertRefusedByServer(ThrowingCallable call) {
        assertThatThrownBy(call).isInstanceOfSatisfying(
                SQLException.class, error -> assertThat(error.getSQLState()).isEqualTo("2D000"));
    }

    @ParameterizedTest
    @EnumSource(names = {"CONNECTOR_J", "MARIADB"})
    void aRollbackThatAHandlerHidesForbidsTheCommit(Driver driver) throws Exception {
        driver.bank().execute("DROP PROCEDURE IF EXISTS jdbc_hides",
                "CREATE PROCEDURE jdbc_hides() BEGIN DECLARE CONTINUE HANDLER FOR SQLEXCEPTION DO 1; ROLLBACK; END");
        try (Rig rig = new Rig(driver)) {
            rig.pool.setJdbcUrl(rig.bank.adminUrl());
            rig.beginTransfer().prepareCall("{call jdbc_hides()}").execute();
            rig.assertCannotCommit();
        }
    }

    @ParameterizedTest
    @EnumSource(names = {"CONNECTOR_J", "MARIADB"})
    void anImplicitCommitIsRefused(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver)) {
            rig.pool.setJdbcUrl(rig.bank.adminUrl());
            Connection connection = rig.beginTransfer();
            assertThatThrownBy(() -> run(connection, "CREATE TABLE jdbc_never (a int)")).hasMessageContaining("XAER");
            assertThat(rig.assertCannotCommit().vendorCode()).isEqualTo(1399);
        }
    }

    @Test
    void backslashesAreReadAsTheServerReadsThem() throws Exception {
        try (Rig rig = new Rig(Driver.PGJDBC)) {
            Connection connection = rig.beginTransfer();
            run(connection, "SET LOCAL standard_conforming_strings = off");
            assertThat(Rig.ask(connection, "SELECT '\\'; COMMIT'")).isEqualTo("'; COMMIT");
            assertRefused("2D000", () -> run(connection, "SELECT '\\''; COMMIT"));
            rig.assertCannotCommit();
        }
    }

    /** The text changes its meaning after it was prepared. */
    @Test
    void anEndThatNoTextShowsIsAHazard() throws Exception {
        try (Rig rig = new Rig(Driver.PGJDBC, "&preferQueryMode=simple")) {
            Connection connection = rig.beginTransfer();
            PreparedStatement hidden = connection.prepareStatement("SELECT '\\''; COMMIT --'");
            run(connection, "SET standard_conforming_strings = off");
            assertThat(assertRefused("2D000", hidden::execute).getMessage()).contains("has ended");
            assertRefused("25000", () -> run(connection, Rig.DEBIT));
            Throwable error = catchThrowable(rig.manager::commit);
            assertThat(error).isInstanceOf(HeuristicMixedException.class);
            assertThat(((AssentException) error.getCause()).mayBeCommitted()).isTrue();
            assertThat(rig.bank.settledBalance(1)).isEqualTo(Bank.OPENING_BALANCE - 1);
            assertThat(Stage.B.settledBalance(1)).isEqualTo(Bank.OPENING_BALANCE);
        }
    }

    @Test
    void aHiddenEndWithoutAnAnswerIsAHazard() throws Exception {
        try (Rig rig = new Rig(Driver.PGJDBC, "&preferQueryMode=simple")) {
            Connection connection = rig.beginTransfer();
            PreparedStatement hidden = connection.prepareStatement(
                    "SELECT '\\''; COMMIT; SELECT pg_terminate_backend(pg_backend_pid()) --'");
            run(connection, "SET standard_conforming_strings = off");
            assertThatThrownBy(hidden::execute).isInstanceOf(SQLException.class);
            Throwable error = catchThrowable(rig.manager::commit);
            assertThat(rig.bank.settledBalance(1)).isEqualTo(Bank.OPENING_BALANCE - 1);
            assertThat(error).isInstanceOf(HeuristicMixedException.class);
            assertThat(((AssentException) error.getCause()).isRetryable()).isFalse();
        }
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void closingAHandleKeepsTheBranch(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver)) {
            Connection first = rig.beginTransfer();
            Statement statement = first.createStatement();
            first.setAutoCommit(false);
            assertThat(first.getAutoCommit()).isFalse();
            first.close();
            assertThat(statement.isClosed()).isTrue();
            assertRefused("08003", first::createStatement);
            assertThat(rig.bank.balance(1)).isEqualTo(Bank.OPENING_BALANCE);
            rig.transfer();
            rig.manager.commit();
            rig.assertMoved(2);
        }
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void aConnectionFromOutsideCannotWorkInATransaction(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver);
                Connection outside = rig.source.getConnection();
                PreparedStatement debit = outside.prepareStatement(Rig.DEBIT);
                Statement query = outside.createStatement(ResultSet.TYPE_FORWARD_ONLY, ResultSet.CONCUR_UPDATABLE)) {
            assertThat(outside.getAutoCommit()).isTrue();
            ResultSet row = query.executeQuery("SELECT id, balance FROM accounts WHERE id = 1");
            assertThat(row.getStatement()).isSameAs(query);
            rig.manager.begin();
            assertThat(row.next()).isTrue();
            row.updateLong(2, 0);
            assertRefused("25000", row::updateRow);
            assertRefused("25000", () -> outside.unwrap(Connection.class));
            assertRefused("25000", debit::executeUpdate);
            assertRefused("25000", () -> run(debit.getConnection(), Rig.DEBIT));
            assertThat(rig.assertCannotCommit()).hasMessageContaining("borrowed outside");

            debit.executeUpdate();
            assertThat(rig.bank.balance(1)).isEqualTo(Bank.OPENING_BALANCE - 1);
        }
    }

    @Test
    void otherCredentialsAreRefused() throws Exception {
        try (Rig rig = new Rig(Driver.PGJDBC)) {
            rig.beginTransfer();
            assertRefused("0A000", () -> rig.source.getConnection("app", ""));
            assertThat(rig.assertCannotCommit()).hasMessageContaining("getConnection(user, password)");
        }
    }
}
