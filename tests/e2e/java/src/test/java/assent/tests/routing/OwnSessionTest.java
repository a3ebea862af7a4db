package assent.tests.routing;

import static assent.tests.Bank.OPENING_BALANCE;
import static assent.tests.Stage.A;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.tests.Bank;
import assent.tests.Driver;
import assent.tests.routing.App.Manager;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityTransaction;
import jakarta.persistence.PersistenceException;
import java.util.Iterator;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Logger;
import java.util.stream.IntStream;
import javax.sql.DataSource;
import org.hibernate.SessionFactory;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.orm.jpa.EntityManagerFactoryUtils;

/** An entity manager that the program or a library has created, beside Spring's transaction. */
class OwnSessionTest {
    @ParameterizedTest
    @Tag("mysql")
    @CsvSource({"SPRING, PGJDBC", "ASSENT, PGJDBC", "ASSENT, MARIADB", "ASSENT, CONNECTOR_J"})
    void itsCommitOutlastsTheOuterRollback(Manager manager, Driver driver) {
        try (App app = new App(manager)) {
            app.start(driver, app.open(driver.bank()));
            app.runAndFail(() -> {
                try (EntityManager audit = app.factory.createEntityManager()) {
                    Account account = audit.find(Account.class, 1);
                    audit.getTransaction().begin();
                    account.balance++;
                    app.credit(2);
                    audit.getTransaction().commit();
                }
                assertThatThrownBy(() -> app.jdbc.execute("SELECT missing")).hasMessageContaining("missing");
                SessionFactory sessions = app.factory.unwrap(SessionFactory.class);
                sessions.inTransaction(session -> session.find(Account.class, 3).balance++);
                sessions.inStatelessTransaction(session -> session.update(new Account(4)));
            });
            assertThat(changed(driver.bank())).containsExactly(1, 3, 4);
        }
    }

    @ParameterizedTest
    @EnumSource
    void itsFailureLeavesTheOuterTransactionAlone(Manager manager) {
        try (App app = new App(manager)) {
            app.start(Driver.PGJDBC, app.open(A));
            app.run(() -> {
                app.credit(1);
                try (EntityManager own = app.factory.createEntityManager()) {
                    EntityTransaction transaction = own.getTransaction();
                    transaction.begin();
                    own.find(Account.class, 2).balance++;
                    own.flush();
                    transaction.rollback();
                    transaction.begin();
                    own.persist(new Account(3));
                    assertThatThrownBy(transaction::commit).isInstanceOf(PersistenceException.class);
                    assertThat(transaction.isActive()).isFalse();
                }
            });
            assertThat(changed(A)).containsExactly(1);
        }
    }

    @Test
    void itMayJoinAgain() {
        try (App app = new App(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, app.open(A));
            try (EntityManager own = app.factory.createEntityManager()) {
                app.runAndFail(() -> credit(own, 1));
                app.run(() -> {
                    own.joinTransaction();
                    own.find(Account.class, 2).balance++;
                });
                app.runAndFail(() -> credit(own, 3));
            }
            assertThat(changed(A)).containsExactly(1, 2, 3);
        }
    }

    @Test
    void warnsIfACommitWasOnlyAPartOfTheOuterTransaction() {
        List<String> log = new CopyOnWriteArrayList<>();
        Logger logger = Logger.getLogger("assent");
        logger.setFilter(line -> log.add(line.getMessage()));
        try (App app = new App(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, app.open(A));
            app.runAndFail(() -> {
                credit(EntityManagerFactoryUtils.getTransactionalEntityManager(app.factory), 1);
                credit(app.factory.unwrap(SessionFactory.class).getCurrentSession(), 2);
                try (EntityManager own = app.factory.createEntityManager()) {
                    own.joinTransaction();
                    credit(own, 3);
                }
            });
            assertThat(changed(A)).isEmpty();
            assertThat(log).anyMatch(line -> line.contains("That call commits nothing by itself"));
        } finally {
            logger.setFilter(null);
        }
    }

    /** Spring Batch's JpaCursorItemReader makes these calls. */
    @ParameterizedTest
    @CsvSource({"SPRING, false", "ASSENT, false", "ASSENT, true"})
    void itsCursorOutlastsTransactions(Manager manager, boolean isLazy) {
        try (App app = new App(manager)) {
            DataSource pool = app.open(A);
            app.start(Driver.PGJDBC, isLazy ? new LazyConnectionDataSourceProxy(pool) : pool);
            A.execute("CREATE TABLE customer_tags (id int, tags text)", "GRANT ALL ON customer_tags TO app");
            try (EntityManager reader = app.factory.createEntityManager()) {
                Iterator<Customer> rows =
                        reader.createQuery("FROM Customer ORDER BY id", Customer.class).getResultStream().iterator();
                Runnable chunk = () -> {
                    Customer customer = rows.next();
                    assertThat(customer.tags).isEmpty();
                    assertThat(reader.getReference(Account.class, 9).toString()).isNotEmpty();
                    app.credit(customer.id);
                    reader.clear();
                };
                app.run(chunk);
                app.runAndFail(chunk);
                app.run(chunk);
            } finally {
                A.execute("DROP TABLE customer_tags");
            }
            assertThat(changed(A)).containsExactly(1, 3);
        }
    }

    private static void credit(EntityManager entities, int id) {
        entities.getTransaction().begin();
        entities.find(Account.class, id).balance++;
        entities.getTransaction().commit();
    }

    private static List<Integer> changed(Bank bank) {
        return IntStream.rangeClosed(1, 6).filter(id -> bank.balance(id) != OPENING_BALANCE).boxed().toList();
    }
}
