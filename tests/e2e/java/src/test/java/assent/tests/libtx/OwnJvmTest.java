package assent.tests.libtx;

import static org.assertj.core.api.Assertions.assertThat;

import assent.tests.Bank;
import assent.tests.Stage;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** Runs the programs that need a JVM of their own, which also checks their use of JNI. */
class OwnJvmTest {
    @BeforeEach
    void reset() {
        Stage.reset();
    }

    @Test
    void leaksNoDescriptorOrThread() throws Exception {
        run(Leaks.class);

        assertThat(Stage.B.balance(1)).isEqualTo(Bank.OPENING_BALANCE + 1 + Leaks.CLIENTS * Leaks.ROUNDS);
    }

    @Test
    void closingIsSafeWhileCallsAreRunning() throws Exception {
        run(Closings.class);
    }

    @Test
    void noWaitPinsTheCarrier() throws Exception {
        run(OneCarrier.class, "-Djdk.virtualThreadScheduler.parallelism=1",
                "-Djdk.virtualThreadScheduler.maxPoolSize=1");

        assertThat(Stage.A.balance(1)).isEqualTo(Bank.OPENING_BALANCE - 1);
        assertThat(Stage.M.balance(1)).isEqualTo(Bank.OPENING_BALANCE + 1);
    }

    private static void run(Class<?> program, String... flags) throws Exception {
        List<String> command = new ArrayList<>(List.of(
                Path.of(System.getProperty("java.home"), "bin", "java").toString(), "-Xcheck:jni",
                "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "--enable-native-access=ALL-UNNAMED",
                "-classpath", System.getProperty("java.class.path")));
        command.addAll(List.of(flags));
        command.add(program.getName());
        ProcessBuilder builder = new ProcessBuilder(command).redirectErrorStream(true);
        builder.environment().put("MALLOC_PERTURB_", "165"); // glibc then overwrites freed memory.
        Process process = builder.start();
        try {
            byte[] output = new Background<>(process.getInputStream()::readAllBytes).get();

            assertThat(new String(output, StandardCharsets.UTF_8))
                    .doesNotContain("Exception in thread", "in native method", "JNI local refs");
            assertThat(process.waitFor()).as(new String(output, StandardCharsets.UTF_8)).isZero();
        } finally {
            process.destroyForcibly();
        }
    }
}
