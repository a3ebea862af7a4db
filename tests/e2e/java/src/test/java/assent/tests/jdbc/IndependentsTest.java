package assent.tests.jdbc;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.spring.AssentTransactionManager;
import assent.tests.Bank;
import assent.tests.Driver;
import com.p6spy.engine.spy.P6DataSource;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.UUID;
import javax.sql.DataSource;
import net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.provider.jdbc.JdbcLockProvider;
import net.javacrumbs.shedlock.provider.jdbctemplate.JdbcTemplateLockProvider;
import org.jobrunr.jobs.mappers.JobMapper;
import org.jobrunr.scheduling.JobScheduler;
import org.jobrunr.storage.StorageProvider;
import org.jobrunr.storage.sql.common.SqlStorageProviderFactory;
import org.jobrunr.utils.mapper.gson.GsonJsonMapper;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.beans.factory.support.DefaultListableBeanFactory;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.jdbc.support.incrementer.MySQLMaxValueIncrementer;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;

/** A library's own transaction stays independent, as under Spring's own manager. */
class IndependentsTest {
    private static final String COUNT_JOBS = "SELECT count(*) FROM jobrunr_jobs";

    private Rig rig;
    private DataSource source;
    private JdbcTemplate jdbc;
    private PlatformTransactionManager manager;
    private TransactionTemplate spring;

    /** The set-up "control" has no Assent. */
    private void open(Driver driver, String setUp, boolean autoCommit) {
        rig = new Rig(driver);
        rig.pool.setJdbcUrl(rig.bank.adminUrl());
        rig.pool.setMaximumPoolSize(3);
        rig.pool.setAutoCommit(autoCommit);
        source = switch (setUp) {
            case "control" -> rig.pool;
            case "lazy", "lazy bean" -> {
                LazyConnectionDataSourceProxy lazy = new LazyConnectionDataSourceProxy(rig.source);
                lazy.setDefaultAutoCommit(autoCommit);
                yield lazy;
            }
            case "spy" -> new P6DataSource(rig.source);
            default -> rig.source;
        };
        AssentTransactionManager own = new AssentTransactionManager(rig.assent);
        if (setUp.endsWith("bean")) {
            DefaultListableBeanFactory beans = new DefaultListableBeanFactory();
            beans.registerSingleton("source", source);
            own.setBeanFactory(beans);
            own.afterSingletonsInstantiated();
        }
        manager = setUp.equals("control") ? new JdbcTransactionManager(source) : own;
        spring = new TransactionTemplate(manager);
        jdbc = new JdbcTemplate(source);
    }

    @AfterEach
    void close() throws Exception {
        rig.close();
        rig.bank.execute("DROP VIEW IF EXISTS jobrunr_jobs_stats", "DROP TABLE IF EXISTS ids, shedlock, jobrunr_jobs, "
                + "jobrunr_recurring_jobs, jobrunr_backgroundjobservers, jobrunr_metadata, jobrunr_migrations");
    }

    /** Runs the library between two writes, once before a rollback and once before a commit. */
    private void assertLeavesTheTransactionAlone(Runnable library) {
        for (boolean commits : new boolean[] {false, true}) {
            rig.bank.reset();
            spring.executeWithoutResult(status -> {
                jdbc.update(Rig.DEBIT);
                library.run();
                jdbc.update(Rig.DEBIT);
                if (!commits) {
                    status.setRollbackOnly();
                }
            });
            assertThat(rig.bank.settledBalance(1)).isEqualTo(Bank.OPENING_BALANCE - (commits ? 2 : 0));
        }
        assertThat(rig.pool.getHikariPoolMXBean().getActiveConnections()).isZero();
    }

    private static StorageProvider openStorage(DataSource source) {
        StorageProvider storage = SqlStorageProviderFactory.using(source);
        storage.setJobMapper(new JobMapper(new GsonJsonMapper()));
        return storage;
    }

    private static void enqueue(StorageProvider storage) {
        new JobScheduler(storage).enqueue(() -> System.out.println("mail"));
    }

    @ParameterizedTest
    @CsvSource({"PGJDBC, control, true", "PGJDBC, plain, true", "PGJDBC, lazy bean, true", "PGJDBC, spy, false",
        "MARIADB, plain, true"})
    void aJobSurvivesTheRollback(Driver driver, String setUp, boolean autoCommit) {
        open(driver, setUp, autoCommit);
        try (StorageProvider storage = openStorage(source)) {
            assertLeavesTheTransactionAlone(() -> enqueue(storage));
            assertThat(rig.bank.ask(COUNT_JOBS)).isEqualTo(2);
        }
    }

    @Test
    void aRetryDoesNotDoubleAJob() {
        open(Driver.PGJDBC, "plain", true);
        try (StorageProvider storage = openStorage(source)) {
            assertThatThrownBy(() -> rig.assent.retry(() -> spring.executeWithoutResult(status -> {
                enqueue(storage);
                jdbc.execute("DO 'BEGIN RAISE serialization_failure; END'");
            }))).hasMessageContaining("serialization_failure");
            assertThat(rig.bank.ask(COUNT_JOBS)).isEqualTo(1);
        }
    }

    @Test
    void aLibraryCannotCommitTheConnectionThatSpringShares() {
        open(Driver.PGJDBC, "plain", true);
        try (StorageProvider storage = openStorage(new TransactionAwareDataSourceProxy(source))) {
            assertThatThrownBy(() -> spring.executeWithoutResult(status -> enqueue(storage)))
                    .hasStackTraceContaining("commit()");
            assertThat(rig.bank.ask(COUNT_JOBS)).isZero();
        }
    }

    @ParameterizedTest
    @CsvSource({"PGJDBC, control, true", "PGJDBC, plain, true", "PGJDBC, lazy, false", "PGJDBC, lazy bean, true",
        "CONNECTOR_J, plain, false", "MARIADB, spy, true"})
    void aLockIsVisibleAtOnce(Driver driver, String setUp, boolean autoCommit) {
        open(driver, setUp, autoCommit);
        rig.bank.execute("CREATE TABLE shedlock (name varchar(64) PRIMARY KEY, lock_until timestamp(3) NULL, "
                + "locked_at timestamp(3) NULL, locked_by varchar(255))");
        for (LockProvider locks : List.of(new JdbcLockProvider(source), new JdbcTemplateLockProvider(source),
                new JdbcTemplateLockProvider(jdbc, manager))) {
            assertLeavesTheTransactionAlone(() -> {
                LockConfiguration lock = new LockConfiguration(
                        Instant.now(), UUID.randomUUID().toString(), Duration.ofHours(1), Duration.ZERO);
                new DefaultLockingTaskExecutor(locks).executeWithLock((Runnable) () -> {
                    assertThat(new JdbcLockProvider(rig.pool).lock(lock)).isEmpty();
                    assertThat(locks.lock(lock)).isEmpty();
                }, lock);
                assertThat(new JdbcLockProvider(rig.pool).lock(lock)).isPresent();
            });
        }
        assertThat(rig.bank.ask("SELECT count(*) FROM shedlock")).isEqualTo(6);
    }

    /** Returns what Spring Batch takes its ids from on MySQL. */
    private MySQLMaxValueIncrementer createIncrementer() {
        rig.bank.execute("CREATE TABLE ids (id bigint NOT NULL)", "INSERT INTO ids VALUES (0)");
        return new MySQLMaxValueIncrementer(source, "ids", "id");
    }

    @Tag("mysql")
    @ParameterizedTest
    @CsvSource({"CONNECTOR_J, control, true", "CONNECTOR_J, plain, true", "CONNECTOR_J, spy, false",
        "MARIADB, plain, false"})
    void anIdSurvivesTheRollback(Driver driver, String setUp, boolean autoCommit) {
        open(driver, setUp, autoCommit);
        MySQLMaxValueIncrementer ids = createIncrementer();
        Long first = spring.execute(status -> ids.nextLongValue());
        assertThat(first).isEqualTo(1);
        assertLeavesTheTransactionAlone(ids::nextLongValue);
        assertThat(rig.bank.ask("SELECT id FROM ids")).isEqualTo(3);
    }

    @Tag("mysql")
    @ParameterizedTest
    @CsvSource({"plain", "lazy", "lazy bean"})
    void anIdFromTheSharedConnectionRollsBack(String setUp) {
        open(Driver.CONNECTOR_J, setUp, true);
        MySQLMaxValueIncrementer ids = createIncrementer();
        ids.setUseNewConnection(false);
        spring.executeWithoutResult(status -> {
            assertThat(ids.nextLongValue()).isEqualTo(1);
            jdbc.update(Rig.DEBIT);
            status.setRollbackOnly();
        });
        assertThat(rig.bank.ask("SELECT id FROM ids")).isZero();
    }

    @Test
    void theRefusalOfAnotherLibraryNamesARemedy() {
        open(Driver.PGJDBC, "plain", true);
        Runnable library = () -> new TransactionTemplate(new JdbcTransactionManager(source))
                .executeWithoutResult(status -> jdbc.update("UPDATE accounts SET balance = balance + 1 WHERE id = 2"));
        assertThatThrownBy(() -> spring.executeWithoutResult(status -> library.run()))
                .hasStackTraceContaining("Propagation.NOT_SUPPORTED");

        TransactionTemplate suspended = new TransactionTemplate(manager);
        suspended.setPropagationBehavior(TransactionDefinition.PROPAGATION_NOT_SUPPORTED);
        assertLeavesTheTransactionAlone(() -> suspended.executeWithoutResult(status -> library.run()));
        assertThat(rig.bank.balance(2)).isEqualTo(Bank.OPENING_BALANCE + 1);
    }
}
