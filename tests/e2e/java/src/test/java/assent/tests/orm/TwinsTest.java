package assent.tests.orm;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.junit.jupiter.api.Named.named;
import static org.springframework.transaction.event.TransactionPhase.AFTER_COMMIT;
import static org.springframework.transaction.event.TransactionPhase.AFTER_ROLLBACK;
import static org.springframework.transaction.event.TransactionPhase.BEFORE_COMMIT;

import assent.Assent;
import assent.tests.Bank;
import assent.tests.Driver;
import assent.tests.Stage;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.persistence.EntityManager;
import jakarta.persistence.LockModeType;
import jakarta.persistence.OptimisticLockException;
import jakarta.transaction.RollbackException;
import java.sql.Connection;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.hibernate.FlushMode;
import org.hibernate.Session;
import org.hibernate.SessionFactory;
import org.hibernate.StatelessSession;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.Named;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.orm.jpa.EntityManagerProxy;
import org.springframework.orm.jpa.ExtendedEntityManagerCreator;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Runs the options of Spring and Hibernate under Assent's manager and under Spring's own, and compares them. */
@Tag("mysql")
@TestInstance(TestInstance.Lifecycle.PER_CLASS)
class TwinsTest {
    private final Assent assent = Assent.open();
    private final Bank mariadb = Driver.MARIADB.bank();
    private final Map<Bank, List<Twin>> twins = Map.of(
            Stage.A, List.of(new Twin(Stage.A, assent, true), new Twin(Stage.A, null, true)),
            mariadb, List.of(new Twin(mariadb, assent, true), new Twin(mariadb, null, true)));
    private final Twin ours = new Twin(Stage.A, assent, false);

    @AfterAll
    void close() {
        twins.values().forEach(pair -> pair.forEach(Twin::close));
        ours.close();
        assent.close();
    }

    @ParameterizedTest
    @MethodSource({"attributes", "hooks", "flushes", "caches", "views"})
    void behavesAsUnderSpringsOwnManager(Consumer<Twin> program) {
        twins.forEach((bank, pair) -> assertThat(observe(pair.get(0), program))
                .as(bank.resource()).isEqualTo(observe(pair.get(1), program)));
    }

    private static List<Object> observe(Twin twin, Consumer<Twin> program) {
        program.accept(twin.reset());
        assertThat(twin.borrowed()).isZero();
        assertThat(TransactionSynchronizationManager.getResourceMap()).isEmpty();
        List<Object> result = new ArrayList<>(twin.seen);
        result.add(twin.stored());
        return result;
    }

    private static Named<Consumer<Twin>> option(String name, Consumer<Twin> program) {
        return named(name, program);
    }

    static Stream<Named<Consumer<Twin>>> attributes() {
        Stream<Named<Consumer<Twin>>> propagations = Stream.of(Propagation.values()).flatMap(propagation -> Stream.of(
                option(propagation + " alone", t -> t.attempt(() -> t.run(propagation, () -> {
                    t.item().amount++;
                    t.insertWithJdbc(10);
                }))),
                option(propagation + " inside", t -> t.runAndFail(() -> {
                    t.note().amount++;
                    t.run(propagation, () -> {
                        t.item().amount += 2;
                        t.insertWithJdbc(10);
                    });
                }))));
        return Stream.concat(propagations, Stream.of(
                option("swallowed failure of an inner method", t -> t.attempt(() -> t.run(() -> {
                    t.item().amount++;
                    t.runAndFail(() -> t.insertWithJdbc(10));
                }))),
                option("setRollbackOnly()", t -> new TransactionTemplate(t.manager).executeWithoutResult(status -> {
                    t.item().amount++;
                    status.flush();
                    t.readWithJdbc();
                    status.setRollbackOnly();
                })),
                option("isolation", t -> t.runWith(s -> s.setIsolationLevelName("ISOLATION_SERIALIZABLE"), () -> {
                    t.seen.add(t.session().doReturningWork(Connection::getTransactionIsolation));
                    t.run(Propagation.REQUIRES_NEW,
                            () -> t.seen.add(t.session().doReturningWork(Connection::getTransactionIsolation)));
                })),
                option("writer inside a reader",
                        t -> t.runWith(s -> s.setReadOnly(true), () -> t.run(() -> t.item().amount++))),
                option("new writer inside a reader", t -> t.runWith(s -> s.setReadOnly(true), () -> {
                    t.note().amount++;
                    t.run(Propagation.REQUIRES_NEW, () -> t.item().amount += 2);
                })),
                option("reader inside a writer",
                        t -> t.run(() -> t.runWith(s -> s.setReadOnly(true), () -> t.item().amount++))),
                option("timeout", t -> t.runWith(s -> s.setTimeout(200), () -> {
                    t.item().amount++;
                    t.insertWithJdbc(10);
                }))));
    }

    static Stream<Named<Consumer<Twin>>> hooks() {
        return Stream.of(
                option("JDBC in a callback and after the commit", t -> t.run(() -> {
                    t.changeNote(() -> t.insertWithJdbc(10));
                    t.afterCommit(t::readWithJdbc);
                    t.afterCommit(() -> t.run(Propagation.REQUIRES_NEW, () -> t.insertWithJdbc(20)));
                    t.afterCommit(t::readWithJdbc);
                    t.on(AFTER_COMMIT, t::readWithJdbc);
                })),
                option("JDBC in a callback and after the rollback", t -> t.attempt(() -> t.run(() -> {
                    t.changeNote(() -> {
                        t.insertWithJdbc(10);
                        throw new OptimisticLockException();
                    });
                    t.on(AFTER_ROLLBACK, t::readWithJdbc);
                }))),
                option("connection that is never released", t -> {
                    t.run(() -> {
                        DataSourceUtils.getConnection(t.source);
                        t.afterCommit(t::readWithJdbc);
                    });
                    t.runAndFail(() -> {
                        DataSourceUtils.getConnection(t.source);
                        t.on(AFTER_ROLLBACK, t::readWithJdbc);
                    });
                }),
                option("event from a callback",
                        t -> t.run(() -> t.changeNote(() -> t.on(AFTER_COMMIT, () -> t.seen.add(t.stored()))))),
                option("new transaction in a callback", t -> t.run(() -> t.changeNote(
                        () -> t.run(Propagation.REQUIRES_NEW, () -> t.entities.persist(new Item(2, 10)))))),
                option("entity manager in a callback", t -> t.run(() -> {
                    t.changeNote(() -> t.seen.add(t.item().amount));
                    t.afterCommit(() -> t.seen.add(t.note().amount));
                })),
                option("change before the commit", t -> t.run(() -> t.on(BEFORE_COMMIT, () -> t.item().amount++))),
                option("lazy collection after the commit", t -> t.run(() -> {
                    Note note = t.note();
                    t.afterCommit(() -> t.seen.add(note.tags.size()));
                })),
                option("lazy collection in a listener", t -> t.run(() -> {
                    Note note = t.note();
                    t.on(AFTER_COMMIT, () -> t.seen.add(note.tags.size()));
                })),
                option("lazy collection in a listener's new transaction", t -> t.run(() -> {
                    Note note = t.note();
                    t.on(AFTER_COMMIT, () -> t.run(Propagation.REQUIRES_NEW, () -> {
                        t.item().amount += 10 + note.tags.size();
                        note.amount++;
                    }));
                })),
                option("exception after the commit", t -> t.attempt(() -> t.run(() -> {
                    t.item().amount++;
                    t.afterCommit(() -> t.seen.add(1 / t.seen.size()));
                }))),
                option("post-commit listeners", t -> {
                    t.followsCommits = true;
                    t.runAndFail(() -> {
                        t.item().amount++;
                        t.entities.flush();
                    });
                    t.run(() -> t.entities.persist(new Item(2, 10)));
                    t.run(() -> t.entities.remove(t.item()));
                }));
    }

    static Stream<Named<Consumer<Twin>>> flushes() {
        Stream<Named<Consumer<Twin>>> modes = Stream.of(FlushMode.values()).map(mode ->
                option("flush mode " + mode, t -> t.run(() -> {
                    t.session().setHibernateFlushMode(mode);
                    t.item().amount++;
                    t.seen.add(t.entities.createQuery("SELECT sum(amount) FROM Item", Long.class).getSingleResult());
                })));
        return Stream.concat(modes, Stream.of(
                option("batches", t -> t.run(() -> {
                    Stream.of(2, 3, 4).forEach(id -> t.entities.persist(new Item(id, id)));
                    t.jdbc.batchUpdate("UPDATE orm_notes SET amount = amount + 10", "DELETE FROM orm_tags");
                })),
                option("stateless session with its own transaction", t -> t.factory.unwrap(SessionFactory.class)
                        .inStatelessTransaction(TwinsTest::insertThree)),
                option("child session", t -> t.run(() -> {
                    try (Session child = t.session().sessionWithOptions().connection().openSession()) {
                        child.persist(new Item(2, 10));
                        child.flush();
                    }
                })),
                option("extended entity manager", t -> {
                    EntityManager extended =
                            ExtendedEntityManagerCreator.createContainerManagedEntityManager(t.factory);
                    Item item = extended.find(Item.class, 1L);
                    t.run(() -> extended.find(Item.class, 1L).amount++);
                    t.seen.add(item.version);
                    ((EntityManagerProxy) extended).getTargetEntityManager().close();
                }),
                option("stream", t -> t.run(() -> {
                    try (Stream<Item> items = t.entities.createQuery("FROM Item", Item.class).getResultStream()) {
                        items.forEach(item -> {
                            item.amount++;
                            t.entities.flush();
                        });
                    }
                })),
                option("lock modes", t -> Stream.of(LockModeType.values()).forEach(mode -> t.run(
                        () -> t.seen.add(t.entities.find(Item.class, 1L, mode).version)))),
                option("optimistic lock that fails", t -> t.attempt(() -> t.run(() -> {
                    t.entities.find(Item.class, 1L, LockModeType.OPTIMISTIC);
                    t.note().amount++;
                    t.jdbc.update("UPDATE orm_items SET version = 7");
                })))));
    }

    private static void insertThree(StatelessSession session) {
        session.setJdbcBatchSize(2);
        Stream.of(2, 3, 4).forEach(id -> session.insert(new Item(id, id)));
    }

    static Stream<Named<Consumer<Twin>>> caches() {
        return Stream.of(
                option("second-level cache", t -> {
                    t.runAndFail(() -> {
                        t.note().amount = 100;
                        t.entities.flush();
                    });
                    t.run(() -> t.note().amount++);
                    t.run(() -> t.seen.add(t.note().amount));
                    t.run(() -> t.entities.createQuery("UPDATE Note SET amount = amount + 10").executeUpdate());
                    t.run(() -> t.seen.add(t.note().amount));
                }),
                option("query cache", t -> Stream.of(1, 2).forEach(round -> t.run(() -> {
                    t.seen.add(t.entities.createQuery("SELECT sum(amount) FROM Item", Long.class)
                            .setHint("org.hibernate.cacheable", true).getSingleResult());
                    t.item().amount++;
                }))));
    }

    static Stream<Named<Consumer<Twin>>> views() {
        return Stream.of(
                option("lazy collection in the view", t -> Twin.inView(t.factory, () -> {
                    t.run(() -> t.note().amount++);
                    t.seen.add(t.note().tags.size());
                })),
                option("writer after a reader in the view", t -> Twin.inView(t.factory, () -> {
                    t.runWith(s -> s.setReadOnly(true), t::item);
                    t.run(() -> t.item().amount++);
                    t.item().amount += 10;
                })),
                option("writer in a reader's listener in the view", t -> Twin.inView(t.factory,
                        () -> t.runWith(s -> s.setReadOnly(true), () -> t.on(AFTER_COMMIT,
                                () -> t.run(Propagation.REQUIRES_NEW, () -> t.item().amount++))))),
                option("no transaction inside one in the view", t -> Twin.inView(t.factory, () -> t.run(() -> {
                    t.item().amount++;
                    t.run(Propagation.NOT_SUPPORTED, () -> t.seen.add(t.item().amount));
                    t.run(Propagation.NOT_SUPPORTED, () -> t.seen.add(t.note().tags.size()));
                }))),
                option("new transaction after the commit in the view", t -> Twin.inView(t.factory, () -> t.run(() -> {
                    t.item().amount++;
                    t.afterCommit(() -> t.run(Propagation.REQUIRES_NEW, () -> t.note().amount += 10));
                    t.on(AFTER_COMMIT, () -> t.run(Propagation.REQUIRES_NEW, () -> t.item().amount += 100));
                }))));
    }

    // Without a twin

    @Test
    void statelessSessionSendsItsLastBatch() {
        ours.reset().run(() -> ours.factory.unwrap(SessionFactory.class).inStatelessSession(TwinsTest::insertThree));
        assertThat(ours.stored()).isEqualTo(9);
    }

    @Test
    void refusesAPoolThatOnlyACallbackUses() throws Exception {
        try (HikariDataSource pool = Stage.B.pool()) {
            Runnable use = () -> new JdbcTemplate(pool).execute("SELECT 1");
            assertThatThrownBy(() -> ours.reset().run(() -> ours.changeNote(use)))
                    .hasMessageContaining("has used a com.zaxxer.hikari.HikariDataSource");
            assertThat(ours.stored()).isZero();

            assent.userTransaction().begin();
            changeInView(use);
            assertThatThrownBy(assent.userTransaction()::commit).hasMessageContaining("assent.outside");
            assertThat(ours.stored()).isZero();

            assertThatThrownBy(() -> ours.run(() -> ours.call(() -> changeInView(use))))
                    .hasMessageContaining("assent.outside");
            assertThat(ours.stored()).isZero();
            assertThat(TransactionSynchronizationManager.getResourceMap()).isEmpty();
            assertThat(pool.getHikariPoolMXBean().getActiveConnections()).isZero();
        }
    }

    @Test
    void eventFromTheLastFlushFollowsAUserTransaction() throws Exception {
        assent.userTransaction().begin();
        changeInView(() -> ours.on(AFTER_COMMIT, () -> ours.seen.add(ours.stored())));
        assent.userTransaction().commit();
        assertThat(ours.seen).containsExactly(1L);

        assent.userTransaction().begin();
        changeInView(() -> {
            ours.on(AFTER_ROLLBACK, () -> ours.seen.add(ours.stored()));
            throw new UnsupportedOperationException();
        });
        assertThatThrownBy(assent.userTransaction()::commit).isInstanceOf(RollbackException.class);
        assertThat(ours.seen).containsExactly(0L);
        assertThat(TransactionSynchronizationManager.isSynchronizationActive()).isFalse();
    }

    @Test
    void serviceRefusesAnEventFromTheLastFlush() {
        assertServiceRefuses("AFTER_COMMIT", () -> changeInView(() -> ours.on(AFTER_COMMIT, ours::readWithJdbc)));
    }

    @Test
    void serviceRefusesAWriteThatAPostCommitListenerFollows() {
        Map.<String, Runnable>of(
                "insert", () -> ours.entities.persist(new Item(2, 10)),
                "update", () -> ours.item().amount++,
                "delete", () -> ours.entities.remove(ours.entities.getReference(Item.class, 1L))
        ).forEach((verb, write) -> assertServiceRefuses("post-commit-" + verb, () -> {
            ours.reset().followsCommits = true;
            ours.run(write);
        }));
        ours.reset().followsCommits = true;
        ours.run(() -> assertThat(ours.call(() -> ours.run(() -> ours.note().amount++)).failure()).isEmpty());
        assertThat(ours.stored()).isOne();
    }

    private void changeInView(Runnable callback) {
        Twin.inView(ours.reset().factory, () -> ours.run(() -> ours.changeNote(callback)));
    }

    private void assertServiceRefuses(String reason, Runnable handler) {
        assertThatThrownBy(() -> ours.run(() -> ours.call(handler)))
                .hasMessageContaining(reason).hasMessageContaining("never learns the outcome");
        assertThat(ours.stored()).isZero();
    }
}
