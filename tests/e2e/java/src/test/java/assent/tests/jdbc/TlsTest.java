package assent.tests.jdbc;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.Assent;
import assent.Options;
import assent.tests.Stage;
import com.zaxxer.hikari.HikariDataSource;
import java.nio.file.Path;
import java.sql.Connection;
import java.time.Duration;
import org.junit.jupiter.api.Test;

/** Assent's TLS beside Java's own. The stage has both only with ASSENT_TLS=require. */
class TlsTest {
    @Test
    void requireCommitsOnlyOverTls() throws Exception {
        if (!"require".equals(System.getenv("ASSENT_TLS"))) {
            assertThatThrownBy(() -> transfer("disable", Duration.ofSeconds(3)))
                    .hasStackTraceContaining("does not offer TLS");
            return;
        }
        long before = Stage.B.settledBalance(1);
        transfer("require", Stage.PATIENCE);
        assertThat(Stage.B.settledBalance(1)).isGreaterThan(before);
    }

    @Test
    void theFilesReachLibtx() {
        Options options = Options.builder().tls("require").tlsCa(Path.of("/nonexistent/ca")).tlsCert(Path.of("cert"))
                .tlsKey(Path.of("key")).build();
        assertThatThrownBy(() -> Assent.open(options)).hasMessageContaining("/nonexistent/ca");
    }

    private static void transfer(String sslmode, Duration patience) throws Exception {
        try (HikariDataSource a = Stage.A.pool();
                HikariDataSource b = Stage.B.pool();
                Assent assent = Assent.open(Options.builder().tls("require").connectTimeout(patience).build())) {
            a.setJdbcUrl(a.getJdbcUrl().replace("sslmode=disable", "sslmode=" + sslmode));
            b.setJdbcUrl(b.getJdbcUrl().replace("sslmode=disable", "sslmode=" + sslmode));
            assent.userTransaction().begin();
            try (Connection payer = assent.dataSource(Stage.A.resource(), a).getConnection();
                    Connection payee = assent.dataSource(Stage.B.resource(), b).getConnection()) {
                Rig.run(payer, Rig.DEBIT);
                Rig.run(payee, Rig.CREDIT);
            }
            assent.userTransaction().commit();
        }
    }
}
