package assent.tests.jdbc;

import static assent.tests.jdbc.Rig.run;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.Assent;
import assent.AssentException;
import assent.internal.rules.Pools;
import assent.tests.Bank;
import assent.tests.Stage;
import com.p6spy.engine.spy.P6DataSource;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.transaction.UserTransaction;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.apache.commons.dbcp2.BasicDataSource;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Transactions that share no row, but use two pools in opposite order. */
@Tag("mysql")
class PoolsTest {
    enum Kind { HIKARI, SPIED_HIKARI, DBCP, TOMCAT }

    private final Assent assent = Assent.open();
    private final ExecutorService threads = Executors.newCachedThreadPool();
    private final List<AutoCloseable> pools = new ArrayList<>();
    private final List<SQLException> errors = new CopyOnWriteArrayList<>();

    @BeforeEach
    void reset() {
        Stage.reset();
    }

    @AfterEach
    void close() throws Exception {
        threads.shutdownNow();
        for (AutoCloseable pool : pools) {
            pool.close();
        }
        assent.close();
    }

    @ParameterizedTest
    @EnumSource
    void oneTransactionGivesWayAndIsRepeated(Kind kind) throws Exception {
        DataSource a = open(kind, Stage.A, 1, Stage.PATIENCE);
        DataSource m = open(kind, Stage.M, 1, Stage.PATIENCE);
        CountDownLatch hasFirst = new CountDownLatch(2);
        // Let the repetition wait for the other transaction, because it would deadlock again if it overtook that.
        CompletableFuture<Integer> winner = new CompletableFuture<>();
        List<Future<Integer>> runs = Stream.of(credit(1, a, hasFirst, m, winner), credit(2, m, hasFirst, a, winner))
                .map(work -> threads.submit(() -> {
                    int count = work.call();
                    winner.complete(count);
                    return count;
                }))
                .toList();
        assertThat(List.of(runs.get(0).get(), runs.get(1).get())).containsExactlyInAnyOrder(1, 2);
        assertThat(errors).hasSize(1);
        assertThat(errors.get(0).getSQLState()).isEqualTo("40001");
        assertThat(errors.get(0).getMessage()).contains("pools of bank_a and bank_m", "same order");
        assertThat(((AssentException) errors.get(0).getCause()).code()).isEqualTo(AssentException.Code.DEADLOCK);
        assertCredited(2);
    }

    @Test
    void onlyTheWaitThatCompletesACycleIsRefused() {
        List<Pools.Member> members = Stream.generate(Pools.Member::new).limit(4).toList();
        List<Object> held = Stream.generate(Object::new).limit(4).toList();
        List<Pools.Claim> claims = new ArrayList<>();
        for (int i = 0; i < 4; i++) {
            claims.add(members.get(i).request("held", held.get(i), 1));
            claims.get(i).stopWaiting(true);
        }
        for (int i : List.of(3, 2, 1)) { // 3 waits for 1, and the others in a circle.
            members.get(i).request("wanted", held.get((i + 1) % 3), 1);
        }
        assertThatThrownBy(() -> members.get(0).request("wanted", held.get(1), 1)).hasMessageContaining("deadlock");
        claims.forEach(Pools.Claim::release);
    }

    @Test
    void aBurstCommits() throws Exception {
        DataSource a = open(Kind.HIKARI, Stage.A, 4, Stage.PATIENCE);
        DataSource m = open(Kind.HIKARI, Stage.M, 4, Stage.PATIENCE);
        CountDownLatch hasFirst = new CountDownLatch(8);
        List<Future<Integer>> requests = new ArrayList<>();
        for (int id = 1; id <= 20; id++) {
            requests.add(threads.submit(id % 2 == 0 ? credit(id, a, hasFirst, m) : credit(id, m, hasFirst, a)));
        }
        for (Future<Integer> request : requests) {
            request.get();
        }
        assertThat(errors).isNotEmpty();
        assertCredited(20);
    }

    @Test
    void aConnectionFromOutsideWillComeBack() throws Exception {
        DataSource a = open(Kind.HIKARI, Stage.A, 2, Stage.PATIENCE);
        DataSource m = open(Kind.HIKARI, Stage.M, 1, Stage.PATIENCE);
        Connection outside = a.getConnection();
        CountDownLatch hasFirst = new CountDownLatch(2);
        Future<Integer> one = threads.submit(credit(1, a, hasFirst, m));
        Future<Integer> other = threads.submit(credit(2, m, hasFirst, a));
        Stage.eventually("both wait", () -> hasFirst.getCount() == 0 && countWaiting(a) + countWaiting(m) == 2);
        outside.close();
        assertThat(List.of(one.get(), other.get())).containsExactly(1, 1);
        assertCredited(2);
    }

    @ParameterizedTest
    @EnumSource(names = {"HIKARI", "DBCP", "TOMCAT"})
    void aPoolsOwnTimeoutIsTemporary(Kind kind) throws Exception {
        DataSource a = open(kind, Stage.A, 1, Duration.ofMillis(250));
        DataSource m = open(Kind.HIKARI, Stage.M, 1, Stage.PATIENCE);
        List<Connection> outside = new ArrayList<>();
        Stage.eventually("the pool has a connection", () -> {
            try {
                return outside.add(a.getConnection());
            } catch (SQLException slowStart) {
                return false;
            }
        });
        Future<Integer> request = threads.submit(credit(1, m, new CountDownLatch(1), a));
        Stage.eventually("the pool gives up", () -> !errors.isEmpty());
        outside.get(0).close();
        assertThat(request.get()).isGreaterThan(1);
        assertCredited(1);
    }

    private Callable<Integer> credit(int id, DataSource first, CountDownLatch hasFirst, DataSource second) {
        return credit(id, first, hasFirst, second, CompletableFuture.completedFuture(0));
    }

    /** Returns work that credits an account in both banks, and returns the number of its runs. */
    private Callable<Integer> credit(
            int id, DataSource first, CountDownLatch hasFirst, DataSource second, Future<?> beforeRepetition) {
        String sql = "UPDATE accounts SET balance = balance + 1 WHERE id = " + id;
        UserTransaction transaction = assent.userTransaction();
        int[] runs = {0};
        return () -> assent.retry(50, () -> {
            if (++runs[0] > 1) {
                beforeRepetition.get();
            }
            transaction.begin();
            try {
                run(first.getConnection(), sql);
                hasFirst.countDown();
                hasFirst.await();
                run(second.getConnection(), sql);
            } catch (SQLException e) {
                errors.add(e);
                transaction.rollback();
                throw e;
            }
            transaction.commit();
            return runs[0];
        });
    }

    private static void assertCredited(int accounts) {
        for (Bank bank : List.of(Stage.A, Stage.M)) {
            assertThat(bank.ask("SELECT count(*) FROM accounts WHERE balance = " + (Bank.OPENING_BALANCE + 1)))
                    .isEqualTo(accounts);
        }
    }

    private static int countWaiting(DataSource source) throws SQLException {
        return source.unwrap(HikariDataSource.class).getHikariPoolMXBean().getThreadsAwaitingConnection();
    }

    private DataSource open(Kind kind, Bank bank, int limit, Duration wait) {
        return assent.dataSource(bank.resource(), switch (kind) {
            case HIKARI, SPIED_HIKARI -> {
                HikariDataSource pool = bank.pool();
                pool.setMaximumPoolSize(limit);
                pool.setConnectionTimeout(wait.toMillis());
                pools.add(pool);
                yield kind == Kind.HIKARI ? pool : new P6DataSource(pool);
            }
            case DBCP -> {
                BasicDataSource pool = new BasicDataSource();
                pool.setUrl(bank.url());
                pool.setMaxTotal(limit);
                pool.setMaxWait(wait);
                pools.add(pool);
                yield pool;
            }
            case TOMCAT -> {
                var pool = new org.apache.tomcat.jdbc.pool.DataSource();
                pool.setUrl(bank.url());
                pool.setDriverClassName(bank.driver().choose("org.postgresql.Driver", "com.mysql.cj.jdbc.Driver"));
                pool.setInitialSize(0);
                pool.setMinIdle(0);
                pool.setMaxIdle(limit);
                pool.setMaxActive(limit);
                pool.setMaxWait((int) wait.toMillis());
                pools.add(pool::close);
                yield pool;
            }
        });
    }
}
