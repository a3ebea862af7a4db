package assent.tests.routing;

import static assent.tests.Bank.OPENING_BALANCE;
import static assent.tests.Stage.A;
import static assent.tests.Stage.B;
import static jakarta.persistence.LockModeType.PESSIMISTIC_READ;
import static jakarta.persistence.LockModeType.PESSIMISTIC_WRITE;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.tests.Bank;
import assent.tests.Driver;
import assent.tests.routing.App.Manager;
import jakarta.persistence.LockModeType;
import jakarta.persistence.LockTimeoutException;
import jakarta.persistence.PessimisticLockException;
import jakarta.persistence.TypedQuery;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.hibernate.Version;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;

/** JPA's locks with a timeout. On PostgreSQL, Hibernate 7 sets it before the query, and restores it afterwards. */
class RowLockTest extends RouterTestBase {
    static final String TIMEOUT = "jakarta.persistence.lock.timeout";

    private static final int NO_WAIT = 0;
    private static final int FOREVER = -1;
    private static final int SKIP_LOCKED = -2;

    enum Source { POOL, ROUTER, LAZY_ROUTER }

    @Tag("mysql")
    @ParameterizedTest
    @CsvSource({"SPRING, PGJDBC, POOL", "ASSENT, PGJDBC, POOL", "ASSENT, PGJDBC, ROUTER", "ASSENT, PGJDBC, LAZY_ROUTER",
        "ASSENT, CONNECTOR_J, POOL", "ASSENT, MARIADB, ROUTER"})
    void everyModeAndTimeoutCommits(Manager manager, Driver driver, Source source) {
        Bank bank = driver.bank();
        try (App app = new App(manager)) {
            app.settings.put("hibernate.integration.envers.enabled", "false");
            if (driver != Driver.PGJDBC && bank.ask("SELECT version() LIKE '%MariaDB%'") == 1) {
                app.settings.put("hibernate.dialect", "org.hibernate.dialect.MariaDBDialect");
            }
            bank.execute("CREATE TABLE Contract (id int PRIMARY KEY, version int, price bigint)",
                    "INSERT INTO Contract VALUES (1, 0, 0)");
            if (driver == Driver.PGJDBC) {
                bank.execute("GRANT ALL ON Contract TO app");
            }
            start(app, driver, source);
            String show = driver.choose("SHOW lock_timeout", "SELECT @@innodb_lock_wait_timeout");
            String usual = app.jdbc.queryForObject(show, String.class);
            int commits = 0;
            for (LockModeType mode : LockModeType.values()) {
                for (int timeout : List.of(30_000, NO_WAIT, FOREVER, SKIP_LOCKED)) {
                    app.run(() -> {
                        lockInEveryWay(app, mode, timeout);
                        assertThat(app.jdbc.queryForObject(show, String.class)).isEqualTo(usual);
                        app.credit(1);
                    });
                    assertThat(bank.settledBalance(1)).isEqualTo(OPENING_BALANCE + ++commits);
                }
            }
        } finally {
            bank.execute("DROP TABLE IF EXISTS Contract");
        }
    }

    private static void lockInEveryWay(App app, LockModeType mode, int timeout) {
        Map<String, Object> hints = Map.of(TIMEOUT, timeout);
        TypedQuery<Contract> query =
                app.entities.createQuery("FROM Contract", Contract.class).setLockMode(mode).setHint(TIMEOUT, timeout);
        assertThat(query.getResultList()).hasSize(1);
        try (Stream<Contract> rows = query.getResultStream()) {
            assertThat(rows).hasSize(1);
        }
        app.entities.clear();
        assertThat(app.entities.find(Contract.class, 1, mode, hints)).isNotNull();
        if (timeout != SKIP_LOCKED) { // Hibernate refuses that for lock().
            app.entities.clear();
            app.entities.lock(app.entities.find(Contract.class, 1), mode, hints);
        }
        app.entities.clear();
        app.entities.refresh(app.entities.find(Contract.class, 1), mode, hints);
    }

    @ParameterizedTest
    @CsvSource({"SPRING, POOL", "ASSENT, POOL", "ASSENT, LAZY_ROUTER"})
    void anExpiredTimeoutRollsBack(Manager manager, Source source) throws SQLException {
        int timeout = Version.getVersionString().startsWith("6.") ? NO_WAIT : 20; // Version 6 ignores any other.
        try (App app = new App(manager); Connection rival = A.admin(); Statement holder = rival.createStatement()) {
            start(app, Driver.PGJDBC, source);
            holder.execute("BEGIN; SELECT FROM accounts WHERE id = 1 FOR UPDATE");
            for (LockModeType mode : List.of(PESSIMISTIC_READ, PESSIMISTIC_WRITE)) {
                assertThatThrownBy(() -> app.run(() -> {
                    app.credit(2);
                    app.entities.find(Account.class, 1, mode, Map.of(TIMEOUT, timeout));
                })).isInstanceOfAny(PessimisticLockException.class, LockTimeoutException.class);
            }
            app.run(() -> app.credit(3));
            assertCredited(List.of(3), List.of());
        }
    }

    @Test
    void eachShardGetsItsOwnTimeoutBack() {
        try (App app = App.following(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, shards(app));
            Map<String, Object> hints = Map.of(TIMEOUT, 30_000);
            app.run(() -> {
                Account first = app.find(1);
                first.balance++;
                app.jdbc.execute("SET LOCAL lock_timeout = '41s'");
                inB(() -> {
                    app.jdbc.execute("SET LOCAL lock_timeout = '42s'");
                    app.entities.find(Account.class, 2, PESSIMISTIC_WRITE, hints).balance++;
                    app.entities.lock(first, PESSIMISTIC_WRITE, hints);
                    assertThat(app.jdbc.queryForObject("SHOW lock_timeout", String.class)).isEqualTo("42s");
                });
                assertThat(app.jdbc.queryForObject("SHOW lock_timeout", String.class)).isEqualTo("41s");
            });
            assertCredited(List.of(1), List.of(2));
        }
    }

    private void start(App app, Driver driver, Source source) {
        shard = driver.bank();
        DataSource pool = app.open(shard);
        DataSource router = route(() -> shard, app.open(B), Map.of(shard, pool));
        app.start(driver, switch (source) {
            case POOL -> pool;
            case ROUTER -> router;
            case LAZY_ROUTER -> new LazyConnectionDataSourceProxy(router);
        });
    }
}
