package assent.tests.jdbc;

import static assent.tests.jdbc.Rig.ask;
import static assent.tests.jdbc.Rig.assertRefused;
import static assent.tests.jdbc.Rig.run;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.spring.AssentTransactionManager;
import assent.tests.Driver;
import assent.tests.Stage;
import jakarta.transaction.HeuristicMixedException;
import jakarta.transaction.RollbackException;
import java.io.ByteArrayInputStream;
import java.io.StringWriter;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.UnaryOperator;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.postgresql.PGConnection;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.transaction.support.TransactionTemplate;

/** No statement runs before its branch has begun. */
class BeginTest {
    private static final String READ = "SELECT balance FROM accounts WHERE id = 1";
    private static final String MODES =
            "SELECT current_setting('transaction_isolation') || ', ' || current_setting('transaction_read_only')";

    private interface Use {
        void on(Connection connection) throws Exception;
    }

    private static final Use STORE_BLOB =
            c -> c.prepareStatement("SELECT ?").setBlob(1, new ByteArrayInputStream(new byte[1]));

    /** Each reaches the server in its own way. */
    private static final List<Use> FIRST_USES = List.of(
            c -> ask(c, READ),
            c -> c.prepareStatement(READ).executeQuery(),
            c -> c.prepareStatement(READ).getMetaData(),
            c -> run(c, "SET LOCAL lock_timeout = 0"),
            Connection::setSavepoint,
            c -> c.setSchema("public"),
            c -> c.getMetaData().getSchemas(),
            c -> c.unwrap(PGConnection.class).getCopyAPI().copyOut("COPY (SELECT 1) TO STDOUT", new StringWriter()));

    /** The driver alone takes two requests for each of these. */
    @Test
    void oneDatabaseTakesNoNeedlessRequests() throws Exception {
        try (Rig rig = new Rig(Driver.PGJDBC);
                Relay relay = new Relay(rig.pool);
                Relay unused = new Relay(rig.partnerPool)) {
            TransactionTemplate spring = new TransactionTemplate(new AssentTransactionManager(rig.assent));
            JdbcTemplate jdbc = new JdbcTemplate(rig.source);
            Runnable enlistOther = () -> new JdbcTemplate(rig.partner).execute((Connection c) -> null);
            Relay.Work write = () -> spring.executeWithoutResult(status -> {
                enlistOther.run();
                jdbc.update(Rig.DEBIT);
            });
            Relay.Work read = () -> spring.executeWithoutResult(status -> {
                enlistOther.run();
                jdbc.queryForList(READ);
            });
            relay.assertRequests(4, write);
            unused.assertRequests(0, write);
            relay.assertRequests(3, read);
            unused.assertRequests(0, read);

            spring.setReadOnly(true);
            relay.assertRequests(3, read);
            assertThat(relay.lastRequest).isEqualTo("Q\0\0\0\13COMMIT\0");
            spring.setIsolationLevel(Connection.TRANSACTION_SERIALIZABLE);
            relay.assertRequests(3, read);
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"", "&readOnlyMode=ignore", "&readOnlyMode=always&preferQueryMode=extendedForPrepared"})
    void theModesHoldAfterEveryFirstUseAndEndWithTheTransaction(String settings) throws Exception {
        try (Rig rig = new Rig(Driver.PGJDBC, settings)) {
            for (Use use : FIRST_USES) {
                assertThat(findModes(rig, use, false, true)).isEqualTo("read committed, on");
                assertThat(findModes(rig, use, true, true)).isEqualTo("serializable, on");
                assertThat(findModes(rig, use, true, false)).isEqualTo("serializable, off");
                assertThat(findModes(rig, use, false, false)).isEqualTo("read committed, off");
            }
            assertThat(findModes(rig, STORE_BLOB, true, false)).isEqualTo("serializable, off");
        }
    }

    private static String findModes(Rig rig, Use use, boolean isSerializable, boolean isReadOnly) throws Exception {
        rig.manager.begin();
        if (isSerializable) {
            rig.assent.transaction().setIsolation(Connection.TRANSACTION_SERIALIZABLE);
        }
        if (isReadOnly) {
            rig.assent.transaction().setReadOnly();
        }
        Connection connection = rig.source.getConnection();
        use.on(connection);
        String modes = ask(connection, MODES);
        rig.manager.commit();
        return modes;
    }

    /** Only the first large object of a session follows a query. */
    @Test
    void aLargeObjectDoesNotLiftReadOnly() throws Exception {
        try (Rig rig = new Rig(Driver.PGJDBC)) {
            findModes(rig, STORE_BLOB, false, false);
            assertThat(findModes(rig, STORE_BLOB, false, true)).isEqualTo("read committed, on");
        }
    }

    @Test
    void theDriversOwnWorkIsRolledBack() throws Exception {
        try (Rig rig = new Rig(Driver.PGJDBC)) {
            String count = "SELECT count(*) FROM pg_largeobject_metadata";
            long before = rig.bank.ask(count);
            for (Use use : List.of(STORE_BLOB, STORE_BLOB, c -> c.setSchema("other"))) {
                rig.manager.begin();
                use.on(rig.source.getConnection());
                rig.source.getConnection().setSavepoint();
                rig.manager.rollback();
            }
            assertThat(rig.bank.ask(count)).isEqualTo(before);
            rig.assertRecovers();
        }
    }

    @Test
    void anErrorInTheFirstUseOnlyForbidsTheCommit() throws Exception {
        List<Use> failures = List.of(
                c -> c.prepareStatement("SELECT ?").executeQuery(),
                c -> c.prepareStatement("SELECT nothing").getMetaData(),
                c -> run(c, "SELECT nothing"));
        try (Rig rig = new Rig(Driver.PGJDBC)) {
            for (Use failure : failures) {
                rig.manager.begin();
                run(rig.partner.getConnection(), Rig.CREDIT);
                assertThatThrownBy(() -> failure.on(rig.source.getConnection()))
                        .isInstanceOf(SQLException.class).hasNoCause();
                rig.assertCannotCommit();
            }
            rig.assertRecovers();
        }
    }

    /** The marker that precedes the savepoint fails too. */
    @Test
    void aSavepointAfterAnErrorIsNoHazard() throws Exception {
        try (Rig rig = new Rig(Driver.PGJDBC)) {
            Connection connection = rig.beginTransfer();
            assertThatThrownBy(() -> run(connection, Rig.DUPLICATE)).isInstanceOf(SQLException.class);
            assertThatThrownBy(connection::setSavepoint).isInstanceOfSatisfying(
                    SQLException.class, error -> assertThat(error.getSQLState()).isEqualTo("25P02"));
            assertThat(rig.assertCannotCommit().sqlState()).contains("23505");
            rig.assertRecovers();
        }
    }

    /** A cancel leaves the session idle or in a failed transaction, depending on its moment. */
    @ParameterizedTest
    @ValueSource(strings = {"BOGUS", "BEGIN; SELECT 1 / 0"})
    void aRefusedBeginCommitsNothing(String failing) throws Exception {
        String message = "Q\0\0\0" + (char) (failing.length() + 5) + failing;
        try (Rig rig = new Rig(Driver.PGJDBC); Relay relay = new Relay(rig.pool)) {
            for (Use use : FIRST_USES) {
                rig.manager.begin();
                Connection connection = rig.source.getConnection();
                relay.edit = request -> request.replace("Q\0\0\0\12BEGIN", message);
                assertThatThrownBy(() -> use.on(connection)).isInstanceOf(SQLException.class);
                assertThatThrownBy(rig::transfer).isInstanceOf(SQLException.class);
                relay.edit = request -> request;
                if (!failing.startsWith("BEGIN")) {
                    connection.rollback(connection.setSavepoint());
                    rig.transfer();
                }
                assertThat(rig.assertCannotCommit().mayBeCommitted()).isFalse();
            }
            rig.assertRecovers();
        }
    }

    /** A known session skips the questions of its first branch, so another request discovers the loss. */
    @ParameterizedTest
    @CsvSource({"PGJDBC, DEFAULT", "PGJDBC, SERIALIZABLE", "CONNECTOR_J, DEFAULT", "CONNECTOR_J, SERIALIZABLE",
        "MARIADB, DEFAULT", "MARIADB, SERIALIZABLE"})
    void aDeadConnectionIsRetriedAfterEveryFirstUse(Driver driver, String level) throws Exception {
        AtomicInteger toKill = new AtomicInteger();
        UnaryOperator<DataSource> killer = pool -> new DelegatingDataSource(pool) {
            @Override
            public Connection getConnection() throws SQLException {
                Connection pooled = super.getConnection();
                if (toKill.getAndDecrement() > 0) {
                    kill(driver, pooled);
                }
                return pooled;
            }
        };
        List<Use> uses = driver.choose(FIRST_USES, List.of(Connection::setSavepoint, c -> run(c, "SET @a = 1")));
        try (Rig rig = new Rig(driver, "", killer)) {
            TransactionTemplate spring = new TransactionTemplate(new AssentTransactionManager(rig.assent));
            spring.setIsolationLevelName("ISOLATION_" + level);
            rig.assertRecovers();
            for (Use use : uses) {
                toKill.set(2); // a known session, then a new one
                rig.assent.retry(3, () -> spring.execute(status -> {
                    try {
                        use.on(rig.source.getConnection());
                        return rig.transfer();
                    } catch (Exception e) {
                        throw new IllegalStateException(e);
                    }
                }));
            }
            rig.assertMoved(1 + uses.size());
        }
    }

    private static void kill(Driver driver, Connection pooled) throws SQLException {
        String id = ask(pooled, driver.choose("SELECT pg_backend_pid()", "SELECT CONNECTION_ID()"));
        driver.bank().execute(driver.choose("SELECT pg_terminate_backend(" + id + ")", "KILL " + id));
        Stage.eventually("the session is over", () -> driver.bank().ask("SELECT count(*) FROM "
                + driver.choose("pg_stat_activity WHERE pid = ", "information_schema.processlist WHERE id = ") + id)
                == 0);
    }

    @Test
    void theFirstStatementMaySetTheIsolationLevel() throws Exception {
        try (Rig rig = new Rig(Driver.PGJDBC)) {
            assertThat(findModes(rig, c -> run(c, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"), false, false))
                    .isEqualTo("serializable, off");
        }
    }

    @Test
    void aCommitPastTheHandleIsAHazard() throws Exception {
        try (Rig rig = new Rig(Driver.PGJDBC)) {
            Connection raw;
            try (Connection pooled = rig.pool.getConnection()) {
                raw = (Connection) pooled.unwrap(PGConnection.class);
            }
            for (boolean goesOn : new boolean[] {false, true}) {
                Connection connection = rig.beginTransfer();
                raw.commit();
                if (goesOn) {
                    assertRefused("2D000", () -> run(connection, Rig.DEBIT));
                }
                assertThatThrownBy(rig.manager::commit).isInstanceOf(HeuristicMixedException.class);
            }
        }
    }

    /** The check of a reader fails first, which is libtx's own business. */
    @Test
    void aQueryThatWritesFailsWithItsOwnError() throws Exception {
        try (Rig rig = new Rig(Driver.PGJDBC)) {
            rig.bank.execute("CREATE TABLE jdbc_late (id int UNIQUE INITIALLY DEFERRED)",
                    "GRANT ALL ON jdbc_late TO app");
            try {
                for (int i = 0; i < 3; i++) {
                    findModes(rig, c -> { }, false, false);
                }
                rig.manager.begin();
                ask(rig.source.getConnection(), "WITH w AS (INSERT INTO jdbc_late VALUES (1), (1)) SELECT 1");
                assertThatThrownBy(rig.manager::commit).isInstanceOf(RollbackException.class).rootCause()
                        .isInstanceOfSatisfying(
                                SQLException.class, error -> assertThat(error.getSQLState()).isEqualTo("23505"));
            } finally {
                rig.bank.execute("DROP TABLE jdbc_late");
            }
        }
    }
}
