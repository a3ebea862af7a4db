package assent.tests.manual;

import static org.assertj.core.api.Assertions.assertThat;

import assent.tests.Stage;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Runs the quick start's program in a JVM of its own. */
class QuickStartTest {
    @TempDir Path folder;

    @BeforeEach
    @AfterEach
    void resetAccounts() {
        Stage.reset();
    }

    /** Returns the program's output and errors. */
    private String transfer(int expectedStatus) throws Exception {
        Matcher block = Pattern.compile("(?s)```java save=Transfer.java\n(.*?)```")
                .matcher(Files.readString(Path.of("docs/guide/quickstart.md")));
        assertThat(block.find()).isTrue();
        Path source = Files.writeString(folder.resolve("Transfer.java"), block.group(1));
        ProcessBuilder java = new ProcessBuilder(Path.of(System.getProperty("java.home"), "bin", "java").toString(),
                "-XX:TieredStopAtLevel=1", "-classpath", System.getProperty("java.class.path"),
                source.toString(), "10");
        java.environment().putAll(Map.of("BANK_A_JDBC_URL", Stage.A.url(), "BANK_B_JDBC_URL", Stage.B.url()));
        Process process = java.redirectErrorStream(true).start();
        String output = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
        assertThat(process.waitFor()).as(output).isEqualTo(expectedStatus);
        return output;
    }

    @Test
    void movesTen() throws Exception {
        assertThat(transfer(0)).contains("bank_a: 990\nbank_b: 1010\n");
    }

    @Test
    void doesNotPayIntoAMissingAccount() throws Exception {
        Stage.B.execute("UPDATE accounts SET id = -1 WHERE id = 1");
        try {
            assertThat(transfer(1)).contains("no such account");
        } finally {
            Stage.B.execute("UPDATE accounts SET id = 1 WHERE id = -1");
        }
        assertThat(Stage.A.settledBalance(1)).isEqualTo(1000);
    }
}
