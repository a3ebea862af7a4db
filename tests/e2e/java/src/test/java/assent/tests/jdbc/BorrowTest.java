package assent.tests.jdbc;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.tests.Driver;
import assent.tests.Stage;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** A pool cannot supply a usable connection. */
class BorrowTest {
    @Tag("mysql")
    @ParameterizedTest
    @CsvSource({"CONNECTOR_J, false", "CONNECTOR_J, true", "MARIADB, false", "MARIADB, true", "PGJDBC, false"})
    void aTestQuerysTransactionIsBlamedOnThePool(Driver driver, boolean isIsolated) throws Exception {
        try (Rig rig = new Rig(driver)) {
            rig.pool.setAutoCommit(false);
            rig.pool.setConnectionTestQuery("SELECT count(*) FROM accounts");
            rig.pool.setIsolateInternalQueries(isIsolated);
            if (isIsolated || driver == Driver.PGJDBC) { // PostgreSQL's branch takes the open transaction over.
                rig.assertRecovers();
            } else {
                assertThatThrownBy(rig::beginTransfer).hasMessageContaining("isolateInternalQueries=true");
                assertThat(rig.assertCannotCommit()).hasMessageContaining("pool").hasMessageNotContaining("COMMIT");
            }
        }
    }

    /** PgBouncer's server is a socket file that does not exist. */
    @ParameterizedTest
    @CsvSource({"wrong, false, false", "right, false, true", "right, true, true"})
    void pgBouncersLostServerIsRetriedButNoWrongPassword(String password, boolean isDisabled, boolean isRetryable,
            @TempDir Path folder) throws Exception {
        int port = findFreePort();
        Path log = folder.resolve("log");
        Path users = Files.writeString(folder.resolve("users"), "\"app\" \"right\"\n");
        Path settings = Files.writeString(folder.resolve("ini"), String.join("\n",
                "[databases]", "bank = host=" + folder, "[pgbouncer]", "listen_addr = 127.0.0.1", "admin_users = app",
                "listen_port = " + port, "unix_socket_dir =", "auth_type = md5", "auth_file = " + users,
                "ignore_startup_parameters = extra_float_digits", "client_login_timeout = " + (isRetryable ? 3 : 0),
                System.getProperty("user.name").equals("root") ? "user = nobody" : "", ""));
        Process pooler = new ProcessBuilder("/usr/sbin/pgbouncer", settings.toString())
                .redirectErrorStream(true).redirectOutput(log.toFile()).start();
        try (Rig rig = new Rig(Driver.PGJDBC)) {
            Stage.eventually("it starts", () -> !pooler.isAlive() || Files.readString(log).contains("process up"));
            assertThat(log).content().contains("process up");
            if (isDisabled) {
                String console = "postgresql://app:right@127.0.0.1:" + port + "/pgbouncer";
                assertThat(new ProcessBuilder("psql", "-Xqc", "DISABLE bank", console).start().waitFor()).isZero();
            }
            rig.pool.setJdbcUrl("jdbc:postgresql://127.0.0.1:" + port + "/bank?user=app&password=" + password);
            // Try twice, because PgBouncer changes its message once it knows that the server is down.
            for (int attempt = 0; attempt < 2; attempt++) {
                assertThatThrownBy(rig::beginTransfer).hasFieldOrPropertyWithValue("SQLState", "08P01");
                assertThat(rig.assertCannotCommit().isRetryable()).as(Files.readString(log)).isEqualTo(isRetryable);
            }
        } finally {
            pooler.destroyForcibly().waitFor();
        }
    }

    private static int findFreePort() throws IOException {
        try (ServerSocket socket = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            return socket.getLocalPort();
        }
    }
}
