package assent.tests.manual;

import static org.assertj.core.api.Assertions.assertThat;

import assent.Assent;
import assent.AssentException;
import assent.LockMode;
import assent.NamedLock;
import assent.testing.TestingAssent;
import assent.tests.Stage;
import assent.tests.remote.Redis;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.transaction.RollbackException;
import jakarta.transaction.SystemException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Duration;
import java.util.regex.Pattern;
import javax.sql.DataSource;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Runs Java's examples in the guides that all languages share. */
class GuidesTest {
    private final HikariDataSource pool = Stage.A.pool();
    private final Order order = new Order(4711, 10);

    private record Order(int id, int price) {}

    private final class Shop {
        private final Assent assent;
        private final DataSource accounts;

        Shop(Assent assent) {
            this.assent = assent;
            accounts = assent.dataSource("bank_a", pool);
        }

        void checkout(Order order) throws Exception {
            assent.userTransaction().begin();
            assent.transaction().lock("account 1", LockMode.EXCLUSIVE, Duration.ofSeconds(5));
            save(order);
            assent.transaction().execute("jobs", "LPUSH", "mail", order.id());
            assent.userTransaction().commit();
        }

        void chargeInterest(NamedLock lock) throws Exception {
            assent.userTransaction().begin();
            assent.transaction().requireLock(lock);
            save(order);
            assent.userTransaction().commit();
        }

        private void save(Order order) throws SQLException {
            try (Connection connection = accounts.getConnection(); Statement statement = connection.createStatement()) {
                statement.execute("UPDATE accounts SET balance = balance - " + order.price() + " WHERE id = 1");
            }
        }
    }

    @BeforeEach
    void resetBanks() {
        Stage.reset();
    }

    @AfterEach
    void cleanUp() {
        pool.close();
        Stage.reset();
    }

    @ParameterizedTest
    @ValueSource(strings = {"transactions.md", "jobs.md", "locks.md", "development.md"})
    void showsCodeOfThisFile(String page) throws Exception {
        String tested = Files.readString(Path.of("tests/e2e/java/src/test/java/assent/tests/manual/GuidesTest.java"));
        Pattern example = Pattern.compile("(?s)```java\n// Java[^\n]*\n(.*?)```");
        assertThat(example.matcher(Files.readString(Path.of("docs/guide", page))).results())
                .isNotEmpty()
                .allSatisfy(block -> assertThat(tested).containsIgnoringWhitespaces(block.group(1)));
    }

    /** Returns what the example prints. */
    private String pay(Assent assent) throws Exception {
        Shop shop = new Shop(assent);
        StringWriter printed = new StringWriter();
        PrintWriter out = new PrintWriter(printed);
        try {
            assent.retry(() -> shop.checkout(order));
            out.println("committed");
        } catch (RollbackException e) {
            out.println("rolled back: " + e.getMessage());
        } catch (SystemException e) {
            if (!(e.getCause() instanceof AssentException cause)) {
                throw e;
            }
            String id = cause.transactionId().orElseThrow(() -> e);
            out.println("in doubt: " + id);
            out.println("outcome: " + assent.outcome(id));
        }
        return printed.toString();
    }

    @Test
    void commitsARowAndItsJob() throws Exception {
        try (Assent assent = Assent.open()) {
            assertThat(pay(assent)).isEqualTo("committed\n");
        }
        assertThat(Stage.A.balance(1)).isEqualTo(990);
        assertThat(Redis.ask("LPOP mail")).isEqualTo("$4 4711");
    }

    @ParameterizedTest
    @CsvSource({
        "ROLLED_BACK, rolled back: .+\\n, 1000",
        "IN_DOUBT_ABORTED, in doubt: \\S+\\noutcome: ABORTED\\n, 1000",
        "IN_DOUBT_COMMITTED, in doubt: \\S+\\noutcome: COMMITTED\\n, 990"})
    void tellsTheOutcomesApart(TestingAssent.Failure failure, String output, long balance) throws Exception {
        try (TestingAssent assent = new TestingAssent()) {
            assent.failNextCommit(failure);
            assertThat(pay(assent)).matches(output);
        }
        assertThat(Stage.A.balance(1)).isEqualTo(balance);
    }

    @Test
    void commitsUnderALastingLock() throws Exception {
        try (Assent assent = Assent.open()) {
            Shop shop = new Shop(assent);
            try (NamedLock lock = assent.lock("interest")) {
                shop.chargeInterest(lock); // each of its transactions calls assent.transaction().requireLock(lock)
            }
        }
        assertThat(Stage.A.balance(1)).isEqualTo(990);
    }

    @Test
    void retriesOnTheTestingClient() throws Exception {
        try (TestingAssent assent = new TestingAssent()) { // from assent.testing
            Shop shop = new Shop(assent);
            assent.failNextCommit(TestingAssent.Failure.RETRYABLE);
            assent.retry(() -> shop.checkout(order)); // succeeds in its second run
            assertThat(assent.remoteStatements()).hasSize(1);
        }
        assertThat(Stage.A.balance(1)).isEqualTo(990);
    }
}
