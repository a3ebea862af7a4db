package assent.tests.libtx;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.Assent;
import assent.AssentException;
import assent.AssentException.Code;
import assent.Options;
import assent.tests.Stage;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.URI;
import java.nio.file.Path;
import java.time.Duration;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class OptionsTest {
    @Test
    void nullRestoresTheDefault() {
        Options options = Options.builder().transactionTimeout(Duration.ofSeconds(1)).transactionTimeout(null)
                .identity(Path.of("/keys/shop.key")).parallelCommit(false).build();

        assertThat(options.transactionTimeout()).isEqualTo(Duration.ofMinutes(1));
        assertThat(options.coordinators()).isEmpty();
        assertThat(options).hasToString("Options[identity=/keys/shop.key, parallelCommit=false]");
    }

    @Test
    void refusesValuesThatLibtxWouldMisread() {
        for (Duration wrong : new Duration[] {Duration.ofNanos(1), Duration.ofSeconds(-1), Duration.ofDays(50)}) {
            assertThatIllegalArgumentException().isThrownBy(() -> Options.builder().commitTimeout(wrong))
                    .withMessageStartingWith("commitTimeout is " + wrong);
        }
        assertThatIllegalArgumentException()
                .isThrownBy(() -> Options.builder().keys(Path.of(URI.create("jrt:/java.base"))))
                .withMessageContaining("not an ordinary file");
    }

    @Test
    void errorsNameTheOption(@TempDir Path folder) {
        for (String wrong : new String[] {"a\nb", "a\0b", "a\uD83Db", "x".repeat(64)}) {
            assertThatThrownBy(() -> Assent.open(Options.builder().applicationName(wrong).build()))
                    .isInstanceOf(AssentException.class).hasMessageStartingWith("applicationName");
        }
        assertThatThrownBy(() -> Assent.open(Options.builder().identity(folder.resolve("missing.key")).build()))
                .isInstanceOf(AssentException.class).hasMessageContaining("missing.key");
        assertThatThrownBy(() -> Assent.open(Options.builder().outage("never").build()))
                .isInstanceOf(AssentException.class).hasMessageContaining("write wait or fail");
    }

    @Test
    void txadminShowsTheApplicationName() {
        String name = "caf\u00e9 \uD83D\uDE00";
        try (Assent named = Assent.open(Banks.patient().applicationName(name).build());
                Assent unnamed = Assent.open(Banks.patient().build())) {
            named.ping();
            unnamed.ping();

            assertThat(Stage.txadmin("sessions")).contains(name).containsPattern("\\bMain\\b");
        }
    }

    @Test
    void opensWithoutACoordinator() throws Exception {
        try (Socket reserved = new Socket()) {
            reserved.bind(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0));
            Options options = Options.builder().coordinators("tcp://127.0.0.1:" + reserved.getLocalPort())
                    .connectTimeout(Duration.ofMillis(100)).build();
            try (Assent assent = Assent.open(options)) {
                assertThatThrownBy(assent::ping).isInstanceOfSatisfying(AssentException.class, e -> {
                    assertThat(e.code()).isEqualTo(Code.UNREACHABLE);
                    assertThat(e.isRetryable()).isTrue();
                });
            }
        }
    }

    @Test
    void pingNeedsAnAnswerAndCountsAsNoTransaction() {
        try (Assent assent = Assent.open(Banks.patient().connectTimeout(Duration.ofMillis(500)).build())) {
            Stage.eventually("a ping succeeds", () -> answers(assent));
            try (Stage.Pause pause = Stage.pauseCoordinator()) {
                assertThat(answers(assent)).isFalse();
                pause.resume();
            }
            Stage.eventually("a ping succeeds again", () -> answers(assent));

            assertThat(assent.stats().begun()).isZero();
            assertThat(assent.stats().rolledBack()).isZero();
        }
    }

    private static boolean answers(Assent assent) {
        try {
            assent.ping();
            return true;
        } catch (AssentException e) {
            assertThat(e.code()).isIn(Code.UNREACHABLE, Code.TIMEOUT);
            return false;
        }
    }
}
