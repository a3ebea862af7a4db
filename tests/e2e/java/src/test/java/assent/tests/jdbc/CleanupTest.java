package assent.tests.jdbc;

import static assent.tests.jdbc.Rig.ask;
import static assent.tests.jdbc.Rig.assertRefused;
import static assent.tests.jdbc.Rig.run;
import static org.assertj.core.api.Assertions.assertThat;

import assent.tests.Driver;
import assent.tests.Stage;
import java.sql.Connection;
import java.sql.SQLException;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** If Assent keeps the program from cleaning up its session, the pool's next user gets another one. */
@Tag("mysql")
class CleanupTest {
    private static String lock(Driver driver) {
        return driver.choose("SELECT pg_advisory_lock(62)", "DO GET_LOCK('cleanup', 60)");
    }

    private static String unlock(Driver driver) {
        return driver.choose("SELECT pg_advisory_unlock(62)", "DO RELEASE_LOCK('cleanup')");
    }

    private static void assertIsClean(Rig rig) throws SQLException {
        try (Connection next = rig.source.getConnection()) {
            assertThat(ask(next, rig.driver.choose(
                    "SELECT count(*) FROM pg_locks WHERE pid = pg_backend_pid() AND objid = 62",
                    "SELECT IS_USED_LOCK('cleanup') <=> CONNECTION_ID()"))).isEqualTo("0");
        }
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void afterARefusedCommit(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver)) {
            Connection connection = rig.beginTransfer();
            run(connection, lock(driver));
            assertRefused("2D000", connection::commit);
            assertRefused("25000", () -> run(connection, unlock(driver)));
            rig.assertCannotCommit();
            assertIsClean(rig);

            Connection next = rig.beginTransfer();
            run(next, lock(driver));
            assertRefused("2D000", () -> run(next, unlock(driver) + "; COMMIT"));
            rig.assertCannotCommit();
            assertIsClean(rig);
        }
    }

    @Test
    void afterATimeout() throws Exception {
        try (Rig rig = new Rig(Driver.PGJDBC)) {
            rig.source.getConnection().close(); // opens the pool, which may take longer than the timeout
            rig.manager.setTransactionTimeout(2);
            rig.manager.begin();
            run(rig.source.getConnection(), lock(rig.driver));
            Stage.eventually("the timeout frees the connection",
                    () -> rig.pool.getHikariPoolMXBean().getActiveConnections() == 0);
            rig.assertCannotCommit();
            assertIsClean(rig);
        }
    }

    @Test
    void aTimeoutKeepsASessionThatNeedsNoCleanup() throws Exception {
        try (Rig rig = new Rig(Driver.PGJDBC)) {
            String session;
            try (Connection first = rig.source.getConnection()) {
                session = rig.session(first);
            }
            rig.manager.setTransactionTimeout(1);
            rig.manager.begin();
            run(rig.source.getConnection(), Rig.DEBIT);
            Stage.eventually("the timeout frees the connection",
                    () -> rig.pool.getHikariPoolMXBean().getActiveConnections() == 0);
            rig.assertCannotCommit();
            try (Connection next = rig.source.getConnection()) {
                assertThat(rig.session(next)).isEqualTo(session);
            }
        }
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void onAConnectionFromOutside(Driver driver) throws Exception {
        try (Rig rig = new Rig(driver)) {
            try (Connection outside = rig.source.getConnection()) {
                run(outside, lock(driver));
                rig.manager.begin();
                assertRefused("25000", () -> run(outside, unlock(driver)));
                rig.assertCannotCommit();
            }
            assertIsClean(rig);
        }
    }
}
