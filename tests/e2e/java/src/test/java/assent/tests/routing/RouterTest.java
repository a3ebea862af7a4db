package assent.tests.routing;

import static assent.tests.Bank.OPENING_BALANCE;
import static assent.tests.Stage.A;
import static assent.tests.Stage.B;
import static assent.tests.Stage.M;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.tests.Bank;
import assent.tests.Driver;
import assent.tests.routing.App.Manager;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.persistence.EntityManager;
import jakarta.persistence.LockModeType;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.hibernate.Hibernate;
import org.hibernate.Session;
import org.hibernate.SessionFactory;
import org.hibernate.StatelessSession;
import org.hibernate.resource.transaction.backend.jta.internal.JtaTransactionCoordinatorBuilderImpl;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.postgresql.PGConnection;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.jdbc.datasource.lookup.IsolationLevelDataSourceRouter;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Shards and replicas behind Spring's routers. bank_a is the default or primary, and bank_b the other one. */
class RouterTest extends RouterTestBase {
    @ParameterizedTest
    @EnumSource
    void theFirstChoiceHoldsForJpaAndJdbc(Manager manager) {
        try (App app = new App(manager)) {
            app.start(Driver.PGJDBC, new LazyConnectionDataSourceProxy(shards(app)));
            app.run(() -> inB(() -> app.find(1).balance++));
            app.run(() -> {
                inB(() -> app.find(2));
                app.credit(2);
            });
            app.run(() -> {
                inB(() -> app.balance(3));
                app.find(3).balance++;
            });
            app.run(() -> inB(() -> {
                Account account = app.find(4);
                account.balance++;
                account.atFlush = () -> app.credit(5);
            }));
            app.runAndFail(() -> inB(() -> {
                app.find(1).balance++;
                app.entities.flush();
                app.credit(2);
            }));
            app.inView(() -> app.run(() -> inB(() -> app.find(6).balance++)));
            assertCredited(List.of(), List.of(1, 2, 3, 4, 5, 6));
        }
    }

    @ParameterizedTest
    @CsvSource({"SPRING, true", "SPRING, false", "ASSENT, true", "ASSENT, false"})
    void theChoiceOutlastsAnInnerTransaction(Manager manager, boolean hasJpa) {
        try (App app = new App(manager)) {
            DataSource source = new LazyConnectionDataSourceProxy(shards(app));
            if (hasJpa) {
                app.start(Driver.PGJDBC, source);
            } else {
                app.startWithoutJpa(source);
            }
            app.run(() -> {
                inB(() -> app.credit(1));
                app.runNew(() -> app.credit(2));
                app.credit(3);
            });
            assertCredited(List.of(2), List.of(1, 3));
        }
    }

    @ParameterizedTest
    @EnumSource
    void aHookAfterTheCommitReadsFromTheSameShard(Manager manager) {
        try (App app = new App(manager)) {
            app.start(Driver.PGJDBC, new LazyConnectionDataSourceProxy(shards(app)));
            List<Long> seen = new ArrayList<>();
            app.run(() -> {
                inB(() -> app.find(1).balance++);
                App.afterEnd(() -> {
                    seen.add(app.balance(1) - OPENING_BALANCE);
                    app.runNew(() -> app.credit(2));
                    seen.add(app.balance(1) - OPENING_BALANCE);
                });
            });
            assertThat(seen).containsExactly(1L, 1L);
            assertCredited(List.of(2), List.of(1));
            assertThat(TransactionSynchronizationManager.getResourceMap()).isEmpty();
        }
    }

    @ParameterizedTest
    @EnumSource
    void eachMethodOfAServiceMakesItsOwnChoice(Manager manager) {
        try (App app = new App(manager)) {
            app.start(Driver.PGJDBC, new LazyConnectionDataSourceProxy(shards(app)));
            app.serve(() -> {
                app.run(() -> inB(() -> app.find(1).balance++));
                app.run(() -> app.find(2).balance++);
            });
            app.serve(() -> app.inView(() -> inB(() -> app.run(() -> app.entities.persist(new Account(101))))));
            assertCredited(List.of(2), List.of(1));
            assertThat(B.ask("SELECT count(*) FROM accounts WHERE id = 101")).isOne();
        }
    }

    @Test
    void twoSessionsReachTwoShardsInOneTransaction() {
        try (App app = new App(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, shards(app));
            app.run(() -> {
                try (EntityManager other = app.factory.createEntityManager()) {
                    inB(() -> other.find(Account.class, 1).balance++);
                    app.find(2).balance++;
                }
            });
            assertCredited(List.of(2), List.of(1));
        }
    }

    @Test
    void aSessionKeepsAConnectionThatItWasGiven() {
        try (App app = App.following(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, shards(app));
            app.run(() -> inB(() -> app.jdbc.execute((Connection connection) -> {
                try (Session given = app.factory.unwrap(SessionFactory.class)
                        .withOptions().connection(connection).openSession()) {
                    given.find(Account.class, 1).balance++;
                    given.flush();
                }
                return null;
            })));
            assertCredited(List.of(), List.of(1));
        }
    }

    @ParameterizedTest
    @EnumSource
    void aRouterNeedsNoDefault(Manager manager) {
        try (App app = new App(manager)) {
            app.start(Driver.PGJDBC, route(() -> shard, null, Map.of(A, app.open(A), B, app.open(B))));
            inB(() -> app.run(() -> app.find(1).balance++));
            inB(() -> app.runAndFail(() -> app.credit(2)));
            assertThatThrownBy(() -> app.run(() -> app.find(3))).hasStackTraceContaining("Cannot determine target");
            assertCredited(List.of(), List.of(1));
        }
    }

    @ParameterizedTest
    @EnumSource
    void aUnitMaySitOnATransactionAwareProxy(Manager manager) {
        try (App app = new App(manager)) {
            DataSource router = shards(app);
            app.start(Driver.PGJDBC, manager == Manager.ASSENT ? new TransactionAwareDataSourceProxy(router) : router);
            inB(() -> app.run(() -> {
                app.find(1).balance++;
                app.credit(2);
                shard = null;
            }));
            assertCredited(List.of(), List.of(1, 2));
        }
    }

    @ParameterizedTest
    @EnumSource
    void aQueuedChangeKeepsTheChoiceFromTheBegin(Manager manager) {
        try (App app = App.following(manager)) {
            app.start(Driver.PGJDBC, shards(app));
            inB(() -> app.run(() -> {
                app.entities.persist(new Account(101));
                app.entities.persist(new Account(104));
                shard = null;
            }));
            inB(() -> app.run(() -> {
                app.entities.remove(app.entities.getReference(Account.class, 104));
                shard = null;
            }));
            app.run(() -> {
                app.entities.persist(new Account(102));
                inB(() -> app.credit(1));
            });
            app.run(() -> inB(() -> app.entities.persist(new Account(103))));
            String query = "SELECT sum(id) FROM accounts WHERE id > 100";
            boolean follows = manager == Manager.ASSENT; // Spring ignores a choice after the begin.
            assertThat(List.of(A.ask(query), B.ask(query)))
                    .isEqualTo(follows ? List.of(102L, 101L + 103) : List.of(102L + 103, 101L));
            assertCredited(follows ? List.of() : List.of(1), follows ? List.of(1) : List.of());
        }
    }

    @Test
    void aTransactionMayChooseTheDefaultAfterItsBegin() {
        try (App app = App.following(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, shards(app));
            for (Runnable work : List.<Runnable>of(() -> app.credit(1), () -> app.find(2).balance++,
                    () -> app.entities.persist(new Account(101)))) {
                inB(() -> app.inView(() -> {
                    app.find(6);
                    app.run(() -> {
                        shard = null;
                        work.run();
                    });
                }));
            }
            assertCredited(List.of(1, 2), List.of());
            assertThat(A.ask("SELECT count(*) FROM accounts WHERE id = 101")).isOne();
        }
    }

    @Test
    void refusesToFlushAnOldEntityToTheDefault() {
        try (App app = new App(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, shards(app));
            assertThatThrownBy(() -> inB(() -> app.inView(() -> {
                Account account = app.find(1);
                app.run(() -> {
                    account.balance++;
                    shard = null;
                });
            }))).hasMessageContaining("Account from bank_b, and would write it to bank_a");
            assertCredited(List.of(), List.of());
        }
    }

    @ParameterizedTest
    @CsvSource({"SPRING, true", "SPRING, false", "ASSENT, true", "ASSENT, false"})
    void anEntityOfOpenInViewNeverReachesAnotherShard(Manager manager, boolean isLazy) {
        try (App app = new App(manager)) {
            app.start(Driver.PGJDBC, isLazy ? new LazyConnectionDataSourceProxy(shards(app)) : shards(app));
            List<Runnable> requests = List.of(() -> {
                inB(() -> app.find(1));
                app.run(() -> app.find(1).balance++);
            }, () -> {
                inB(() -> app.run(template -> template.setReadOnly(true), () -> app.find(2)));
                app.run(() -> {
                    app.credit(3);
                    app.find(2).balance++;
                });
            }, () -> {
                inB(() -> app.run(() -> app.entities.persist(new Account(101))));
                app.run(() -> app.entities.remove(app.find(101)));
            });
            A.execute("INSERT INTO accounts (id, balance) VALUES (101, 0)");
            for (Runnable request : requests) {
                if (manager == Manager.SPRING) {
                    app.inView(request);
                } else {
                    assertThatThrownBy(() -> app.inView(request))
                            .hasMessageContaining("Account from bank_b, and would write it to bank_a");
                }
            }
            assertCredited(List.of(), manager == Manager.SPRING ? List.of(1, 2, 3) : List.of());
            assertThat(A.ask("SELECT count(*) FROM accounts WHERE id = 101")).isOne();
        }
    }

    @Test
    @Tag("mysql")
    void refusesToFlushAnOldCollectionToAnotherShard() {
        try (App app = new App(Manager.ASSENT)) {
            app.start(Driver.PGJDBC,
                    new LazyConnectionDataSourceProxy(route(() -> shard, app.open(A), Map.of(B, app.open(M)))));
            M.execute("CREATE TABLE customer_tags (id int, tags varchar(40))");
            try {
                assertThatThrownBy(() -> app.inView(() -> {
                    inB(() -> assertThat(app.entities.find(Customer.class, 1).tags).isEmpty());
                    app.run(() -> app.entities.find(Customer.class, 1).tags.add("new"));
                })).hasMessageContaining("Customer from bank_m, and would write it to bank_a");
            } finally {
                M.execute("DROP TABLE customer_tags");
            }
        }
    }

    @Test
    void aRequestMayVisitSeveralShards() {
        try (App app = new App(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, new LazyConnectionDataSourceProxy(shards(app)));
            app.inView(() -> {
                inB(() -> app.run(() -> app.find(1).balance++));
                app.run(() -> app.find(2).balance++);
                inB(() -> app.find(3));
                app.find(4);
                inB(() -> app.run(() -> app.find(3).balance++));
                app.run(() -> app.find(4).balance++);
                app.run(() -> {
                    app.entities.refresh(app.find(1));
                    app.find(1).balance++;
                });
            });
            assertCredited(List.of(1, 2, 4), List.of(1, 3));
        }
    }

    @Test
    void anEntityOfOpenInViewMayComeFromAPoolForReading() {
        try (App app = new App(Manager.ASSENT)) {
            HikariDataSource standby = app.pool(B, 1);
            standby.setConnectionInitSql("SET default_transaction_read_only = on");
            app.start(Driver.PGJDBC, new LazyConnectionDataSourceProxy(route(() -> shard, app.open(A), Map.of(
                    A, app.assent.dataSource("reader", app.pool(A, 1)),
                    B, app.assent.dataSource("standby", standby)))));
            for (Bank reader : List.of(A, B)) {
                app.inView(() -> {
                    shard = reader;
                    Account account = app.find(reader == A ? 1 : 2);
                    shard = null;
                    app.run(() -> account.balance++);
                });
            }
            assertCredited(List.of(1, 2), List.of());
        }
    }

    @Test
    void aUnitOnARouterWithoutADefaultMayKeepItsOwnManager() {
        try (App app = new App(Manager.ASSENT)) {
            TransactionTemplate local = new TransactionTemplate(
                    app.startWithLocalManager(route(() -> shard, null, Map.of(A, app.open(A), B, app.open(B)))));
            inB(() -> local.executeWithoutResult(status -> app.find(1).balance++));
            inB(() -> app.run(() -> app.credit(2)));
            assertCredited(List.of(), List.of(1, 2));
        }
    }

    @Test
    @SuppressWarnings("serial")
    void refusesAUnitWithItsOwnCoordinator() {
        try (App app = new App(Manager.ASSENT)) {
            app.settings.put("hibernate.transaction.coordinator_class", new JtaTransactionCoordinatorBuilderImpl() {});
            assertThatThrownBy(() -> app.startNative(shards(app))).hasStackTraceContaining("coordinator_class to jta");
        }
    }

    @ParameterizedTest
    @EnumSource
    void jdbcSharesTheChoiceOfANativeFactory(Manager manager) {
        try (App app = new App(manager)) {
            SessionFactory sessions = app.startNative(new LazyConnectionDataSourceProxy(shards(app)));
            app.run(() -> {
                inB(() -> sessions.getCurrentSession().find(Account.class, 1).balance++);
                app.credit(2);
            });
            app.run(() -> {
                inB(() -> app.credit(3));
                sessions.getCurrentSession().find(Account.class, 4).balance++;
            });
            app.run(() -> inB(() -> {
                Account account = sessions.getCurrentSession().find(Account.class, 5);
                account.balance++;
                account.atFlush = () -> app.credit(6);
            }));
            assertCredited(List.of(), List.of(1, 2, 3, 4, 5, 6));
        }
    }

    @Test
    void refusesAShardThatIsAddedWithoutBeingWrapped() {
        try (App app = new App(Manager.ASSENT)) {
            AbstractRoutingDataSource router = shards(app);
            app.start(Driver.PGJDBC, router);
            router.setTargetDataSources(Map.of(B, app.pool(B, 1)));
            router.afterPropertiesSet();
            assertThatThrownBy(() -> inB(() -> app.run(() -> app.find(1).balance++)))
                    .hasMessageContaining("Wrap the pool of every tenant or shard");
            inB(() -> app.run(() -> assertThat(app.find(1).balance).isEqualTo(OPENING_BALANCE)));
            app.run(() -> app.find(2).balance++);
            assertCredited(List.of(2), List.of());
        }
    }

    @ParameterizedTest
    @CsvSource({"SPRING, true", "SPRING, false", "ASSENT, true", "ASSENT, false"})
    void onlyAReadOnlyTransactionGetsTheReplica(Manager manager, boolean hasJpa) throws SQLException {
        try (App app = new App(manager)) {
            HikariDataSource replica = app.pool(B, 1);
            LazyConnectionDataSourceProxy source = new LazyConnectionDataSourceProxy(app.open(A));
            source.setReadOnlyDataSource(replica);
            if (hasJpa) {
                app.start(Driver.PGJDBC, source);
            } else {
                app.startWithoutJpa(source);
            }
            app.run(() -> {
                app.credit(1);
                app.run(template -> template.setReadOnly(true),
                        () -> assertThat(app.balance(1)).isEqualTo(OPENING_BALANCE + 1));
            });
            app.run(template -> {
                template.setReadOnly(true);
                template.setIsolationLevel(TransactionDefinition.ISOLATION_REPEATABLE_READ);
            }, () -> {
                assertThat(hasJpa ? app.find(1).balance : app.balance(1)).isEqualTo(OPENING_BALANCE);
                B.execute("UPDATE accounts SET balance = 0 WHERE id = 2");
                assertThat(app.balance(2)).as("the snapshot").isEqualTo(OPENING_BALANCE);
            });
            try (Connection next = replica.getConnection()) {
                assertThat(next.getAutoCommit()).isTrue();
                assertThat(next.getTransactionIsolation()).isEqualTo(Connection.TRANSACTION_READ_COMMITTED);
            }
        }
    }

    @ParameterizedTest
    @EnumSource
    void aRouterMayChooseByTheTransactionsAttributes(Manager manager) {
        try (App app = new App(manager)) {
            IsolationLevelDataSourceRouter byLevel = new IsolationLevelDataSourceRouter();
            byLevel.setTargetDataSources(Map.of("ISOLATION_SERIALIZABLE", app.open(B)));
            byLevel.setDefaultTargetDataSource(app.open(A));
            byLevel.afterPropertiesSet();
            app.start(Driver.PGJDBC, new LazyConnectionDataSourceProxy(route(
                    TransactionSynchronizationManager::isCurrentTransactionReadOnly, byLevel,
                    Map.of(true, app.open(B)))));
            app.run(() -> app.find(1).balance++);
            app.run(template -> template.setIsolationLevel(TransactionDefinition.ISOLATION_SERIALIZABLE),
                    () -> app.find(2).balance++);
            app.run(template -> template.setReadOnly(true),
                    () -> assertThat(app.find(2).balance).isEqualTo(OPENING_BALANCE + 1));
            assertCredited(List.of(1), List.of(2));
        }
    }

    @ParameterizedTest
    @CsvSource({"true, true", "true, false", "false, true", "false, false"})
    void eachStatementFollowsAnExplicitChoice(boolean isLazy, boolean hasJpa) {
        try (App app = App.following(Manager.ASSENT)) {
            DataSource source = isLazy ? new LazyConnectionDataSourceProxy(shards(app)) : shards(app);
            if (hasJpa) {
                app.start(Driver.PGJDBC, source);
            } else {
                app.startWithoutJpa(source);
            }
            Runnable credit = hasJpa
                    ? () -> app.entities.createQuery("UPDATE Account SET balance = balance + 1 WHERE id = 1")
                            .executeUpdate()
                    : () -> app.credit(1);
            Runnable transfer = () -> {
                inB(credit);
                in(A, credit);
                in(A, () -> app.credit(2));
                inB(() -> assertThat(app.balance(2)).isEqualTo(OPENING_BALANCE));
                in(A, () -> assertThat(app.balance(2)).isEqualTo(OPENING_BALANCE + 1));
            };
            app.runAndFail(transfer);
            app.run(transfer);
            assertCredited(List.of(1, 2), List.of(1));
        }
    }

    @ParameterizedTest
    @ValueSource(ints = {0, 10})
    void oneFlushWritesEachEntityToItsShard(int batchSize) {
        try (App app = App.following(Manager.ASSENT)) {
            app.settings.put("hibernate.jdbc.batch_size", batchSize);
            app.start(Driver.PGJDBC, new LazyConnectionDataSourceProxy(shards(app)));
            in(A, () -> app.run(() -> {
                inB(() -> app.entities.persist(new Account(101)));
                in(A, () -> app.entities.persist(new Account(102)));
                inB(() -> app.find(1).balance++);
                in(A, () -> app.find(2).balance++);
                inB(() -> app.find(3).balance++);
                shard = A;
            }));
            app.run(() -> {
                inB(() -> query(app, 101).balance++);
                in(A, () -> query(app, 102).balance++);
                inB(() -> app.find(101).balance++);
            });
            String query = "SELECT sum(id * balance) FROM accounts WHERE id > 100";
            assertThat(List.of(A.ask(query), B.ask(query))).containsExactly(102L, 2 * 101L);
            assertCredited(List.of(2), List.of(1, 3));
        }
    }

    @Test
    void earlyInsertsAndCascadesReachTheirShards() {
        try (App app = App.following(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, shards(app));
            List.of(A, B).forEach(bank -> bank.execute("CREATE TABLE ids (name text, next int)",
                    "CREATE TABLE basket (id int GENERATED ALWAYS AS IDENTITY (START " + (bank == A ? 1 : 10) + "))",
                    "CREATE TABLE line (id int, basket_id int)", "GRANT ALL ON ids, basket, line TO app"));
            app.run(() -> {
                List<Basket> baskets = List.of(new Basket(), new Basket());
                inB(() -> app.entities.persist(baskets.get(0)));
                inB(() -> app.entities.persist(new Account(101)));
                in(A, () -> app.entities.persist(baskets.get(1)));
                baskets.forEach(Basket::addLine);
            });
            String query = "SELECT sum(basket_id) FROM line JOIN basket ON basket.id = basket_id";
            assertThat(List.of(A.ask(query), B.ask(query))).containsExactly(1L, 10L);
            assertThat(B.ask("SELECT count(*) FROM accounts WHERE id = 101")).isOne();
        } finally {
            List.of(A, B).forEach(bank -> bank.execute("DROP TABLE IF EXISTS ids, basket, line"));
        }
    }

    @Test
    void aStreamKeepsItsShardWhileTheProgramWritesToAnother() {
        try (App app = App.following(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, shards(app));
            app.run(() -> inB(() -> {
                try (Stream<Account> rows =
                        app.entities.createQuery("FROM Account WHERE id < 4", Account.class).getResultStream()) {
                    in(A, () -> rows.forEach(account -> {
                        account.balance++;
                        app.find(account.id + 3).balance++;
                    }));
                }
            }));
            assertCredited(List.of(4, 5, 6), List.of(1, 2, 3));
        }
    }

    @Test
    void refusesToWriteOneEntityForTwoShards() {
        try (App app = App.following(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, shards(app));
            for (Runnable credit : List.<Runnable>of(() -> app.find(1).balance++, () -> query(app, 1).balance++)) {
                assertThatThrownBy(() -> app.run(() -> {
                    inB(credit);
                    in(A, credit);
                })).hasMessageContaining("from bank_b, and cannot tell it from the row with the same id in bank_a");
            }
            app.run(() -> {
                inB(() -> app.find(2).balance++);
                app.entities.flush();
                app.entities.clear();
                in(A, () -> app.find(2).balance++);
            });
            assertCredited(List.of(2), List.of(2));
        }
    }

    @Test
    void refusesOneBatchForTwoShards() {
        try (App app = App.following(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, shards(app));
            assertThatThrownBy(() -> app.run(() -> {
                try (StatelessSession session = app.factory.unwrap(SessionFactory.class).openStatelessSession()) {
                    session.setJdbcBatchSize(10);
                    inB(() -> session.insert(new Account(101)));
                    in(A, () -> session.insert(new Account(102)));
                }
            })).hasMessageContaining("a batch for bank_b would get a row for bank_a");
        }
    }

    @Test
    void refusesAWriteIfTheKeyMayMeanThatNothingIsChosen() {
        try (App app = App.following(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, shardsWithoutNull(app));
            for (Runnable write : List.<Runnable>of(() -> app.credit(6), () -> app.find(6).balance++,
                    () -> app.find(5).balance++, () -> app.entities.persist(new Account(101)))) {
                assertThatThrownBy(() -> app.run(() -> {
                    inB(() -> app.credit(app.find(5).id));
                    write.run();
                })).hasMessageContaining("return null without one");
            }
            app.run(() -> inB(() -> app.find(1).balance++));
            app.run(() -> {
                app.credit(2);
                inB(() -> app.credit(3));
                app.credit(4);
            });
            assertCredited(List.of(2, 4), List.of(1, 3));
        }
    }

    @ParameterizedTest
    @EnumSource
    void aReadUnderAReplicasKeySeesTheTransactionsWrites(Manager manager) {
        try (App app = App.following(manager)) {
            HikariDataSource standby = app.pool(B, 1);
            standby.setConnectionInitSql("SET default_transaction_read_only = on");
            app.start(Driver.PGJDBC, route(() -> shard, app.open(A), Map.of(B, app.wrap(B, standby))));
            app.run(() -> {
                app.credit(1);
                inB(() -> assertThat(List.of(app.balance(1), app.find(1).balance)).containsOnly(OPENING_BALANCE + 1));
                inB(() -> query(app, 2).balance++);
                inB(app.entities::flush);
            });
            if (manager == Manager.ASSENT) {
                assertThatThrownBy(() -> app.run(() -> {
                    app.credit(3);
                    inB(() -> app.credit(4));
                })).hasStackTraceContaining("read-only");
            }
            assertCredited(List.of(1, 2), List.of());
        }
    }

    @ParameterizedTest
    @EnumSource
    void aSessionsOwnTransactionMakesItsOwnChoice(Manager manager) {
        try (App app = new App(manager)) {
            app.start(Driver.PGJDBC, new LazyConnectionDataSourceProxy(shards(app)));
            app.runAndFail(() -> {
                app.credit(1);
                try (EntityManager own = app.factory.createEntityManager()) {
                    own.getTransaction().begin();
                    inB(() -> own.find(Account.class, 2).balance++);
                    own.getTransaction().commit();
                }
            });
            assertCredited(List.of(), List.of(2));
        }
    }

    @Test
    void aCallbackMayChooseTheDefaultDuringAFlush() {
        try (App app = App.following(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, shards(app));
            app.run(() -> inB(() -> {
                Account account = app.find(1);
                account.balance++;
                account.atFlush = () -> in(A, () -> app.credit(2));
            }));
            assertCredited(List.of(2), List.of(1));
        }
    }

    @Test
    void aCallbackWithoutAChoiceStaysWithItsEntity() {
        try (App app = App.following(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, shards(app));
            app.run(() -> {
                Account account = findInB(app, Account.class);
                account.balance++;
                account.atFlush = () -> app.credit(2);
                in(A, () -> app.credit(3));
            });
            assertCredited(List.of(3), List.of(1, 2));
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void aLazyCollectionComesFromItsOwnersShard(boolean beginsInA) {
        try (App app = App.following(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, beginsInA ? shards(app) : shardsWithoutNull(app));
            List.of(A, B).forEach(bank -> bank.execute("CREATE TABLE basket AS SELECT 1 AS id",
                    "CREATE TABLE line AS SELECT 1 AS id, 1 AS basket_id", "GRANT ALL ON basket, line TO app"));
            app.run(() -> {
                in(beginsInA ? A : B, () -> app.balance(1));
                shard = B;
                Basket basket = app.entities.find(Basket.class, 1);
                shard = null;
                basket.lines.forEach(line -> line.basket = null);
            });
            String query = "SELECT count(basket_id) FROM line";
            assertThat(List.of(A.ask(query), B.ask(query))).containsExactly(1L, 0L);
        } finally {
            List.of(A, B).forEach(bank -> bank.execute("DROP TABLE IF EXISTS basket, line"));
        }
    }

    @Test
    void refusesToWriteAReferenceThatWasLoadedFromAnotherShard() {
        try (App app = App.following(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, shards(app));
            assertThatThrownBy(() -> app.run(() -> {
                in(A, () -> app.credit(1));
                creditReferenceFromB(app, 2);
            })).hasMessageContaining("Use the reference while its shard is chosen");
            assertCredited(List.of(), List.of());
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void refusesToWriteAReferenceThatWasLoadedUnderAnotherChoice(boolean isConnected) {
        try (App app = App.following(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, shards(app));
            Runnable credit = () -> inB(() -> {
                if (isConnected) {
                    app.balance(1);
                }
                Account reference = app.entities.getReference(Account.class, 101);
                in(A, () -> Hibernate.unproxy(reference, Account.class).balance++);
            });
            A.execute("INSERT INTO accounts (id, balance) VALUES (101, 0)");
            if (isConnected) {
                app.run(credit); // It can only mean bank_a's row, as with an association across databases.
            }
            B.execute("INSERT INTO accounts (id, balance) VALUES (101, 0)");
            assertThatThrownBy(() -> app.run(credit)).hasMessageContaining("in bank_b");
            assertThat(List.of(A.balance(101), B.balance(101))).containsExactly(isConnected ? 1L : 0L, 0L);
        }
    }

    @ParameterizedTest
    @EnumSource
    void aRefreshOrLazyCollectionIgnoresALaterChoice(Manager manager) {
        try (App app = App.following(manager)) {
            startWithTags(app);
            B.execute("INSERT INTO customer_tags VALUES (1, 'old')");
            inB(() -> app.run(() -> {
                Customer customer = app.entities.find(Customer.class, 1);
                Account account = app.find(2);
                shard = A;
                app.entities.refresh(account);
                account.balance += customer.tags.size();
                app.find(3).balance++;
            }));
            boolean follows = manager == Manager.ASSENT;
            assertCredited(follows ? List.of(3) : List.of(), follows ? List.of(2) : List.of(2, 3));
        } finally {
            List.of(A, B).forEach(bank -> bank.execute("DROP TABLE IF EXISTS customer_tags"));
        }
    }

    @Test
    void retriesIfTheFirstLookAtAShardLosesItsConnection() {
        try (App app = App.following(Manager.ASSENT)) {
            AtomicBoolean isRestarting = new AtomicBoolean();
            DataSource pool = new DelegatingDataSource(app.pool(B, 1)) {
                @Override
                public Connection getConnection() throws SQLException {
                    Connection connection = super.getConnection();
                    if (isRestarting.getAndSet(false)) {
                        int pid = connection.unwrap(PGConnection.class).getBackendPID();
                        B.execute("SELECT pg_terminate_backend(" + pid + ", 60000)");
                    }
                    return connection;
                }
            };
            app.startWithoutJpa(route(() -> shard, app.open(A), Map.of(B, app.wrap(B, pool))));
            isRestarting.set(true);
            app.run(() -> {
                app.credit(3);
                assertThatThrownBy(() -> inB(() -> app.balance(2))).hasRootCauseInstanceOf(SQLException.class);
            });
            isRestarting.set(true);
            app.assent.retry(() -> app.run(() -> {
                app.credit(1);
                inB(() -> app.balance(2));
            }));
            assertCredited(List.of(1, 3), List.of());
        }
    }

    @Test
    void aStatelessSessionMayWriteCollections() {
        try (App app = new App(Manager.ASSENT)) {
            startWithTags(app);
            Customer customer = new Customer();
            customer.id = 101;
            customer.tags = Set.of("new");
            inB(() -> app.run(() -> {
                try (StatelessSession session = app.factory.unwrap(SessionFactory.class).openStatelessSession()) {
                    session.insert(customer);
                }
            }));
            assertThat(B.ask("SELECT count(*) FROM customer_tags")).isOne();
        } finally {
            List.of(A, B).forEach(bank -> bank.execute("DROP TABLE IF EXISTS customer_tags"));
        }
    }

    @Test
    void refusesToMoveAnOwnSessionToAnotherSessionsShard() {
        try (App app = App.following(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, shards(app));
            Runnable transfer = () -> {
                try (EntityManager own = app.factory.createEntityManager()) {
                    in(A, () -> own.find(Account.class, 1).balance++);
                    inB(() -> own.find(Account.class, 2).balance++);
                }
            };
            assertThatThrownBy(() -> app.run(() -> {
                inB(() -> app.find(3));
                transfer.run();
            })).hasMessageContaining("began in bank_a, and is used while bank_b is chosen");
            app.run(() -> {
                try (EntityManager earlier = app.factory.createEntityManager()) {
                    inB(() -> earlier.find(Account.class, 3));
                }
                transfer.run();
            });
            assertCredited(List.of(1), List.of(2));
        }
    }

    @Test
    void aConstantMayClearTheChoiceBeforeAFlush() {
        try (App app = new App(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, new LazyConnectionDataSourceProxy(shardsWithoutNull(app)));
            app.run(() -> {
                inB(() -> app.entities.persist(new Account(101)));
                app.entities.merge(findInB(app, Account.class)).balance++;
                app.entities.flush();
                creditReferenceFromB(app, 2);
            });
            assertCredited(List.of(), List.of(1, 2));
            assertThat(B.ask("SELECT count(*) FROM accounts WHERE id = 101")).isOne();
        }
    }

    @Test
    void refusesToMoveANewEntityAwayFromTheKeyOfTheStart() {
        try (App app = new App(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, new LazyConnectionDataSourceProxy(shardsWithoutNull(app)));
            assertThatThrownBy(() -> inB(() -> app.run(() -> {
                in(A, () -> app.entities.persist(new Account(101)));
                inB(() -> app.entities.persist(new Account(102)));
            }))).hasMessageContaining("led to bank_a, and would write it to bank_b");
        }
    }

    @Test
    void refusesToReuseAPreparedWriteForAnotherShard() {
        try (App app = App.following(Manager.ASSENT)) {
            app.startWithoutJpa(shards(app));
            assertThatThrownBy(() -> inB(() -> app.run(() -> app.jdbc.execute(
                    "UPDATE accounts SET balance = balance + 1 WHERE id = 1", (PreparedStatement credit) -> {
                        credit.executeUpdate();
                        shard = A;
                        return credit.executeUpdate();
                    })))).hasMessageContaining("a statement for bank_b would get a row for bank_a");
            assertCredited(List.of(), List.of());
        }
    }

    @Test
    void aShardThatWasReadOnlyDoesNotStayAReplica() {
        try (App app = App.following(Manager.ASSENT)) {
            HikariDataSource pool = app.pool(B, 1);
            pool.setConnectionInitSql("SET default_transaction_read_only = on");
            app.start(Driver.PGJDBC, route(() -> shard, app.open(A), Map.of(B, app.wrap(B, pool))));
            app.run(() -> List.of(A, B).forEach(bank -> in(bank, () -> app.balance(1))));
            inB(() -> app.jdbc.execute("SET default_transaction_read_only = off"));
            inB(() -> app.run(() -> app.credit(1)));
            app.run(() -> {
                app.credit(2);
                inB(() -> app.find(3).balance++);
            });
            assertCredited(List.of(2), List.of(1, 3));
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void auditRowsAndVersionsStayWithTheirEntity(boolean isInView) {
        try (App app = App.following(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, shards(app));
            List.of(A, B).forEach(bank -> bank.execute(
                    "CREATE TABLE contract AS SELECT 1 AS id, 0 AS version, 0 AS price",
                    "CREATE TABLE contract_aud (id int, rev int, revtype int, price int)",
                    "CREATE TABLE revinfo (rev int GENERATED BY DEFAULT AS IDENTITY, revtstmp bigint)",
                    "CREATE SEQUENCE revinfo_seq INCREMENT 50",
                    "GRANT ALL ON contract, contract_aud, revinfo, revinfo_seq TO app"));
            Consumer<Runnable> run = isInView ? work -> app.inView(() -> app.run(work)) : app::run;
            for (Runnable change : List.<Runnable>of(() -> findInB(app, Contract.class).price++, () -> inB(
                    () -> app.entities.find(Contract.class, 1, LockModeType.OPTIMISTIC_FORCE_INCREMENT)))) {
                run.accept(() -> {
                    change.run();
                    app.entities.flush();
                    in(A, () -> app.credit(7));
                });
                assertThat(A.ask("SELECT version + (SELECT count(*) FROM contract_aud) FROM contract")).isZero();
                assertThatThrownBy(() -> run.accept(() -> {
                    change.run();
                    in(A, () -> app.find(1).balance++);
                })).hasStackTraceContaining("Create an EntityManager for each shard");
            }
            run.accept(() -> {
                try (EntityManager other = app.factory.createEntityManager()) {
                    inB(() -> other.find(Contract.class, 1).price++);
                    in(A, () -> app.find(2).balance++);
                }
            });
            run.accept(() -> {
                app.credit(3);
                app.entities.lock(findInB(app, Contract.class), LockModeType.PESSIMISTIC_FORCE_INCREMENT);
            });
            assertThat(B.ask("SELECT version FROM contract")).isEqualTo(4);
            assertThat(B.ask("SELECT count(*) FROM contract_aud JOIN revinfo USING (rev)")).isEqualTo(2);
            assertCredited(List.of(2, 3), List.of());
        } finally {
            List.of(A, B).forEach(bank -> bank.execute("DROP TABLE IF EXISTS contract, contract_aud, revinfo",
                    "DROP SEQUENCE IF EXISTS revinfo_seq"));
        }
    }

    @ParameterizedTest
    @CsvSource({"true, true", "true, false", "false, true", "false, false"})
    void aRefreshOrCascadeStaysWithItsEntity(boolean beginsInA, boolean merges) {
        try (App app = App.following(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, beginsInA ? shards(app) : shardsWithoutNull(app));
            List.of(A, B).forEach(bank -> bank.execute("CREATE TABLE ids (name text, next int)",
                    "CREATE TABLE basket AS SELECT 1 AS id", "CREATE TABLE line (id int, basket_id int)",
                    "GRANT ALL ON ids, basket, line TO app"));
            app.run(() -> {
                in(beginsInA ? A : B, () -> app.balance(1));
                Account account = findInB(app, Account.class);
                Basket basket = findInB(app, Basket.class);
                app.entities.refresh(account);
                account.balance++;
                app.balance(1);
                basket.addLine();
                if (merges) {
                    app.entities.merge(basket);
                } else {
                    app.entities.persist(basket);
                }
            });
            assertThat(Stream.of(A, B).map(bank -> bank.ask("SELECT count(*) FROM line"))).containsExactly(0L, 1L);
            assertCredited(List.of(), List.of(1));
        } finally {
            List.of(A, B).forEach(bank -> bank.execute("DROP TABLE IF EXISTS ids, basket, line"));
        }
    }

    @Test
    void aShardThatIsReadOnlyForNowPassesNoWriteOn() {
        try (App app = App.following(Manager.ASSENT)) {
            B.execute("ALTER ROLE app SET default_transaction_read_only = on");
            app.start(Driver.PGJDBC, route(() -> shard, app.open(A), Map.of(B, app.wrap(B, app.pool(B, 1)))));
            for (Runnable write : List.<Runnable>of(() -> app.find(2).balance++, () -> app.find(1).balance++,
                    () -> query(app, 1).balance++)) {
                assertThatThrownBy(() -> app.run(() -> {
                    app.find(1);
                    inB(write);
                })).hasMessageContaining("bank_b is read-only");
            }
            assertThatThrownBy(() -> app.run(() -> {
                inB(() -> app.find(1).balance++);
                in(A, app.entities::flush);
            })).hasStackTraceContaining("read-only");
            inB(() -> app.jdbc.execute("SET default_transaction_read_only = off"));
            app.run(() -> {
                app.credit(3);
                inB(() -> app.find(4).balance++);
            });
            assertCredited(List.of(3), List.of(4));
        } finally {
            B.execute("ALTER ROLE app RESET default_transaction_read_only");
        }
    }

    private void startWithTags(App app) {
        app.start(Driver.PGJDBC, shards(app));
        List.of(A, B).forEach(bank ->
                bank.execute("CREATE TABLE customer_tags (id int, tags text)", "GRANT ALL ON customer_tags TO app"));
    }

    private <T> T findInB(App app, Class<T> type) {
        List<T> found = new ArrayList<>();
        inB(() -> found.add(app.entities.find(type, 1)));
        return found.get(0);
    }

    private void creditReferenceFromB(App app, int id) {
        shard = B;
        Account reference = app.entities.getReference(Account.class, id);
        shard = null;
        Hibernate.unproxy(reference, Account.class).balance++;
    }

    private static Account query(App app, int id) {
        return app.entities.createQuery("FROM Account WHERE id = " + id, Account.class).getSingleResult();
    }
}
