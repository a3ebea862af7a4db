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
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;
import javax.sql.DataSource;
import org.hibernate.Session;
import org.hibernate.SessionFactory;
import org.hibernate.resource.transaction.backend.jta.internal.JtaTransactionCoordinatorBuilderImpl;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.jdbc.datasource.lookup.IsolationLevelDataSourceRouter;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Shards and replicas behind Spring's routers. bank_a is the default or primary, and bank_b the other one. */
class RouterTest {
    private volatile Bank shard;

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
        try (App app = new App(Manager.ASSENT)) {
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
        try (App app = new App(manager)) {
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
            assertThat(List.of(A.ask(query), B.ask(query))).containsExactly(102L + 103, 101L);
            assertCredited(List.of(1), List.of());
        }
    }

    @Test
    void aTransactionMayChooseTheDefaultAfterItsBegin() {
        try (App app = new App(Manager.ASSENT)) {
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
    void aUnitMayHaveItsOwnCoordinator() {
        try (App app = new App(Manager.ASSENT)) {
            app.settings.put("hibernate.transaction.coordinator_class", new JtaTransactionCoordinatorBuilderImpl() {});
            SessionFactory sessions = app.startNative(shards(app));
            inB(() -> app.run(() -> {
                sessions.getCurrentSession().find(Account.class, 1).balance++;
                app.credit(2);
            }));
            assertCredited(List.of(), List.of(1, 2));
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

    private void inB(Runnable work) {
        shard = B;
        try {
            work.run();
        } finally {
            shard = null;
        }
    }

    private AbstractRoutingDataSource shards(App app) {
        return route(() -> shard, app.open(A), Map.of(B, app.open(B)));
    }

    private static AbstractRoutingDataSource route(Supplier<?> key, DataSource fallback, Map<Object, Object> targets) {
        AbstractRoutingDataSource router = new AbstractRoutingDataSource() {
            @Override
            protected Object determineCurrentLookupKey() {
                return key.get();
            }
        };
        router.setTargetDataSources(targets);
        router.setDefaultTargetDataSource(fallback);
        router.afterPropertiesSet();
        return router;
    }

    private static void assertCredited(List<Integer> inA, List<Integer> inB) {
        for (int id = 1; id <= 6; id++) {
            assertThat(List.of(A.balance(id) - OPENING_BALANCE, B.balance(id) - OPENING_BALANCE)).as("account " + id)
                    .containsExactly(inA.contains(id) ? 1L : 0L, inB.contains(id) ? 1L : 0L);
        }
    }
}
