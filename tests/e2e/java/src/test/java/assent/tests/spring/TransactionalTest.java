package assent.tests.spring;

import static assent.tests.spring.Shop.Accounts.credits;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.AssentException;
import assent.spring.AssentTransactionManager;
import assent.tests.Stage;
import jakarta.transaction.Status;
import java.sql.Connection;
import java.util.concurrent.atomic.AtomicInteger;
import javax.sql.DataSource;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.core.ConnectionCallback;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.NestedTransactionNotSupportedException;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.support.TransactionTemplate;

/** The attributes of {@code @Transactional}. */
@Tag("mysql")
class TransactionalTest extends ShopTestBase {
    @Test
    void commitsBothDatabasesOrNeither() {
        service.run(() -> accounts.credit(1));
        runAndFail(() -> accounts.credit(2));
        context.getBean(TransactionTemplate.class).executeWithoutResult(status -> {
            accounts.credit(3);
            status.setRollbackOnly();
        });
        assertThat(credits(1)).isEqualTo(ONCE);
        assertThat(credits(2)).isEqualTo(NONE);
        assertThat(credits(3)).isEqualTo(NONE);
    }

    @ParameterizedTest
    @CsvSource({"REQUIRED, false", "SUPPORTS, false", "MANDATORY, false", "REQUIRES_NEW, true", "NOT_SUPPORTED, true"})
    void propagationInsideATransaction(Propagation propagation, boolean survives) {
        runAndFail(() -> {
            accounts.credit(1);
            runWith(propagation, () -> accounts.credit(2));
            accounts.credit(1);
        });
        assertThat(credits(1)).isEqualTo(NONE);
        assertThat(credits(2)).isEqualTo(survives ? ONCE : NONE);
    }

    @ParameterizedTest
    @CsvSource({"REQUIRED, false", "REQUIRES_NEW, false", "NESTED, false", "SUPPORTS, true", "NOT_SUPPORTED, true",
        "NEVER, true"})
    void propagationOutsideOfATransaction(Propagation propagation, boolean survives) {
        assertThatThrownBy(() -> runWith(propagation, () -> {
            accounts.credit(1);
            throw new ArithmeticException();
        })).isInstanceOf(ArithmeticException.class);
        assertThat(credits(1)).isEqualTo(survives ? ONCE : NONE);
    }

    @ParameterizedTest
    @EnumSource(names = {"SUPPORTS", "NOT_SUPPORTED"})
    void aTransactionDoesNotUseTheConnectionsOfTheMethodAroundIt(Propagation propagation) {
        runWith(propagation, () -> {
            accounts.credit(1);
            runAndFail(() -> accounts.credit(2));
        });
        assertThat(credits(1)).isEqualTo(ONCE);
        assertThat(credits(2)).isEqualTo(NONE);
    }

    @Test
    void refusesImpossiblePropagations() {
        assertThatThrownBy(() -> runWith(Propagation.MANDATORY, () -> accounts.credit(2)))
                .isInstanceOf(IllegalTransactionStateException.class);
        service.run(() -> {
            accounts.credit(1);
            assertThatThrownBy(() -> runWith(Propagation.NEVER, () -> accounts.credit(2)))
                    .isInstanceOf(IllegalTransactionStateException.class);
        });
        assertThatThrownBy(() -> service.run(() -> {
            accounts.credit(1);
            assertThatThrownBy(() -> runWith(Propagation.NESTED, () -> accounts.credit(2)))
                    .isInstanceOf(NestedTransactionNotSupportedException.class);
        })).isInstanceOf(UnexpectedRollbackException.class).hasMessageContaining("Propagation.NESTED");
        assertThat(credits(1)).isEqualTo(ONCE);
        assertThat(credits(2)).isEqualTo(NONE);
    }

    @Test
    void followsJakartasAnnotation() {
        runAndFail(() -> service.runInNewJakartaTransaction(() -> {
            assertThat(assent.findTransaction()).isPresent();
            accounts.credit(1);
        }));
        assertThat(credits(1)).isEqualTo(ONCE);
    }

    @Test
    void aCaughtFailureOfAnInnerMethodForbidsTheCommit() {
        assertThatThrownBy(() -> service.run(() -> {
            accounts.credit(1);
            runAndFail(() -> accounts.credit(1));
        })).isInstanceOf(UnexpectedRollbackException.class).hasCauseInstanceOf(AssentException.class);
        assertThat(credits(1)).isEqualTo(NONE);
    }

    @Test
    void theIsolationLevelEndsWithItsTransaction() {
        JdbcTemplate orders = new JdbcTemplate(accounts.orders());
        ConnectionCallback<Integer> level = Connection::getTransactionIsolation;
        service.runSerializable(() -> {
            assertThat(orders.queryForObject("SHOW transaction_isolation", String.class)).isEqualTo("serializable");
            new JdbcTemplate(accounts.billing()).execute("SELECT balance FROM accounts WHERE id = 1");
            assertThatThrownBy(() -> Stage.M.ask("SELECT balance FROM accounts WHERE id = 1 FOR UPDATE NOWAIT"))
                    .as("a serializable read locks its row")
                    .hasStackTraceContaining("ock");
            runWith(Propagation.REQUIRES_NEW,
                    () -> assertThat(orders.execute(level)).isEqualTo(Connection.TRANSACTION_READ_COMMITTED));
        });
        service.run(() -> assertThat(orders.execute(level)).isEqualTo(Connection.TRANSACTION_READ_COMMITTED));
    }

    @ParameterizedTest
    @ValueSource(strings = {"orders", "billing"})
    void readOnlyRefusesWrites(String name) {
        DataSource dataSource = context.getBean(name, DataSource.class);
        service.runReadOnly(() -> assertThat(new JdbcTemplate(dataSource)
                .queryForObject("SELECT count(*) FROM accounts", Long.class)).isEqualTo(100));
        assertThatThrownBy(() -> service.runReadOnly(() -> Shop.Accounts.credit(dataSource, 1)))
                .isInstanceOf(DataAccessException.class)
                .rootCause().message().containsPattern("(?i)read.only");
        service.run(() -> accounts.credit(1));
        assertThat(credits(1)).isEqualTo(ONCE);
    }

    @Test
    void aTimeoutFreesTheRowsWhileTheMethodWaits() {
        assertThatThrownBy(() -> service.runForOneSecond(() -> {
            try {
                accounts.credit(1);
            } catch (DataAccessException e) {
                assertThat(isDoomed()).as("on a slow machine, the timeout comes first").isTrue();
            }
            assertThat(credits(1)).isEqualTo(NONE);
        })).isInstanceOf(UnexpectedRollbackException.class).message().containsPattern("timeout|timed out");
    }

    @Test
    void aNewTransactionDoesNotInheritTheTimeout() {
        assertThat(manager.getDefaultTimeout()).isEqualTo(200);
        manager.setDefaultTimeout(TransactionDefinition.TIMEOUT_DEFAULT);
        try {
            assertThatThrownBy(() -> service.runForOneSecond(() -> runWith(Propagation.REQUIRES_NEW, () -> {
                runWith(Propagation.NOT_SUPPORTED, this::outlastOneSecond);
                accounts.credit(1);
            }))).isInstanceOf(UnexpectedRollbackException.class);
        } finally {
            manager.setDefaultTimeout(200);
        }
        assertThat(credits(1)).isEqualTo(ONCE);
    }

    @Test
    void theDefaultTimeoutApplies() {
        AssentTransactionManager hasty = new AssentTransactionManager(assent);
        hasty.setDefaultTimeout(1);
        assertThatThrownBy(() -> new TransactionTemplate(hasty).executeWithoutResult(status -> awaitTimeout()))
                .isInstanceOf(UnexpectedRollbackException.class);
    }

    @Test
    void txadminShowsTheMethodAndTheApplication() {
        service.runUnderANameThatIsTooLongForTheLog(() -> {
            accounts.credit(1);
            String id = assent.transaction().id();
            Stage.eventually("the leader knows the name", () -> Stage.txadmin("show", id).contains("runUnder"));
            assertThat(Stage.txadmin("show", id))
                    .contains("spring.Shop$Service.runUnderANameThatIsTooLongForTheLog", "spring-shop")
                    .doesNotContain("assent.tests");
        });
    }

    @Test
    void retryRepeatsAMethodAfterASerializationFailure() {
        AtomicInteger runs = new AtomicInteger();
        assent.retry(() -> {
            service.runSerializable(() -> {
                Shop.Accounts.credit(accounts.billing(), 1);
                new JdbcTemplate(accounts.orders()).queryForObject("SELECT count(*) FROM accounts", Long.class);
                if (runs.incrementAndGet() == 1) {
                    Stage.A.execute("UPDATE accounts SET balance = balance WHERE id = 1");
                }
                Shop.Accounts.credit(accounts.orders(), 1);
            });
            return null;
        });
        assertThat(runs).hasValue(2);
        assertThat(credits(1)).isEqualTo(ONCE);
    }

    private void outlastOneSecond() {
        assertThatThrownBy(() -> service.runForOneSecond(this::awaitTimeout))
                .isInstanceOf(UnexpectedRollbackException.class);
    }

    private void awaitTimeout() {
        Stage.eventually("the transaction times out", this::isDoomed);
    }

    private boolean isDoomed() {
        return assent.synchronizationRegistry().getTransactionStatus() == Status.STATUS_MARKED_ROLLBACK;
    }
}
