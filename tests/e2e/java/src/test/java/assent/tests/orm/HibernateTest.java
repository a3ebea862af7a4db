package assent.tests.orm;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.Assent;
import assent.hibernate.AssentJtaPlatform;
import assent.tests.Bank;
import assent.tests.Driver;
import assent.tests.Stage;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.persistence.OptimisticLockException;
import jakarta.transaction.RollbackException;
import jakarta.transaction.UserTransaction;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.hibernate.Session;
import org.hibernate.SessionFactory;
import org.hibernate.StaleStateException;
import org.hibernate.StatelessSession;
import org.hibernate.cfg.Configuration;
import org.hibernate.dialect.PostgreSQLDialect;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.MethodSource;

/** Hibernate without Spring. */
@Tag("mysql")
@TestInstance(TestInstance.Lifecycle.PER_CLASS)
class HibernateTest {
    private final Assent assent = Assent.open();
    private final UserTransaction transaction = assent.userTransaction();
    private final List<HikariDataSource> pools = new ArrayList<>();
    private final Map<Bank, SessionFactory> factories = new HashMap<>();
    private SessionFactory partner;

    @AfterEach
    void leaveTransaction() throws Exception {
        if (assent.findTransaction().isPresent()) {
            transaction.rollback();
        }
    }

    @AfterAll
    void close() {
        factories.values().forEach(SessionFactory::close);
        pools.forEach(HikariDataSource::close);
        assent.close();
    }

    @ParameterizedTest
    @EnumSource
    void commitsWhatItFlushesAtTheEnd(Driver driver) throws Exception {
        SessionFactory own = open(driver);
        transaction.begin();
        partner.getCurrentSession().persist(new Item(2, 5));
        own.getCurrentSession().persist(new Item(2, 7));
        transaction.commit();
        assertThat(Tables.amounts(driver)).containsExactly(5L, 7L);
    }

    @ParameterizedTest
    @EnumSource
    void rollsBackWhatItHasFlushed(Driver driver) throws Exception {
        SessionFactory own = open(driver);
        transaction.begin();
        for (SessionFactory factory : List.of(partner, own)) {
            factory.getCurrentSession().find(Item.class, 1L).amount = 5;
            factory.getCurrentSession().persist(new Ticket());
            factory.getCurrentSession().flush();
        }
        transaction.rollback();
        assertThat(Tables.amounts(driver)).containsExactly(0L, 0L);
        assertThat(Tables.count(driver, "orm_tickets")).containsExactly(0L, 0L);
    }

    @ParameterizedTest
    @EnumSource
    void optimisticLockAtTheEndRollsBackBoth(Driver driver) throws Exception {
        SessionFactory own = open(driver);
        transaction.begin();
        partner.getCurrentSession().find(Item.class, 1L).amount = 5;
        own.getCurrentSession().find(Item.class, 1L).amount = 7;
        Tables.raiseVersion(driver.bank());
        assertThatThrownBy(transaction::commit).isInstanceOf(RollbackException.class)
                .cause().cause().isInstanceOf(OptimisticLockException.class);
        assertThat(Tables.amounts(driver)).containsExactly(0L, 0L);
    }

    @ParameterizedTest
    @EnumSource
    void hibernatesOwnTransactionSpansBoth(Driver driver) {
        SessionFactory own = open(driver);
        partner.inTransaction(session -> {
            session.persist(new Item(2, 5));
            own.getCurrentSession().persist(new Item(2, 7));
        });
        assertThat(Tables.amounts(driver)).containsExactly(5L, 7L);
    }

    @Test
    void sessionThatIsClosedBeforeTheCommitLosesNothing() throws Exception {
        SessionFactory own = open(Driver.MARIADB);
        transaction.begin();
        try (Session session = partner.openSession()) {
            session.find(Item.class, 1L).amount = 5;
        }
        try (Session session = own.openSession()) {
            session.persist(new Item(2, 7));
        }
        transaction.commit();
        assertThat(Tables.amounts(Driver.MARIADB)).containsExactly(5L, 7L);
    }

    /** Hibernate 7 has only the first two. */
    static Stream<String> waysToSave() {
        return Stream.of("persist", "merge", "save", "update", "saveOrUpdate").filter(
                name -> Stream.of(Session.class.getMethods()).anyMatch(method -> method.getName().equals(name)));
    }

    @ParameterizedTest
    @MethodSource("waysToSave")
    void closedSessionWritesWhatItWasGiven(String way) throws Exception {
        SessionFactory own = open(Driver.PGJDBC);
        Item item = new Item(2, 7);
        if (way.equals("update")) {
            item = own.fromTransaction(session -> session.find(Item.class, 1L));
            item.amount = 7;
        }
        transaction.begin();
        try (Session session = own.openSession()) {
            Session.class.getMethod(way, Object.class).invoke(session, item);
        }
        transaction.commit();
        assertThat(Tables.amounts(Driver.PGJDBC)).containsExactly(0L, 7L);
    }

    @Test
    void swallowedConflictAtTheCloseRollsBackBoth() throws Exception {
        SessionFactory own = open(Driver.PGJDBC);
        transaction.begin();
        partner.getCurrentSession().persist(new Item(2, 5));
        Session session = own.openSession();
        session.find(Item.class, 1L).amount = 7;
        Tables.raiseVersion(Stage.A);
        assertThatThrownBy(session::close).isInstanceOf(OptimisticLockException.class);
        assertThatThrownBy(transaction::commit).isInstanceOf(RollbackException.class);
        assertThat(Tables.amounts(Driver.PGJDBC)).containsExactly(0L, 0L);
    }

    @Test
    void statelessSessionTakesPart() throws Exception {
        SessionFactory own = open(Driver.PGJDBC);
        transaction.begin();
        try (StatelessSession session = own.openStatelessSession()) {
            session.insert(new Item(2, session.get(Item.class, 1L).amount + 7));
        }
        assertThat(Tables.count(Driver.PGJDBC, "orm_items")).containsExactly(1L, 1L);
        transaction.commit();
        assertThat(Tables.amounts(Driver.PGJDBC)).containsExactly(0L, 7L);
    }

    @ParameterizedTest
    @EnumSource
    void statelessSessionSendsItsLastBatch(Driver driver) throws Exception {
        SessionFactory own = open(driver);
        try (StatelessSession early = partner.openStatelessSession()) {
            for (long firstId : new long[] {10, 20}) {
                transaction.begin();
                insertThree(early, firstId);
                try (StatelessSession session = own.openStatelessSession()) {
                    insertThree(session, firstId);
                }
                transaction.commit();
            }
            assertThat(Tables.amounts(driver)).containsExactly(6L, 6L);
        }
    }

    private static void insertThree(StatelessSession session, long firstId) {
        session.setJdbcBatchSize(2);
        for (long id = firstId; id < firstId + 3; id++) {
            session.insert(new Item(id, 1));
        }
    }

    @Test
    void swallowedConflictInTheLastBatchRollsBackBoth() throws Exception {
        SessionFactory own = open(Driver.PGJDBC);
        transaction.begin();
        partner.getCurrentSession().persist(new Item(2, 5));
        StatelessSession session = own.openStatelessSession();
        session.setJdbcBatchSize(2);
        Item item = session.get(Item.class, 1L);
        Tables.raiseVersion(Stage.A);
        session.update(item);
        assertThatThrownBy(session::close).isInstanceOf(StaleStateException.class);
        assertThatThrownBy(transaction::commit).isInstanceOf(RollbackException.class);
        assertThat(Tables.amounts(Driver.PGJDBC)).containsExactly(0L, 0L);
    }

    @Test
    void findReportsALostConnectionSoThatItIsRetried() {
        SessionFactory own = open(Driver.PGJDBC);
        List<Long> sessions = new ArrayList<>();
        assent.retry(() -> own.inTransaction(session -> {
            sessions.add(session.createNativeQuery("SELECT pg_backend_pid()", Long.class).getSingleResult());
            if (sessions.size() == 1) {
                Stage.A.execute("SELECT pg_terminate_backend(" + sessions.get(0) + ")");
                Stage.eventually("the session ends",
                        () -> Stage.A.ask("SELECT count(*) FROM pg_stat_activity WHERE pid = " + sessions.get(0)) == 0);
            }
            session.find(Item.class, 1L).amount += 7;
        }));
        assertThat(sessions).hasSize(2);
        assertThat(Tables.amounts(Driver.PGJDBC)).containsExactly(0L, 7L);
    }

    @Test
    void refusesSessionsThatDiscardTheirChanges() {
        assertRefused("discard_pc_on_close", configure(wrap(Stage.A), "hibernate.discard_pc_on_close", "true"));
    }

    @Test
    void refusesAResourceLocalUnit() {
        assertRefused("RESOURCE_LOCAL", configure(wrap(Stage.A), "hibernate.transaction.coordinator_class", "jdbc"));
    }

    @Test
    void refusesAUnitWithoutThePlatform() {
        // Without a dialect, Hibernate would fail earlier, when it reads the server's version.
        Configuration settings = configure(wrap(Stage.A), "hibernate.dialect", PostgreSQLDialect.class.getName());
        settings.getProperties().remove("hibernate.transaction.jta.platform");
        assertRefused("AssentJtaPlatform", settings);
    }

    @Test
    void refusesAPoolThatIsNotWrapped() {
        assertRefused("each statement would commit by itself", configure(pool(Stage.A)));
    }

    @Test
    void refusesSessionsThatHoldTheirConnections() {
        assertRefused("hold their connections",
                configure(wrap(Stage.A), "hibernate.connection.handling_mode", "DELAYED_ACQUISITION_AND_HOLD"));
    }

    @Test
    void leavesAUnitAloneThatHasNothingOfAssent() {
        open(Driver.PGJDBC);
        Configuration settings = configure(pool(Stage.A), "hibernate.transaction.coordinator_class", "jdbc");
        settings.getProperties().remove("hibernate.transaction.jta.platform");
        try (SessionFactory local = settings.buildSessionFactory()) {
            local.inTransaction(session -> session.persist(new Item(2, 7)));
        }
        assertThat(Tables.amounts(Driver.PGJDBC)).containsExactly(0L, 7L);
    }

    private static void assertRefused(String reason, Configuration settings) {
        assertThatThrownBy(settings::buildSessionFactory).hasStackTraceContaining(reason);
    }

    private SessionFactory open(Driver driver) {
        partner = factory(Stage.B);
        SessionFactory own = factory(driver.bank());
        Tables.reset(driver);
        return own;
    }

    private SessionFactory factory(Bank bank) {
        return factories.computeIfAbsent(bank,
                key -> configure(wrap(bank), "hibernate.hbm2ddl.auto", "update").buildSessionFactory());
    }

    private Configuration configure(DataSource dataSource, String name, String value) {
        return configure(dataSource).setProperty(name, value);
    }

    private Configuration configure(DataSource dataSource) {
        Configuration settings = new Configuration()
                .addAnnotatedClass(Item.class)
                .addAnnotatedClass(Ticket.class)
                .addAnnotatedClass(Receipt.class);
        settings.getProperties().putAll(Map.of(
                "hibernate.connection.datasource", dataSource,
                "hibernate.transaction.coordinator_class", "jta",
                "hibernate.transaction.jta.platform", new AssentJtaPlatform(assent)));
        return settings;
    }

    private DataSource wrap(Bank bank) {
        return assent.dataSource(bank.resource(), pool(bank));
    }

    private DataSource pool(Bank bank) {
        HikariDataSource pool = bank.pool();
        pools.add(pool);
        return pool;
    }
}
