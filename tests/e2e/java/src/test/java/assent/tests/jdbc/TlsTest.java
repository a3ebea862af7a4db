package assent.tests.jdbc;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.Assent;
import assent.Options;
import assent.tests.Stage;
import com.zaxxer.hikari.HikariDataSource;
import java.nio.file.Path;
import java.sql.Connection;
import org.junit.jupiter.api.Test;

/** Assent's TLS. With STAGE_WITH_AUTHORITY=1, it uses certificates, and the driver has Java's own TLS too. */
class TlsTest {
    @Test
    void aTransferRunsBesideTheDriversTls() throws Exception {
        long before = Stage.B.settledBalance(1);
        transfer(System.getenv("STAGE_SSLMODE"));
        assertThat(Stage.B.settledBalance(1)).isGreaterThan(before);
    }

    @Test
    void offIsRefusedUnlessTheClientIsInsecure() {
        assertThatThrownBy(() -> Assent.open(Options.builder().tls("off").build()))
                .hasMessageContaining("always uses TLS. Remove the setting");
        Assent.open(Options.builder().tls("off").insecure(true).build()).close();
    }

    @Test
    void theFilesReachLibtx() {
        Options options = Options.builder().tlsCa(Path.of("/nonexistent/ca")).tlsCert(Path.of("cert"))
                .tlsKey(Path.of("key")).build();
        assertThatThrownBy(() -> Assent.open(options)).hasMessageContaining("/nonexistent/ca");
    }

    private static void transfer(String sslmode) throws Exception {
        try (HikariDataSource a = Stage.A.pool();
                HikariDataSource b = Stage.B.pool();
                Assent assent = Assent.open(Options.builder().connectTimeout(Stage.PATIENCE).build())) {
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
