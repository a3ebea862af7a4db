package assent.tests.routing;

import static assent.tests.Bank.OPENING_BALANCE;
import static assent.tests.Stage.A;
import static assent.tests.Stage.B;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.tests.Bank;
import assent.tests.Driver;
import assent.tests.routing.App.Manager;
import com.zaxxer.hikari.HikariDataSource;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;

/** Replicas that are wrapped under their primary's resource name. */
class ReplicaNameTest extends RouterTestBase {
    private static final Bank REPLICA = new Bank("replica", Driver.PGJDBC);

    @ParameterizedTest
    @CsvSource({"SPRING, true", "ASSENT, true", "ASSENT, false"})
    void aReadAfterAWriteStaysOnThePrimary(Manager manager, boolean isReadOnly) {
        try (App app = new App(manager)) {
            HikariDataSource pool = app.pool(A, 1);
            pool.setJdbcUrl(A.url().replace("127.0.0.1", "localhost"));
            pool.setReadOnly(isReadOnly);
            app.start(Driver.PGJDBC, route(() -> shard, app.open(A), Map.of(REPLICA, app.wrap(A, pool))));
            app.run(() -> {
                app.credit(1);
                in(REPLICA, () -> assertThat(app.balance(1)).isEqualTo(OPENING_BALANCE + 1));
                in(REPLICA, () -> app.find(2).balance++);
            });
            assertCredited(List.of(1, 2), List.of());
        }
    }

    @ParameterizedTest
    @EnumSource
    void aRouterMayAlternateBetweenTwoReplicas(Manager manager) {
        try (App app = new App(manager)) {
            AtomicInteger turn = new AtomicInteger();
            app.start(Driver.PGJDBC, new LazyConnectionDataSourceProxy(route(() -> turn.getAndIncrement() % 2,
                    app.open(A), Map.of(0, openReplica(app), 1, openReplica(app)))));
            app.balance(1); // Let the proxy read its defaults, as Hibernate's usual start does.
            for (int i = 0; i < 3; i++) {
                app.run(template -> template.setReadOnly(true), () -> {
                    assertThat(app.entities.createQuery("FROM Account", Account.class).getResultList()).hasSize(100);
                    assertThat(app.balance(1)).isEqualTo(OPENING_BALANCE);
                });
            }
        }
    }

    @Test
    void aReadGoesToTheReplicasOwnShard() {
        try (App app = App.following(Manager.ASSENT)) {
            app.startWithoutJpa(route(() -> shard, app.open(A), Map.of(B, app.open(B), REPLICA, openReplica(app))));
            app.run(() -> {
                app.credit(1);
                inB(() -> app.credit(2));
                in(REPLICA, () -> assertThat(app.balance(1)).isEqualTo(OPENING_BALANCE + 1));
            });
            assertCredited(List.of(1), List.of(2));
        }
    }

    @Test
    void aPoolForAnotherSchemaIsNoReplica() {
        try (App app = App.following(Manager.ASSENT)) {
            HikariDataSource tenant = app.pool(A, 1);
            tenant.setSchema("pg_catalog");
            app.startWithoutJpa(route(() -> shard, app.open(A), Map.of(B, app.wrap(A, tenant))));
            assertThatThrownBy(() -> app.run(() -> {
                app.credit(1);
                inB(() -> app.balance(1));
            })).hasStackTraceContaining("give each pool a resource of its own");
            assertCredited(List.of(), List.of());
        }
    }

    private static DataSource openReplica(App app) {
        HikariDataSource pool = app.pool(A, 1);
        pool.setReadOnly(true);
        return app.wrap(A, pool);
    }
}
