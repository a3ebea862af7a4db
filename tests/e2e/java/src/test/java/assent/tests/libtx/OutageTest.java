package assent.tests.libtx;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.AssentException;
import assent.AssentException.Code;
import assent.AssentTransaction;
import assent.LockMode;
import assent.tests.Stage;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.logging.Logger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** A client that starts while no coordinator answers. The scenario {@code outage} has the cases of each driver. */
class OutageTest {
    private static final int ACCOUNT = 1;

    private final Banks banks = new Banks(
            Banks.patient().coordinators("ipc:///nonexistent/assent").connectTimeout(Duration.ofMillis(50)));

    @AfterEach
    void close() {
        banks.close();
    }

    @Test
    void oneDatabaseCommitsWithOneWarningWhilePingFails() throws Exception {
        Logger logger = Logger.getLogger("assent");
        List<String> warnings = new CopyOnWriteArrayList<>();
        long before = Stage.A.balance(ACCOUNT);
        logger.setFilter(line -> !warnings.add(line.getMessage()));
        try {
            for (int i = 0; i < 2; i++) {
                banks.begin();
                banks.add(Stage.A, ACCOUNT, 1);
                banks.commit();
            }
        } finally {
            logger.setFilter(null);
        }

        assertThat(Stage.A.balance(ACCOUNT)).isEqualTo(before + 2);
        assertThat(warnings).singleElement().asString().contains("no coordinator answered");
        assertThatThrownBy(banks.assent()::ping).isInstanceOfSatisfying(AssentException.class,
                e -> assertThat(e.code()).isEqualTo(Code.UNREACHABLE));
    }

    @ParameterizedTest
    @ValueSource(strings = {"a write to a second database", "a remote branch", "a named lock", "a call",
        "reading the transaction's id"})
    void whatNeedsASessionCommitsNothingAndIsRetried(String need) {
        AtomicInteger runs = new AtomicInteger();
        long before = Stage.A.balance(ACCOUNT);

        assertThatThrownBy(() -> banks.assent().retry(2, () -> {
            runs.incrementAndGet();
            banks.begin();
            try {
                banks.add(Stage.A, ACCOUNT, 1);
                use(need, banks.assent().transaction());
            } catch (AssentException e) {
                banks.rollback();
                throw e;
            }
            banks.commit();
        })).hasStackTraceContaining(need).hasStackTraceContaining("needs a session");

        assertThat(runs).hasValue(2);
        assertThat(Stage.A.balance(ACCOUNT)).isEqualTo(before);
    }

    private void use(String need, AssentTransaction transaction) throws Exception {
        switch (need) {
            case "a remote branch" -> transaction.execute("bank_b", "SELECT 1");
            case "a named lock" -> transaction.lock("a name", LockMode.EXCLUSIVE, Duration.ZERO);
            case "a call" -> transaction.call("shop");
            case "reading the transaction's id" -> assertThat(transaction.id()).isEmpty();
            default -> banks.add(Stage.M, ACCOUNT, 1);
        }
    }
}
