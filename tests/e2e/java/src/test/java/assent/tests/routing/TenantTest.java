package assent.tests.routing;

import static assent.tests.Bank.OPENING_BALANCE;
import static assent.tests.Stage.A;
import static assent.tests.Stage.B;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatCode;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import assent.tests.Bank;
import assent.tests.Driver;
import assent.tests.Stage;
import assent.tests.routing.App.Manager;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.persistence.EntityManager;
import jakarta.persistence.LockModeType;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.hibernate.Hibernate;
import org.hibernate.Session;
import org.hibernate.SessionFactory;
import org.hibernate.context.spi.CurrentTenantIdentifierResolver;
import org.hibernate.engine.jdbc.connections.spi.AbstractDataSourceBasedMultiTenantConnectionProviderImpl;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.util.ClassUtils;

/** A database or schema for each tenant. In the schemas north and south, each account begins with the balance 0. */
@Tag("mysql")
class TenantTest {
    private static final String MAPPER = "org.hibernate.context.spi.TenantSchemaMapper";
    private static final String CREDIT = "UPDATE accounts SET balance = balance + 1 WHERE id = 1";
    private static final List<String> TENANTS = List.of("north", "south");

    /** Who sets the schema, and how. */
    enum Way { PROVIDER, EAGERLY_RELEASING_PROVIDER, PROVIDER_WITH_SQL, MAPPER, PROXY, PROXY_BELOW_ASSENT }

    private volatile String tenant = "north";
    private Driver driver;
    private HikariDataSource pool;
    private DataSource wrapped;

    @BeforeAll
    static void createSchemas() {
        for (Bank bank : List.of(A, Stage.M)) {
            for (String name : TENANTS) {
                bank.execute("CREATE SCHEMA " + name,
                        "CREATE TABLE " + name + ".accounts (id int PRIMARY KEY, balance bigint)",
                        "INSERT INTO " + name + ".accounts SELECT id, 0 FROM accounts",
                        bank.driver().choose("GRANT ALL ON SCHEMA " + name + " TO app; GRANT ALL ON " + name
                                + ".accounts TO app", "GRANT ALL ON " + name + ".* TO app@'127.0.0.1'"));
            }
        }
    }

    @AfterAll
    static void dropSchemas() {
        for (String name : TENANTS) {
            A.execute("DROP SCHEMA " + name + " CASCADE");
            Stage.M.execute("REVOKE ALL ON " + name + ".* FROM app@'127.0.0.1'", "DROP SCHEMA " + name);
        }
    }

    @Test
    void refusesAProcedureOnATenantsPoolThatIsNotWrapped() {
        try (App app = new App(Manager.ASSENT)) {
            startWithDatabases(app, app.pool(B, 1));
            B.execute("CREATE PROCEDURE credit() LANGUAGE sql AS '" + CREDIT + "'",
                    "CREATE FUNCTION credited() RETURNS int LANGUAGE sql AS '" + CREDIT + " RETURNING id'");
            for (Runnable call : List.<Runnable>of(() -> app.entities.createStoredProcedureQuery("credit").execute(),
                    () -> app.entities.createNativeQuery("SELECT credited()").getResultList())) {
                Throwable failure = catchThrowable(() -> app.run(() -> {
                    call.run();
                    throw new IllegalStateException("out of stock");
                }));
                assertThat(B.balance(1)).isEqualTo(OPENING_BALANCE);
                assertThat(failure).hasMessageContaining("Wrap the pool of every tenant");
            }
        } finally {
            B.execute("DROP ROUTINE IF EXISTS credit, credited");
        }
    }

    @ParameterizedTest
    @EnumSource
    void aReadOnlyTransactionMayCallAFunctionThatOnlyReadsOnAPoolThatIsNotWrapped(Driver kind) {
        Bank bank = kind.bank();
        try (App app = new App(Manager.ASSENT)) {
            startWithDatabases(app, app.pool(bank, 1));
            bank.execute(kind.choose(
                    "CREATE FUNCTION credited() RETURNS int LANGUAGE sql AS '" + CREDIT + " RETURNING id'",
                    "CREATE FUNCTION credited() RETURNS int DETERMINISTIC BEGIN " + CREDIT + "; RETURN 1; END"),
                    "GRANT EXECUTE ON FUNCTION credited TO " + kind.choose("app", "app@'127.0.0.1'"));
            app.run(template -> template.setReadOnly(true), () -> {
                app.entities.createNativeQuery("SELECT balance FROM accounts WHERE id = 1").getSingleResult();
                assertThat(app.entities.createNativeQuery("SELECT reverse('ab')").getSingleResult()).isEqualTo("ba");
            });
            assertThatThrownBy(() -> app.run(template -> template.setReadOnly(true),
                    () -> app.entities.createNativeQuery("SELECT credited()").getResultList()))
                    .message().containsPattern("(?i)read.only transaction");
            assertThat(bank.balance(1)).isEqualTo(OPENING_BALANCE);
            app.entities.createNativeQuery("SELECT credited()").getResultList();
            assertThat(bank.balance(1)).as("the connection is writable again").isNotEqualTo(OPENING_BALANCE);
        } finally {
            bank.execute("DROP FUNCTION IF EXISTS credited");
        }
    }

    @Test
    void anyTransactionMayCallAFunctionOnAPoolWhoseServerRefusesWrites() {
        try (App app = new App(Manager.ASSENT)) {
            HikariDataSource replica = app.pool(B, 1);
            try (Connection only = replica.getConnection(); Statement statement = only.createStatement()) {
                statement.execute("SET default_transaction_read_only = on");
            } catch (SQLException e) {
                throw new AssertionError(e);
            }
            startWithDatabases(app, replica);
            app.run(() -> assertThat(app.entities.createNativeQuery("SELECT reverse('ab')").getSingleResult())
                    .isEqualTo("ba"));
        }
    }

    @ParameterizedTest
    @EnumSource
    void eachTenantHasADatabase(Manager manager) {
        try (App app = new App(manager)) {
            startWithDatabases(app, app.open(B));
            app.run(() -> {
                app.credit(1);
                app.find(2).balance++;
            });
            app.runAndFail(() -> {
                app.find(1).balance++;
                app.entities.flush();
            });
            assertThat(List.of(A.balance(1), B.balance(1), B.balance(2)))
                    .containsExactly(OPENING_BALANCE, OPENING_BALANCE + 1, OPENING_BALANCE + 1);
        }
    }

    @Test
    void refusesAWriteToATenantsPoolThatIsNotWrapped() {
        try (App app = new App(Manager.ASSENT)) {
            startWithDatabases(app, app.pool(B, 1));
            for (Runnable write : List.<Runnable>of(() -> app.credit(1),
                    () -> work(app.entities.unwrap(Session.class), CREDIT),
                    () -> work(app.entities.unwrap(Session.class), "SELECT 1; " + CREDIT),
                    () -> app.jdbc.queryForList("WITH one AS (" + CREDIT + " RETURNING id) SELECT id FROM one"),
                    () -> app.entities.createQuery("UPDATE Account SET balance = 0").executeUpdate())) {
                assertThatThrownBy(() -> app.run(write)).hasMessageContaining("Wrap the pool of every tenant");
            }
            app.run(template -> template.setReadOnly(true),
                    () -> assertThat(app.find(1).balance).isEqualTo(OPENING_BALANCE));
            app.run(() -> {
                assertThat(List.of(app.find(1).balance, app.balance(2))).containsOnly(OPENING_BALANCE);
                work(app.entities.unwrap(Session.class), "WITH one AS (SELECT pg_backend_pid()) SELECT * FROM one");
            });
            assertThat(B.balance(1)).isEqualTo(OPENING_BALANCE);
            tenant = null;
            app.run(() -> app.credit(1));
            assertThat(A.balance(1)).isEqualTo(OPENING_BALANCE + 1);
        }
    }

    static Stream<Arguments> schemaSetUps() {
        return rows("SPRING PGJDBC PROVIDER", "SPRING MARIADB PROVIDER_WITH_SQL", "SPRING PGJDBC MAPPER",
                "SPRING PGJDBC PROXY", "ASSENT PGJDBC PROVIDER", "ASSENT CONNECTOR_J PROVIDER",
                "ASSENT PGJDBC EAGERLY_RELEASING_PROVIDER", "ASSENT MARIADB EAGERLY_RELEASING_PROVIDER",
                "ASSENT PGJDBC PROVIDER_WITH_SQL", "ASSENT MARIADB PROVIDER_WITH_SQL", "ASSENT PGJDBC MAPPER",
                "ASSENT PGJDBC PROXY", "ASSENT CONNECTOR_J PROXY", "ASSENT PGJDBC PROXY_BELOW_ASSENT",
                "ASSENT MARIADB PROXY_BELOW_ASSENT");
    }

    static Stream<Arguments> tenantSetUps() {
        return rows("PGJDBC PROVIDER", "MARIADB PROVIDER", "PGJDBC EAGERLY_RELEASING_PROVIDER", "PGJDBC MAPPER");
    }

    /** Hibernate 6 has no mapper. */
    private static Stream<Arguments> rows(String... rows) {
        return Stream.of(rows).filter(row -> !row.endsWith("MAPPER") || ClassUtils.isPresent(MAPPER, null))
                .map(row -> Arguments.of((Object[]) row.split(" ")));
    }

    @ParameterizedTest
    @MethodSource("schemaSetUps")
    void eachTenantHasASchema(Manager manager, Driver kind, Way way) {
        try (App app = new App(manager)) {
            app.start(kind, setUpSchemas(app, kind, way));
            String session = askPool(driver.choose("SELECT pg_backend_pid()", "SELECT CONNECTION_ID()"));
            List<Long> seen = new ArrayList<>();
            app.run(() -> {
                app.credit(1);
                app.find(2).balance++;
                app.entities.flush();
                app.credit(1);
                app.find(3).balance++;
                tenant = "south";
                if (!way.name().startsWith("PROXY")) {
                    App.afterEnd(() -> seen.add(app.balance(1)));
                }
            });
            assertThat(seen).isEqualTo(way.name().startsWith("PROXY") ? List.of() : List.of(2L));
            assertPoolIsClean();
            app.runAndFail(() -> {
                app.find(1).balance++;
                app.entities.flush();
            });
            assertPoolIsClean();
            assertThatThrownBy(() -> app.run(() -> app.entities.persist(new Account(1)))).isNotNull();
            assertPoolIsClean();
            app.inView(() -> {
                Account account = app.find(4);
                app.run(() -> account.balance++);
            });
            assertPoolIsClean();
            assertSums(4, 1);
            if (driver != Driver.PGJDBC) { // PostgreSQL refuses the clean-up after an error.
                assertThat(askPool("SELECT CONNECTION_ID()")).isEqualTo(session);
            }
        }
    }

    @ParameterizedTest
    @MethodSource("tenantSetUps")
    void tenantsAndAPlainUnitShareOneBranch(Driver kind, Way way) {
        try (App app = new App(Manager.ASSENT)) {
            DataSource source = setUpSchemas(app, kind, way);
            app.addUnit("plain", kind, source, Map.of());
            app.start(kind, source);
            EntityManager plain = SharedEntityManagerCreator.createSharedEntityManager(app.unit("plain"));
            app.run(() -> {
                app.find(1).balance += 1;
                try (Session south = openSouth(app)) {
                    south.find(Account.class, 1).balance += 10;
                    assertThat(plain.find(Account.class, 1).balance).isEqualTo(OPENING_BALANCE);
                    app.credit(2);
                }
            });
            app.serve(() -> {
                app.run(() -> app.find(3).balance += 1);
                tenant = "south";
                app.run(() -> app.find(3).balance += 10);
            });
            assertSums(3, 20);
            assertPoolIsClean();
        }
    }

    @ParameterizedTest
    @MethodSource("tenantSetUps")
    void anotherTenantDoesNotRedirectASessionThatIsStreaming(Driver kind, Way way) {
        try (App app = new App(Manager.ASSENT)) {
            app.start(kind, setUpSchemas(app, kind, way));
            Runnable work = () -> app.run(() -> {
                try (Stream<Account> rows = app.entities.createQuery("FROM Account", Account.class).getResultStream();
                        Session south = openSouth(app)) {
                    rows.iterator().next().balance++;
                    south.find(Account.class, 1).balance += 10;
                    app.entities.flush();
                }
            });
            if (way == Way.MAPPER) {
                work.run();
                assertSums(1, 10);
            } else {
                assertThatThrownBy(work::run).hasMessageContaining("two Hibernate sessions share the connection");
                assertSums(0, 0);
            }
            assertPoolIsClean();
        }
    }

    @ParameterizedTest
    @MethodSource("tenantSetUps")
    void sessionsThatOnlyUseJdbcKeepTheirTenants(Driver kind, Way way) {
        try (App app = new App(Manager.ASSENT)) {
            app.start(kind, setUpSchemas(app, kind, way));
            app.run(() -> {
                try (Session south = openSouth(app)) {
                    work(app.entities.unwrap(Session.class), CREDIT);
                    work(south, CREDIT);
                    work(app.entities.unwrap(Session.class), CREDIT);
                }
            });
            assertSums(2, 1);
            assertPoolIsClean();
        }
    }

    @ParameterizedTest
    @EnumSource
    void jdbcSharesTheTenantOfANativeFactory(Manager manager) {
        try (App app = new App(manager)) {
            SessionFactory sessions = app.startNative(setUpSchemas(app, Driver.PGJDBC, Way.PROVIDER));
            app.run(() -> {
                app.credit(1);
                sessions.getCurrentSession().find(Account.class, 1).balance++;
            });
            app.runAndFail(() -> app.credit(2));
            app.serve(() -> {
                app.run(() -> app.credit(3));
                tenant = "south";
                app.run(() -> sessions.getCurrentSession().find(Account.class, 3).balance += 10);
            });
            assertSums(3, 10);
            assertPoolIsClean();
        }
    }

    @Test
    void aSavepointOnAnotherHandleDoesNotUndoTheTenant() {
        try (App app = new App(Manager.ASSENT)) {
            app.start(Driver.PGJDBC, setUpSchemas(app, Driver.PGJDBC, Way.PROVIDER));
            app.run(() -> assertThatCode(() -> {
                Connection other = wrapped.getConnection();
                Savepoint before = other.setSavepoint();
                app.find(1).balance++;
                other.rollback(before);
            }).doesNotThrowAnyException());
            assertSums(1, 0);
        }
    }

    @Test
    void aTimeoutLeavesNoTenantInThePool() {
        try (App app = new App(Manager.ASSENT)) {
            app.start(Driver.MARIADB, setUpSchemas(app, Driver.MARIADB, Way.PROVIDER));
            app.run(() -> app.find(1));
            assertThatThrownBy(() -> app.run(template -> template.setTimeout(1), () -> {
                app.find(1);
                Stage.eventually("the timeout frees the connection",
                        () -> pool.getHikariPoolMXBean().getActiveConnections() == 0);
            })).hasStackTraceContaining("timeout");
            assertPoolIsClean();
        }
    }

    @ParameterizedTest
    @MethodSource("tenantSetUps")
    void aLookupWithJdbcDoesNotFixTheTenant(Driver kind, Way way) {
        try (App app = new App(Manager.ASSENT)) {
            DataSource source = setUpSchemas(app, kind, way);
            tenant = home();
            app.start(kind, source);
            app.run(() -> {
                assertThat(app.balance(1)).isEqualTo(OPENING_BALANCE);
                tenant = "south";
                app.find(1).balance += 10;
                app.credit(2);
                tenant = "north";
                app.credit(3);
                tenant = home();
            });
            assertSums(1, 11);
            assertPoolIsClean();
        }
    }

    @ParameterizedTest
    @MethodSource("tenantSetUps")
    void jpaMayBeginWhileJdbcHoldsTheConnection(Driver kind, Way way) {
        try (App app = new App(Manager.ASSENT)) {
            app.start(kind, setUpSchemas(app, kind, way));
            String query = driver.choose("SELECT pg_backend_pid()", "SELECT CONNECTION_ID()");
            String session = askPool(query);
            app.run(() -> app.jdbc.query("SELECT id FROM accounts WHERE id < 3", row -> {
                app.find(row.getInt(1)).balance++;
                app.credit(3);
            }));
            assertSums(4, 0);
            assertPoolIsClean();
            assertThat(askPool(query)).isEqualTo(session);
        }
    }

    @Test
    void refusesAWriteThatMayBeMeantForAnotherTenant() {
        try (App app = new App(Manager.ASSENT)) {
            tenant = "public";
            app.start(Driver.PGJDBC, setUpSchemas(app, Driver.PGJDBC, Way.PROVIDER));
            for (Runnable write : List.<Runnable>of(() -> app.find(1).balance++, () -> app.find(2).balance++,
                    () -> app.entities.persist(new Account(101)),
                    () -> app.entities.createNativeQuery(CREDIT).executeUpdate())) {
                assertRefused(app, () -> app.find(1), "south", write);
                assertRefused(app, () -> app.find(1), "public", write);
                assertRefused(app, () -> app.balance(1), "public", write);
            }
            assertRefused(app, () -> app.find(1), "public", () -> app.credit(1));
            assertSums(0, 0);
            tenant = "north";
            app.run(() -> {
                Account account = app.find(1);
                Account reference = app.entities.getReference(Account.class, 2);
                tenant = "public";
                app.entities.refresh(account);
                app.entities.merge(account).balance++;
                Hibernate.unproxy(reference, Account.class).balance++;
            });
            assertSums(2, 0);
        }
    }

    private void assertRefused(App app, Runnable readInNorth, String next, Runnable write) {
        tenant = "north";
        assertThatThrownBy(() -> app.run(() -> {
            readInNorth.run();
            tenant = next;
            write.run();
        })).hasMessageContaining("Keep the tenant until");
    }

    @Test
    void aRouterMayLeadToSchemasOfOnePool() {
        try (App app = App.following(Manager.ASSENT)) {
            setUpSchemas(app, Driver.PGJDBC, Way.PROXY);
            AbstractRoutingDataSource router = new AbstractRoutingDataSource() {
                @Override
                protected Object determineCurrentLookupKey() {
                    return tenant;
                }
            };
            router.setTargetDataSources(Map.of("north", new TenantProxy(wrapped), "south", new TenantProxy(wrapped)));
            router.afterPropertiesSet();
            tenant = null;
            app.start(Driver.PGJDBC, router);
            app.run(() -> List.of("north", "south", "north").forEach(name -> {
                tenant = name;
                app.credit(1);
            }));
            assertThatThrownBy(() -> app.run(() -> {
                app.find(1).balance++;
                tenant = "south";
                app.find(2).balance++;
            })).hasMessageContaining("Flush while the router chooses");
            assertSums(2, 1);
            assertPoolIsClean();
        }
    }

    private static void work(Session session, String sql) {
        session.doWork(connection -> {
            try (Statement statement = connection.createStatement()) {
                statement.execute(sql);
            }
        });
    }

    private static Session openSouth(App app) {
        return app.factory.unwrap(SessionFactory.class).withOptions().tenantIdentifier((Object) "south").openSession();
    }

    private void assertSums(long north, long south) {
        assertThat(TENANTS.stream().map(name -> driver.bank().ask("SELECT sum(balance) FROM " + name + ".accounts")))
                .containsExactly(north, south);
        assertThat(driver.bank().ask("SELECT sum(balance) FROM accounts")).isEqualTo(100 * OPENING_BALANCE);
    }

    private void assertPoolIsClean() {
        assertThat(askPool(driver.choose("SELECT current_schema()", "SELECT DATABASE()"))).isEqualTo(home());
    }

    private String askPool(String query) {
        return new JdbcTemplate(pool).queryForObject(query, String.class);
    }

    private String home() {
        return driver.choose("public", "bank");
    }

    static Stream<Arguments> postgresqlSetUps() {
        return schemaSetUps().filter(row -> row.get()[1].equals("PGJDBC"));
    }

    @ParameterizedTest
    @MethodSource("postgresqlSetUps")
    void aLockTimeoutLeavesNoTenantBehind(Manager manager, Driver kind, Way way) {
        try (App app = new App(manager)) {
            app.start(kind, setUpSchemas(app, kind, way));
            Runnable lock = () -> app.entities.find(
                    Account.class, 1, LockModeType.PESSIMISTIC_WRITE, Map.of(RowLockTest.TIMEOUT, 30_000));
            app.run(lock);
            app.inView(() -> {
                app.find(2);
                app.run(() -> {
                    lock.run();
                    app.find(1).balance++;
                });
            });
            app.run(lock);
            assertThat(kind.bank().ask("SELECT sum(balance) FROM north.accounts")).isEqualTo(1);
            assertThat(new JdbcTemplate(pool).queryForObject("SELECT min(balance) FROM accounts", Long.class))
                    .isEqualTo(OPENING_BALANCE);
        }
    }

    private void startWithDatabases(App app, DataSource north) {
        DataSource main = app.open(A);
        useTenants(app, "hibernate.multi_tenant_connection_provider", new Provider(name -> north, null));
        app.start(Driver.PGJDBC, main);
    }

    /** Returns the unit's data source. Its pool has one connection, so whatever leaks into it shows. */
    private DataSource setUpSchemas(App app, Driver kind, Way way) {
        driver = kind;
        TENANTS.forEach(name -> kind.bank().execute("UPDATE " + name + ".accounts SET balance = 0"));
        pool = app.pool(kind.bank(), 1);
        wrapped = app.wrap(kind.bank(), way == Way.PROXY_BELOW_ASSENT ? new TenantProxy(pool) : pool);
        if (way == Way.MAPPER) {
            useTenants(app, "hibernate.multi_tenant.schema_mapper", Proxy.newProxyInstance(getClass().getClassLoader(),
                    new Class<?>[] {ClassUtils.resolveClassName(MAPPER, null)},
                    (proxy, method, arguments) -> method.getName().equals("schemaName") ? arguments[0] : "mapper"));
        } else if (way.name().contains("PROVIDER")) {
            useTenants(app, "hibernate.multi_tenant_connection_provider", new Provider(name -> wrapped, way));
        }
        return way == Way.PROXY ? new TenantProxy(wrapped) : wrapped;
    }

    private void useTenants(App app, String setting, Object value) {
        app.settings.put(setting, value);
        app.settings.put("hibernate.tenant_identifier_resolver", new CurrentTenantIdentifierResolver<Object>() {
            @Override
            public Object resolveCurrentTenantIdentifier() {
                return tenant;
            }

            @Override
            public boolean validateExistingCurrentSessions() {
                return false;
            }
        });
    }

    private void setSchema(Connection connection, String name, boolean usesSql) throws SQLException {
        if (usesSql) {
            try (Statement statement = connection.createStatement()) {
                statement.execute(driver.choose("SET search_path TO ", "USE ") + name);
            }
        } else if (driver == Driver.PGJDBC) {
            connection.setSchema(name);
        } else {
            connection.setCatalog(name);
        }
    }

    /** {@code way} is null with a database for each tenant. */
    @SuppressWarnings("serial")
    private final class Provider extends AbstractDataSourceBasedMultiTenantConnectionProviderImpl<Object> {
        private final Function<Object, DataSource> pools;
        private final Way way;

        Provider(Function<Object, DataSource> pools, Way way) {
            this.pools = pools;
            this.way = way;
        }

        @Override
        protected DataSource selectAnyDataSource() {
            return pools.apply("north");
        }

        @Override
        protected DataSource selectDataSource(Object name) {
            return pools.apply(name);
        }

        @Override
        public Connection getConnection(Object name) throws SQLException {
            Connection connection = super.getConnection(name);
            if (way != null) {
                setSchema(connection, (String) name, way == Way.PROVIDER_WITH_SQL);
            }
            return connection;
        }

        @Override
        public void releaseConnection(Object name, Connection connection) throws SQLException {
            try (connection) {
                if (way != null) {
                    setSchema(connection, home(), way == Way.PROVIDER_WITH_SQL);
                }
            }
        }

        @Override
        public boolean supportsAggressiveRelease() {
            return way == null || way == Way.EAGERLY_RELEASING_PROVIDER;
        }
    }

    /** Sets the current tenant on each connection, and takes it back at the close. */
    private final class TenantProxy extends DelegatingDataSource {
        TenantProxy(DataSource target) {
            super(target);
        }

        @Override
        public Connection getConnection() throws SQLException {
            Connection target = super.getConnection();
            setSchema(target, tenant, true);
            return (Connection) Proxy.newProxyInstance(getClass().getClassLoader(), new Class<?>[] {Connection.class},
                    (proxy, method, arguments) -> {
                        if (method.getName().equals("close")) {
                            setSchema(target, home(), true);
                        }
                        try {
                            return method.getName().equals("equals")
                                    ? proxy == arguments[0]
                                    : method.invoke(target, arguments);
                        } catch (InvocationTargetException e) {
                            throw e.getCause();
                        }
                    });
        }
    }
}
