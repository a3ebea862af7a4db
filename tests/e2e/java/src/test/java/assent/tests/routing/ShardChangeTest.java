package assent.tests.routing;

import static assent.tests.Bank.OPENING_BALANCE;
import static assent.tests.Stage.A;
import static assent.tests.Stage.B;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import assent.tests.Driver;
import assent.tests.routing.App.Manager;
import jakarta.persistence.EntityManager;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** The property assent.shard-change. */
class ShardChangeTest extends RouterTestBase {
    private static final String PROPERTY = "assent.shard-change";

    @ParameterizedTest
    @CsvSource({"SPRING, true", "SPRING, false", "ASSENT, true", "ASSENT, false"})
    void stayIgnoresAKeyThatIsReset(Manager manager, boolean hasJpa) {
        try (App app = new App(manager)) {
            app.setProperty(PROPERTY, "stay");
            if (hasJpa) {
                app.start(Driver.PGJDBC, shardsWithoutNull(app));
            } else {
                app.startWithoutJpa(new LazyConnectionDataSourceProxy(shards(app)));
            }
            inB(() -> app.run(() -> {
                app.credit(1);
                shard = A;
                assertThat(app.balance(1)).isEqualTo(OPENING_BALANCE + 1);
                app.credit(2);
                app.runNew(() -> app.credit(3));
                if (hasJpa) {
                    app.entities.merge(app.find(4)).balance++;
                    app.entities.persist(new Account(101));
                }
            }));
            assertCredited(List.of(3), hasJpa ? List.of(1, 2, 4) : List.of(1, 2));
            assertThat(B.ask("SELECT count(*) FROM accounts WHERE id = 101")).isEqualTo(hasJpa ? 1 : 0);
        }
    }

    @ParameterizedTest
    @CsvSource({"stay, true", "stay, false", "'', true", "'', false"})
    void onlyFollowCommitsIfSpringWouldHaveBegunElsewhere(String change, boolean isLazy) {
        try (App app = new App(Manager.ASSENT)) {
            app.setProperty(PROPERTY, change);
            app.start(Driver.PGJDBC, isLazy ? new LazyConnectionDataSourceProxy(shards(app)) : shards(app));
            Runnable work = () -> app.run(() -> {
                inB(() -> app.balance(1));
                app.find(1).balance++;
            });
            if (isLazy) {
                work.run();
            } else {
                assertThatThrownBy(work::run).hasMessageContaining("put a LazyConnectionDataSourceProxy");
                assertThatThrownBy(() -> app.serve(work)).hasStackTraceContaining("LazyConnectionDataSourceProxy");
            }
            assertCredited(List.of(), isLazy ? List.of(1) : List.of());
        }
    }

    @Test
    void stayLetsEachMethodOfAServiceChoose() {
        try (App app = new App(Manager.ASSENT)) {
            app.setProperty(PROPERTY, "stay");
            app.start(Driver.PGJDBC, shards(app));
            app.serve(() -> {
                inB(() -> app.run(() -> app.find(1).balance++));
                app.run(() -> app.find(2).balance++);
            });
            app.serve(() -> app.inView(() -> {
                inB(() -> app.run(() -> app.find(3).balance++));
                app.run(() -> {});
            }));
            assertCredited(List.of(2), List.of(1, 3));
        }
    }

    @ParameterizedTest
    @CsvSource({"stay, true", "stay, false", "'', true", "'', false"})
    void aJoinedRequestMayChooseUntilItsMethodBegins(String change, boolean hasJpa) {
        try (App app = new App(Manager.ASSENT)) {
            app.setProperty(PROPERTY, change);
            if (hasJpa) {
                app.start(Driver.PGJDBC, shards(app));
            } else {
                app.startWithoutJpa(shards(app));
            }
            app.serveRequest(() -> inB(() -> app.run(() -> app.credit(1))));
            app.serveRequest(() -> {
                app.run(() -> {});
                inB(() -> app.credit(2));
            });
            assertThatThrownBy(() -> app.serveRequest(() -> app.run(() -> inB(() -> app.run(() -> app.credit(3))))))
                    .hasStackTraceContaining("LazyConnectionDataSourceProxy");
            assertCredited(List.of(), List.of(1, 2));
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"stay", ""})
    void aJoinedRequestNeverStaysWhereSpringWouldChooseAgain(String change) {
        try (App app = new App(Manager.ASSENT)) {
            app.setProperty(PROPERTY, change);
            app.startWithoutJpa(new LazyConnectionDataSourceProxy(shards(app)));
            for (Runnable later : List.<Runnable>of(() -> app.run(() -> app.credit(2)), () -> app.balance(2))) {
                Throwable failure = catchThrowable(() -> app.serveRequest(() -> {
                    inB(() -> app.run(() -> app.credit(1)));
                    later.run();
                }));
                assertCredited(List.of(), List.of());
                assertThat(failure).hasStackTraceContaining("a joined request is one transaction");
            }
            app.serveRequest(() -> {
                inB(() -> app.run(() -> app.credit(3)));
                app.run(() -> {
                    inB(() -> app.credit(4));
                    app.credit(5);
                    TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                        @Override
                        public void beforeCommit(boolean isReadOnly) {
                            app.run(() -> app.credit(6));
                        }
                    });
                });
            });
            assertCredited(List.of(), List.of(3, 4, 5, 6));
        }
    }

    @Test
    void stayKeepsEachEntityInItsOwnShard() {
        try (App app = new App(Manager.ASSENT)) {
            app.setProperty(PROPERTY, "stay");
            app.start(Driver.PGJDBC, shards(app));
            app.run(() -> {
                try (EntityManager other = app.factory.createEntityManager()) {
                    inB(() -> other.find(Account.class, 1).balance++);
                    app.find(2).balance++;
                }
            });
            assertThatThrownBy(() -> app.inView(() -> {
                inB(() -> app.find(3));
                app.run(() -> {
                    app.credit(4);
                    inB(() -> app.find(3).balance++);
                    inB(app.entities::flush);
                });
            })).hasMessageContaining("Account from bank_b, and would write it to bank_a");
            assertCredited(List.of(2), List.of(1));
        }
    }

    @Test
    void followTransfersBetweenShards() {
        try (App app = new App(Manager.ASSENT)) {
            app.setProperty(PROPERTY, "follow");
            app.start(Driver.PGJDBC, shards(app));
            Runnable transfer = () -> {
                in(A, () -> app.credit(1));
                inB(() -> app.credit(2));
                in(A, () -> app.find(3).balance++);
                inB(() -> app.find(4).balance++);
            };
            app.runAndFail(transfer);
            app.run(transfer);
            assertCredited(List.of(1, 3), List.of(2, 4));
        }
    }

    @Test
    void withoutItAChangeOfTheKeyIsRefused() {
        try (App app = new App(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, shards(app));
            for (Runnable work : List.<Runnable>of(() -> app.credit(2), () -> app.balance(2), () -> app.find(2),
                    () -> app.entities.persist(new Account(101)))) {
                assertThatThrownBy(() -> inB(() -> app.run(() -> {
                    app.credit(1);
                    in(A, work);
                }))).hasMessageContainingAll("shard bank_b", "to bank_a", PROPERTY + "=stay", PROPERTY + "=follow");
            }
            inB(() -> app.run(() -> {
                app.find(3).balance++;
                shard = A; // No statement has this key, because the flush follows the entity.
            }));
            assertCredited(List.of(), List.of(3));
        }
    }

    @Test
    void followRefusesAWriteUnderANullKeyOutsideOfTheDefaultShard() {
        try (App app = new App(Manager.ASSENT)) {
            app.setProperty(PROPERTY, "follow");
            app.start(Driver.PGJDBC, shards(app));
            for (Runnable write : List.<Runnable>of(() -> app.credit(2), () -> app.find(2).balance++,
                    () -> app.entities.persist(new Account(101)))) {
                assertThatThrownBy(() -> app.run(() -> {
                    inB(() -> app.credit(1));
                    write.run();
                })).hasMessageContaining("key is now null");
            }
            app.run(() -> {
                app.credit(3);
                inB(() -> app.find(4).balance++);
                app.credit(5);
            });
            assertCredited(List.of(3, 5), List.of(4));
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void followNeedsANullKeyForATransferIntoTheDefaultShard(boolean hasNull) {
        try (App app = new App(Manager.ASSENT)) {
            app.setProperty(PROPERTY, "follow");
            app.startWithoutJpa(hasNull ? shards(app) : shardsWithoutNull(app));
            Runnable transfer = () -> {
                inB(() -> app.credit(1));
                in(A, () -> app.credit(2));
            };
            if (hasNull) {
                app.run(transfer);
                assertCredited(List.of(2), List.of(1));
            } else {
                assertThatThrownBy(() -> app.run(transfer)).hasMessageContaining("return null without one")
                        .hasMessageNotContaining("=stay");
                assertCredited(List.of(), List.of());
            }
        }
    }

    @Test
    void refusesAnUnknownValue() {
        try (App app = new App(Manager.ASSENT)) {
            app.setProperty(PROPERTY, "first");
            assertThatThrownBy(() -> app.startWithoutJpa(shards(app))).hasStackTraceContaining(PROPERTY);
        }
    }
}
