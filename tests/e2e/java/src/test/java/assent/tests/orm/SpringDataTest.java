package assent.tests.orm;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatCode;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.Call;
import assent.Vote;
import assent.tests.Driver;
import assent.tests.Stage;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import jakarta.transaction.Status;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import javax.sql.DataSource;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.dao.DataIntegrityViolationException;
import org.springframework.dao.OptimisticLockingFailureException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Spring Data JPA with Hibernate, over two databases. */
@Tag("mysql")
class SpringDataTest extends StoreTestBase {
    @Autowired Store.PartnerItems partner;
    @Autowired EntityManagerFactory partnerUnit;

    @ParameterizedTest
    @EnumSource
    void commitsWhatItFlushesAtTheEnd(Driver driver) {
        Store.Items items = open(driver);
        run(() -> {
            partner.save(new Item(2, 5));
            items.save(new Item(2, 7));
            // This is refused once the transaction has a connection.
            assent.transaction().setIsolation(TransactionDefinition.ISOLATION_READ_COMMITTED);
        });
        assertThat(Tables.amounts(driver)).containsExactly(5L, 7L);
    }

    @ParameterizedTest
    @EnumSource
    void rollsBackWhatItHasFlushed(Driver driver) {
        Store.Items items = open(driver);
        runAndFail(() -> {
            partner.saveAndFlush(new Item(2, 5));
            items.saveAndFlush(new Item(2, 7));
            items.addToAll(1);
            assertThat(new JdbcTemplate(bean(driver, "", DataSource.class))
                    .queryForObject("SELECT sum(amount) FROM orm_items", Long.class)).isEqualTo(9);
        });
        assertThat(Tables.amounts(driver)).containsExactly(0L, 0L);
    }

    @ParameterizedTest
    @EnumSource
    void repositoryBeginsItsOwnTransaction(Driver driver) {
        Store.Items items = open(driver);
        items.save(new Item(2, 7));
        assertThat(items.findAll()).hasSize(2);
        assertThat(Tables.amounts(driver)).containsExactly(0L, 7L);
    }

    @ParameterizedTest
    @EnumSource
    void optimisticLockAtTheEndRollsBackBoth(Driver driver) {
        Store.Items items = open(driver);
        List<Integer> completions = new CopyOnWriteArrayList<>();
        assertThatThrownBy(() -> run(() -> {
            partner.first().amount = 5;
            items.first().amount = 7;
            Tables.raiseVersion(driver.bank());
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void afterCompletion(int status) {
                    completions.add(status);
                }
            });
        })).isInstanceOf(OptimisticLockingFailureException.class);
        assertThat(completions).containsExactly(TransactionSynchronization.STATUS_ROLLED_BACK);
        assertThat(Tables.amounts(driver)).containsExactly(0L, 0L);
    }

    @ParameterizedTest
    @EnumSource
    void duplicateKeyAtTheEndRollsBackBoth(Driver driver) {
        Store.Items items = open(driver);
        assertThatThrownBy(() -> run(() -> {
            partner.save(new Item(2, 5));
            items.save(new Item(1, 7));
        })).isInstanceOf(DataIntegrityViolationException.class);
        assertThat(Tables.amounts(driver)).containsExactly(0L, 0L);
    }

    @ParameterizedTest
    @EnumSource
    void swallowedFailureOfAFlushRollsBackBoth(Driver driver) {
        Store.Items items = open(driver);
        assertThatThrownBy(() -> run(() -> {
            partner.saveAndFlush(new Item(2, 5));
            entities(driver).persist(new Item(1, 7));
            assertThatThrownBy(entities(driver)::flush).hasMessageContaining("orm_items");
        })).isInstanceOf(UnexpectedRollbackException.class);
        assertThat(Tables.amounts(driver)).containsExactly(0L, 0L);
        assertThat(items.count()).isOne();
    }

    @Test
    void retriesASerializationFailureAtTheEnd() {
        Store.Items items = open(Driver.PGJDBC);
        TransactionTemplate repeatable = new TransactionTemplate(manager);
        repeatable.setIsolationLevel(TransactionDefinition.ISOLATION_REPEATABLE_READ);
        AtomicInteger runs = new AtomicInteger();
        assent.retry(() -> repeatable.execute(status -> {
            partner.first().amount += 5;
            items.first().amount += 7;
            if (runs.incrementAndGet() == 1) {
                Tables.raiseVersion(Stage.A);
            }
            return null;
        }));
        assertThat(runs).hasValue(2);
        assertThat(Tables.amounts(Driver.PGJDBC)).containsExactly(5L, 7L);
    }

    @ParameterizedTest
    @EnumSource
    void generatedIdsOutliveARollback(Driver driver) {
        open(driver);
        Ticket lost = new Ticket();
        Ticket kept = new Ticket();
        runAndFail(() -> issue(driver, lost));
        assertThat(Tables.count(driver, "orm_receipts")).containsExactly(0L, 0L);
        run(() -> issue(driver, kept));
        assertThat(kept.id).isEqualTo(lost.id + 1);
        assertThat(Tables.count(driver, "orm_receipts")).containsExactly(1L, 1L);
        assertThat(Tables.count(driver, "orm_tickets")).containsExactly(0L, 1L);
    }

    @ParameterizedTest
    @EnumSource
    void newTransactionCommitsAlone(Driver driver) {
        Store.Items items = open(driver);
        runAndFail(() -> {
            items.first().amount = 100;
            runInNew(() -> {
                partner.save(new Item(2, 5));
                items.save(new Item(2, 7));
            });
            items.flush();
        });
        assertThat(Tables.amounts(driver)).containsExactly(5L, 7L);
    }

    @ParameterizedTest
    @EnumSource
    void readOnlyTransactionWritesNothing(Driver driver) {
        Store.Items items = open(driver);
        TransactionTemplate readOnly = new TransactionTemplate(manager);
        readOnly.setReadOnly(true);
        readOnly.executeWithoutResult(status -> items.first().amount = 7);
        assertThatThrownBy(() -> readOnly.executeWithoutResult(status -> items.addToAll(7)))
                .rootCause().hasMessageMatching("(?is).*read.only.*");
        assertThat(Tables.amounts(driver)).containsExactly(0L, 0L);
    }

    @Test
    void timeoutFailsTheCommitOfUnflushedChanges() {
        Store.Items items = open(Driver.PGJDBC);
        TransactionTemplate brief = new TransactionTemplate(manager);
        brief.setTimeout(1);
        assertThatThrownBy(() -> brief.executeWithoutResult(status -> {
            Stage.eventually("the transaction times out",
                    () -> assent.transaction().getStatus() == Status.STATUS_MARKED_ROLLBACK);
            items.save(new Item(2, 7));
        })).isInstanceOf(UnexpectedRollbackException.class);
        assertThat(Tables.amounts(Driver.PGJDBC)).containsExactly(0L, 0L);
    }

    // Open-in-view

    @Test
    void commitsAChangeToAnEntityThatTheRequestHasLoaded() {
        Store.Items items = open(Driver.MARIADB);
        inView(() -> {
            Item loaded = partner.first();
            run(() -> {
                loaded.amount = 5;
                items.first().amount = 7;
            });
        });
        assertThat(Tables.amounts(Driver.MARIADB)).containsExactly(5L, 7L);
    }

    @Test
    void requestKeepsNoChangeOfARollback() {
        open(Driver.MARIADB);
        inView(() -> {
            runAndFail(() -> partner.first().amount = 100);
            run(() -> partner.save(new Item(2, 5)));
        });
        assertThat(Tables.amounts(Driver.MARIADB)).containsExactly(5L, 0L);
    }

    @Test
    void newTransactionInARequestCommitsAlone() {
        open(Driver.MARIADB);
        inView(() -> runAndFail(() -> {
            partner.first().amount = 100;
            runInNew(() -> partner.save(new Item(2, 5)));
        }));
        assertThat(Tables.amounts(Driver.MARIADB)).containsExactly(5L, 0L);
    }

    @Test
    void requestGoesOnAfterANewTransaction() {
        open(Driver.MARIADB);
        inView(() -> run(() -> {
            Item loaded = partner.first();
            runInNew(() -> partner.save(new Item(2, 5)));
            assertThat(partner.first()).isSameAs(loaded);
            loaded.amount = 1;
        }));
        assertThat(Tables.amounts(Driver.MARIADB)).containsExactly(6L, 0L);
    }

    // Transactions that Spring has not begun

    @Test
    void eachMethodSeesTheChangesOfTheOneBefore() throws Exception {
        Store.Items items = open(Driver.CONNECTOR_J);
        assent.userTransaction().begin();
        try {
            addTwice(items);
        } finally {
            assent.userTransaction().commit();
        }
        assertThat(Tables.amounts(Driver.CONNECTOR_J)).containsExactly(0L, 14L);
    }

    @Test
    void serviceCommitsAndRollsBackWithItsCaller() {
        Store.Items items = open(Driver.CONNECTOR_J);
        Runnable order = () -> {
            partner.first().amount += 5;
            call(() -> addTwice(items));
        };
        runAndFail(order);
        run(order);
        assertThat(Tables.amounts(Driver.CONNECTOR_J)).containsExactly(5L, 14L);
    }

    @Test
    void newTransactionInsideOfOneThatSpringHasNotBegunCommitsAlone() {
        open(Driver.MARIADB);
        inView(() -> {
            assertThatCode(assent.userTransaction()::begin).doesNotThrowAnyException();
            try {
                run(() -> partner.first().amount = 100);
                runInNew(() -> partner.save(new Item(2, 5)));
            } finally {
                assertThatCode(assent.userTransaction()::rollback).doesNotThrowAnyException();
            }
            run(() -> partner.first().amount += 1);
        });
        assertThat(Tables.amounts(Driver.MARIADB)).containsExactly(6L, 0L);
    }

    @Test
    @ExtendWith(OutputCaptureExtension.class)
    void serviceInARequestWritesAfterItHasRead(CapturedOutput log) {
        Store.Items items = open(Driver.MARIADB);
        run(() -> {
            items.first().amount = 7;
            call(() -> inView(() -> {
                Item loaded = partner.first(); // The repository's method is read-only.
                run(() -> loaded.amount = 5);
            }));
        });
        assertThat(Tables.amounts(Driver.MARIADB)).containsExactly(5L, 7L);
        assertThat(log).doesNotContain("EntityManager is closed");
    }

    private Store.Items open(Driver driver) {
        Tables.reset(driver);
        Class<? extends Store.Items> type = switch (driver) {
            case PGJDBC -> Store.PgjdbcItems.class;
            case CONNECTOR_J -> Store.ConnectorJItems.class;
            case MARIADB -> Store.MariadbItems.class;
        };
        return context.getBean(type);
    }

    private EntityManager entities(Driver driver) {
        return SharedEntityManagerCreator.createSharedEntityManager(bean(driver, "Unit", EntityManagerFactory.class));
    }

    private void issue(Driver driver, Ticket ticket) {
        SharedEntityManagerCreator.createSharedEntityManager(partnerUnit).persist(new Receipt());
        entities(driver).persist(new Receipt());
        entities(driver).persist(ticket);
    }

    private void addTwice(Store.Items items) {
        run(() -> items.first().amount += 7);
        run(() -> items.first().amount += 7);
    }

    private void runInNew(Runnable work) {
        TransactionTemplate template = new TransactionTemplate(manager);
        template.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
        template.executeWithoutResult(status -> work.run());
    }

    private void inView(Runnable work) {
        Twin.inView(partnerUnit, work);
    }

    /** Runs work on another thread, as a service that joins this thread's transaction. */
    private void call(Runnable work) {
        Call call = assent.transaction().call("store");
        String header = call.context();
        Vote vote = CompletableFuture.supplyAsync(() -> assent.join(header, Set.of(), () -> {
            work.run();
            return null;
        })).join();
        assertThat(vote.failure()).isEmpty();
        call.accept(vote.text().orElseThrow());
    }
}
