package assent.tests.jdbc;

import static assent.tests.jdbc.Rig.ask;
import static assent.tests.jdbc.Rig.assertRefused;
import static assent.tests.jdbc.Rig.run;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.tests.Bank;
import assent.tests.Driver;
import assent.tests.Stage;
import com.p6spy.engine.spy.P6DataSource;
import com.zaxxer.hikari.HikariDataSource;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.function.UnaryOperator;
import javax.sql.DataSource;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;
import org.postgresql.PGConnection;
import org.postgresql.jdbc.AutoSave;
import org.postgresql.jdbc.PreferQueryMode;
import org.springframework.jdbc.datasource.DelegatingDataSource;

/** The settings of pools, drivers and transactions. */
@Tag("mysql")
class SettingsTest {
    private static final String READ = "SELECT balance FROM accounts WHERE id = 2";

    @ParameterizedTest
    @CsvSource({
        "PGJDBC, true, ''",
        "PGJDBC, false, ''",
        "PGJDBC, true, &preferQueryMode=simple&autosave=conservative",
        "PGJDBC, false, &preferQueryMode=extendedCacheEverything&prepareThreshold=-1&defaultRowFetchSize=1",
        "PGJDBC, true, &preferQueryMode=extendedForPrepared&autosave=always&cleanupSavepoints=true",
        "CONNECTOR_J, true, ''",
        "CONNECTOR_J, false, &useLocalSessionState=true&useLocalTransactionState=true",
        "CONNECTOR_J, false, &rewriteBatchedStatements=true&allowMultiQueries=true",
        "CONNECTOR_J, true, &useServerPrepStmts=true&cachePrepStmts=true&useCursorFetch=true&defaultFetchSize=1",
        "MARIADB, true, ''",
        "MARIADB, false, &useLocalSessionState=true&allowMultiQueries=true",
        "MARIADB, true, &useServerPrepStmts=true&useBulkStmts=true&defaultFetchSize=1"})
    void commitsRollsBackAndKeepsTheConnection(Driver driver, boolean autoCommit, String settings) throws Exception {
        try (Rig rig = new Rig(driver, settings)) {
            rig.pool.setAutoCommit(autoCommit);
            String session = rig.session(rig.beginTransfer());
            rig.manager.commit();
            rig.beginTransfer();
            rig.manager.rollback();

            rig.manager.begin();
            PreparedStatement debit = rig.source.getConnection()
                    .prepareStatement("UPDATE accounts SET balance = balance - ? WHERE id = 1");
            for (int i = 0; i < 5; i++) {
                debit.setInt(1, 1);
                debit.addBatch();
                run(rig.partner.getConnection(), Rig.CREDIT);
            }
            debit.executeBatch();
            rig.manager.commit();

            rig.manager.begin();
            assertThat(rig.source.getConnection().prepareStatement("SELECT * FROM accounts").executeQuery().next())
                    .isTrue();
            rig.manager.commit();
            rig.assertMoved(6);
            try (Connection outside = rig.source.getConnection()) {
                assertThat(rig.session(outside)).isEqualTo(session);
                assertThat(outside.getAutoCommit()).isEqualTo(autoCommit);
                run(outside, Rig.DEBIT);
                assertThat(rig.bank.balance(1)).isEqualTo(Bank.OPENING_BALANCE - (autoCommit ? 7 : 6));
            }
        }
    }

    @Test
    void pgjdbcGetsItsSettingsBack() throws Exception {
        try (Rig rig = new Rig(Driver.PGJDBC, "&autosave=always")) {
            rig.assertRecovers();
            try (Connection outside = rig.source.getConnection()) {
                assertThat(outside.unwrap(PGConnection.class).getAutosave()).isEqualTo(AutoSave.ALWAYS);
                assertThat(outside.unwrap(PGConnection.class).getPreferQueryMode()).isEqualTo(PreferQueryMode.EXTENDED);
            }
        }
    }

    /** Without autocommit, HikariCP leaves the transaction open in which it has set the schema. */
    @Test
    void aTransactionThatThePoolHasLeftOpenDoesNoHarm() throws Exception {
        try (Rig rig = new Rig(Driver.PGJDBC)) {
            rig.pool.setAutoCommit(false);
            rig.pool.setSchema("public");
            assertThat(ask(rig.beginTransfer(), "SHOW search_path")).isEqualTo("public");
            rig.manager.rollback();
            rig.assertRecovers();
        }
    }

    @ParameterizedTest
    @CsvSource({
        "CONNECTOR_J, jdbc:mysql://HOST, &autoReconnect=true, autoReconnect",
        "CONNECTOR_J, 'jdbc:mysql://HOST,HOST', '', several hosts",
        "CONNECTOR_J, jdbc:mysql:loadbalance://HOST, '', several hosts",
        "CONNECTOR_J, 'jdbc:mysql:replication://HOST,HOST', '', several hosts",
        "MARIADB, jdbc:mariadb:sequential://HOST, '', sequential",
        "MARIADB, jdbc:mariadb://HOST, &transactionReplay=true, transactionReplay"})
    void aDriverThatMayReconnectIsRefused(Driver driver, String start, String settings, String name) throws Exception {
        try (Rig rig = new Rig(driver)) {
            String[] parts = rig.bank.url().split("/", 4);
            rig.pool.setJdbcUrl(start.replace("HOST", parts[2]) + "/" + parts[3] + settings);
            assertThat(assertRefused("0A000", rig::beginTransfer).getMessage()).contains(name);
            rig.assertCannotCommit();
            assertThat(rig.pool.getHikariPoolMXBean().getActiveConnections()).isZero();
        }
    }

    /** H2 itself is not among the tests' libraries, because Spring Boot would configure it in every context. */
    @Test
    void anUnknownDriverIsRefusedByName() throws Exception {
        UnaryOperator<DataSource> hideTheDriver = pool -> new DelegatingDataSource(pool) {
            @Override
            public Connection getConnection() throws SQLException {
                Connection pooled = super.getConnection();
                return (Connection) Proxy.newProxyInstance(getClass().getClassLoader(),
                        new Class<?>[] {Connection.class}, (proxy, method, arguments) ->
                                method.getName().equals("isWrapperFor") ? false : method.invoke(pooled, arguments));
            }
        };
        try (Rig rig = new Rig(Driver.PGJDBC, "", hideTheDriver)) {
            assertThat(assertRefused("0A000", rig::beginTransfer).getMessage())
                    .contains("PostgreSQL with PostgreSQL JDBC Driver", "cannot take part");
            rig.assertCannotCommit();
            assertThat(rig.pool.getHikariPoolMXBean().getActiveConnections()).isZero();
        }
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void aWrapperAroundThePoolWorksAndEvicts(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver, "", P6DataSource::new)) {
            rig.beginTransfer().abort(Runnable::run);
            rig.assertCannotCommit();
            rig.assertRecovers();
        }
    }

    @Test
    void theWrapperUnwrapsToItsPoolAndClosesIt() throws Exception {
        try (Rig rig = new Rig(Driver.PGJDBC)) {
            assertThat(rig.source.unwrap(HikariDataSource.class)).isSameAs(rig.pool);
            assertThat(rig.source.unwrap(DataSource.class)).isSameAs(rig.source);
            assertThatThrownBy(() -> rig.assent.dataSource("again", rig.source)).hasMessageContaining("already");
            ((AutoCloseable) rig.source).close();
            assertThat(rig.pool.isClosed()).isTrue();
        }
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void theIsolationLevelLastsForOneTransaction(Driver driver) throws Exception {
        int other = driver.choose(Connection.TRANSACTION_REPEATABLE_READ, Connection.TRANSACTION_READ_COMMITTED);
        try (Rig rig = new Rig(driver)) {
            for (int round = 0; round < 2; round++) {
                rig.manager.begin();
                rig.assent.transaction().setIsolation(other);
                Connection connection = rig.source.getConnection();
                connection.setTransactionIsolation(other);
                assertRefused("25001", () -> connection.setTransactionIsolation(Connection.TRANSACTION_SERIALIZABLE));
                assertThat(seesLaterCommits(rig, connection)).isEqualTo(driver.choose(false, true));
                rig.transfer();
                rig.manager.commit();

                assertThat(seesLaterCommits(rig, rig.beginTransfer())).isEqualTo(driver.choose(true, false));
                assertThat(rig.source.getConnection().getTransactionIsolation()).isNotEqualTo(other);
                rig.manager.rollback();
            }
            rig.assertMoved(2);
        }
    }

    private static boolean seesLaterCommits(Rig rig, Connection connection) throws SQLException {
        String before = ask(connection, READ);
        rig.bank.execute("UPDATE accounts SET balance = balance + 1 WHERE id = 2");
        return !ask(connection, READ).equals(before);
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void readOnlyLastsForOneTransaction(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver)) {
            rig.manager.begin();
            rig.assent.transaction().setReadOnly();
            rig.assent.transaction().setIsolation(Connection.TRANSACTION_SERIALIZABLE);
            String session = rig.session(rig.source.getConnection());
            rig.manager.commit();

            rig.manager.begin();
            rig.assent.transaction().setReadOnly();
            Connection connection = rig.source.getConnection();
            assertThat(connection.isReadOnly()).isTrue();
            assertRefused("25001", () -> connection.setReadOnly(false));
            assertThatThrownBy(() -> run(connection, Rig.DEBIT)).isInstanceOfSatisfying(
                    SQLException.class, error -> assertThat(error.getSQLState()).isEqualTo("25006"));
            rig.assertCannotCommit();

            assertThat(rig.session(rig.beginTransfer())).isEqualTo(session);
            rig.manager.commit();
            rig.assertMoved(1);
        }
    }

    @ParameterizedTest
    @CsvSource({"PGJDBC, ''", "PGJDBC, &readOnlyMode=always", "CONNECTOR_J, ''"})
    void aReadOnlyPoolStaysSo(Driver driver, String settings) throws Exception {
        try (Rig rig = new Rig(driver, settings)) {
            rig.pool.setReadOnly(true);
            rig.manager.begin();
            assertThat(ask(rig.source.getConnection(), READ)).isEqualTo("1000");
            rig.manager.commit();
            assertThatThrownBy(rig::beginTransfer).hasMessageContaining("read-only");
            rig.assertCannotCommit();
        }
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void aWriteThroughAResultCommits(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver)) {
            rig.manager.begin();
            run(rig.partner.getConnection(), Rig.CREDIT);
            ResultSet row = rig.source.getConnection()
                    .createStatement(ResultSet.TYPE_FORWARD_ONLY, ResultSet.CONCUR_UPDATABLE)
                    .executeQuery("SELECT id, balance FROM accounts WHERE id = 1");
            row.next();
            row.updateLong(2, Bank.OPENING_BALANCE - 1);
            row.updateRow();
            rig.manager.commit();
            rig.assertMoved(1);
        }
    }

    /** The numbers are those of the other bindings. */
    @ParameterizedTest
    @EnumSource(Driver.class)
    void aTransferTakesNoNeedlessRequests(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver); Relay relay = new Relay(rig.pool)) {
            int usual = driver != Driver.PGJDBC && Stage.isMySql() ? 6 : 4;
            assertRequests(rig, relay, usual, () -> {});
            assertRequests(rig, relay, usual + driver.choose(0, 1),
                    () -> rig.assent.transaction().setIsolation(Connection.TRANSACTION_READ_COMMITTED));
        }
    }

    /** MySQL counts the temporary table of GROUP BY as a write. */
    @ParameterizedTest
    @EnumSource(names = {"CONNECTOR_J", "MARIADB"})
    void aDeclaredReaderOnlyBeginsAndEnds(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver); Relay relay = new Relay(rig.pool)) {
            relay.assertRequests(Stage.isMySql() ? 5 : 3, () -> {
                rig.manager.begin();
                rig.assent.transaction().setReadOnly();
                ask(rig.source.getConnection(), "SELECT COUNT(*) FROM accounts GROUP BY balance");
                rig.manager.commit();
            });
        }
    }

    /** The level must not wait for the session's next transaction. */
    @ParameterizedTest
    @EnumSource(names = {"CONNECTOR_J", "MARIADB"})
    void aRefusedBeginLeavesNoIsolationLevel(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver)) {
            String session;
            try (Connection outside = rig.source.getConnection()) {
                session = rig.session(outside);
                run(outside, "LOCK TABLES accounts READ");
            }
            rig.manager.begin();
            rig.assent.transaction().setIsolation(Connection.TRANSACTION_READ_COMMITTED);
            assertThatThrownBy(rig.source::getConnection).isInstanceOf(SQLException.class);
            rig.assertCannotCommit();
            assertThat(rig.session(rig.beginTransfer())).isNotEqualTo(session);
            rig.manager.rollback();
        }
    }

    private static void assertRequests(Rig rig, Relay relay, int expected, Runnable setUp) throws Exception {
        relay.assertRequests(expected, () -> {
            rig.manager.begin();
            setUp.run();
            rig.partner.getConnection().prepareStatement(Rig.CREDIT).executeUpdate();
            rig.source.getConnection().prepareStatement(Rig.DEBIT).executeUpdate();
            rig.manager.commit();
        });
    }
}
