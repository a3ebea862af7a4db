package assent.tests.jms;

import assent.Assent;
import assent.AssentException;
import assent.AssentException.Code;
import assent.Options;
import assent.jms.AssentConnectionFactory;
import assent.tests.Stage;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.transaction.RollbackException;
import jakarta.transaction.UserTransaction;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import javax.sql.DataSource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

/**
 * Runs the transactions of {@link Case}s, and holds them between the broker's prepare and the outcome. For that, each
 * writes a row whose deferred trigger waits for a lock, and then decides the database's vote.
 */
final class Application implements AutoCloseable {
    static final String CLIENT_ID = "application";

    private final String table = Broker.newName("matrix");
    private final Assent assent = Assent.open(Options.builder().transactionTimeout(Stage.PATIENCE).build());
    private final HikariDataSource pool = Stage.A.pool();
    private final DataSource database;
    private final AssentConnectionFactory factory;
    private final java.sql.Connection gate = Stage.A.admin();
    private final ExecutorService threads = Executors.newCachedThreadPool();
    private final List<Future<?>> outcomes = new ArrayList<>();

    Application(Broker broker, String url) throws JMSException, SQLException {
        Stage.A.execute("CREATE TABLE " + table + " (name text, commits boolean)",
                "GRANT ALL ON " + table + " TO app", """
                CREATE OR REPLACE FUNCTION vote() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
                    PERFORM pg_advisory_xact_lock_shared(1);
                    IF NOT NEW.commits THEN RAISE 'the database votes no'; END IF;
                    RETURN NULL;
                END $$""", "CREATE CONSTRAINT TRIGGER vote AFTER INSERT ON " + table
                + " INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION vote()");
        executeOnGate("SELECT pg_advisory_lock(1)");
        pool.setMaximumPoolSize(150);
        database = assent.dataSource(Stage.A.resource(), pool);
        factory = new AssentConnectionFactory(assent, broker.resource, broker.kind.xaFactory(url));
        try (Connection connection = factory.createConnection()) {
            connection.setClientID(CLIENT_ID);
        }
    }

    private void executeOnGate(String sql) throws SQLException {
        try (Statement statement = gate.createStatement()) {
            statement.execute(sql);
        }
    }

    /** Returns when the case has done its work. Its commit goes on in the background. */
    void begin(Case c) {
        CompletableFuture<Void> worked = new CompletableFuture<>();
        outcomes.add(threads.submit(() -> {
            UserTransaction transaction = assent.userTransaction();
            try {
                transaction.begin();
                c.work(factory);
                new JdbcTemplate(database).update("INSERT INTO " + table + " VALUES (?, ?)", c.name, c.commits);
                worked.complete(null);
            } catch (Exception | Error e) {
                transaction.rollback();
                c.isRefused = e.getCause() instanceof AssentException own && own.code() == Code.REFUSED;
                if (c.isRefused) {
                    worked.complete(null);
                } else {
                    worked.completeExceptionally(new AssertionError(c + " cannot do its work", e));
                }
                return null;
            }
            try {
                transaction.commit();
            } catch (RollbackException e) {
                if (c.commits) {
                    throw e;
                }
            }
            return null;
        }));
        worked.join();
    }

    /** Lets the database vote. */
    void release() throws SQLException {
        executeOnGate("SELECT pg_advisory_unlock(1)");
    }

    /** Waits until all calls of commit() have returned. Recovery may still have work. */
    void awaitOutcomes() throws Exception {
        for (Future<?> outcome : outcomes) {
            outcome.get();
        }
    }

    /** Returns the names of the cases whose rows are committed. */
    List<String> listRows() {
        return new JdbcTemplate(new DriverManagerDataSource(Stage.A.url()))
                .queryForList("SELECT name FROM " + table, String.class);
    }

    @Override
    public void close() throws SQLException {
        gate.close();
        threads.shutdown();
        factory.close();
        assent.close();
        pool.close();
    }
}
