package assent.tests.testing;

import assent.Assent;
import assent.AssentException;
import assent.AssentTransaction;
import assent.Outcome;
import assent.tests.Bank;
import assent.tests.Stage;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.transaction.TransactionManager;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Arrays;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/** An application with a client and its pools. */
final class Program implements AutoCloseable {
    interface Body {
        void run(AssentTransaction transaction) throws Exception;
    }

    final Assent assent;
    private final Map<Bank, HikariDataSource> pools = new ConcurrentHashMap<>();

    Program(Assent assent) {
        this.assent = assent;
    }

    /** Returns the error of Assent among the causes. */
    static AssentException errorOf(Throwable thrown) {
        for (Throwable cause = thrown; cause != null; cause = cause.getCause()) {
            if (cause instanceof AssentException error) {
                return error;
            }
        }
        throw new AssertionError("expected an AssentException", thrown);
    }

    /** Commits, unless the body throws. Returns the transaction's id. */
    String transact(Body body) throws Exception {
        String[] id = new String[1];
        transactWithoutId(transaction -> {
            id[0] = transaction.id();
            body.run(transaction);
        });
        return id[0];
    }

    /** Reading the id would rule out a commit in one phase. */
    void transactWithoutId(Body body) throws Exception {
        TransactionManager manager = assent.transactionManager();
        manager.begin();
        try {
            body.run(assent.transaction());
        } catch (Exception | AssertionError e) {
            manager.rollback();
            throw e;
        }
        manager.commit();
    }

    Outcome awaitOutcome(String id) {
        Stage.eventually("the outcome is known", () -> assent.outcome(id) != Outcome.PENDING);
        return assent.outcome(id);
    }

    Connection connect(Bank bank) throws SQLException {
        return assent.dataSource(bank.resource(), pools.computeIfAbsent(bank, Bank::pool)).getConnection();
    }

    void execute(Bank bank, String sql) throws SQLException {
        try (Connection connection = connect(bank); Statement statement = connection.createStatement()) {
            statement.execute(sql);
        }
    }

    /** Adds 1 to account 1 in each bank. */
    void credit(Bank... banks) throws SQLException {
        for (Bank bank : banks) {
            execute(bank, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");
        }
    }

    /** Returns what account 1 has gained in each bank, once no transaction holds it. */
    static long[] gains(Bank... banks) {
        return Arrays.stream(banks).mapToLong(b -> b.settledBalance(1) - Bank.OPENING_BALANCE).toArray();
    }

    int borrowedConnections() {
        return pools.values().stream().mapToInt(pool -> pool.getHikariPoolMXBean().getActiveConnections()).sum();
    }

    @Override
    public void close() {
        assent.close();
        pools.values().forEach(HikariDataSource::close);
    }
}
