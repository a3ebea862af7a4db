package assent.adapter;

import assent.Assent;
import jakarta.transaction.Transaction;
import jakarta.transaction.TransactionManager;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;
import javax.sql.DataSource;
import tools.jackson.databind.JsonNode;

/** Does the work of {@link RulesAdapter} with JDBC. An integration overrides what its library has. */
class Library {
    final Assent assent;
    final Map<String, DataSource> banks;

    Library(Assent assent, Map<String, DataSource> banks) {
        this.assent = assent;
        this.banks = banks;
    }

    /** Returns the answer to the first line. */
    Map<String, Object> start(JsonNode setup) {
        return Map.of();
    }

    /** Runs a step that only some adapters have. */
    void runStep(JsonNode step, List<String> seen) throws Exception {
        throw new AssertionError("unknown step: " + step);
    }

    /** {@code steps} returns their error, or null. */
    void runTransaction(Supplier<Exception> steps) throws Exception {
        TransactionManager manager = assent.transactionManager();
        Transaction outer = manager.suspend();
        try {
            runInnerTransaction(steps);
        } finally {
            manager.resume(outer);
        }
    }

    /** Like {@link #runTransaction}, but does not leave the thread's transaction. */
    final void runInnerTransaction(Supplier<Exception> steps) throws Exception {
        TransactionManager manager = assent.transactionManager();
        manager.begin();
        Exception failure = steps.get();
        if (failure != null) {
            manager.rollback();
            throw failure;
        }
        manager.commit();
    }

    void execute(String resource, String sql) throws SQLException {
        try (Connection connection = banks.get(resource).getConnection();
                Statement statement = connection.createStatement()) {
            statement.execute(sql);
        }
    }

    long read(String resource, String sql) throws SQLException {
        try (Connection connection = banks.get(resource).getConnection();
                Statement statement = connection.createStatement();
                ResultSet rows = statement.executeQuery(sql)) {
            rows.next();
            return rows.getLong(1);
        }
    }

    void save(String resource, int program, String mark) throws SQLException {
        execute(resource, "INSERT INTO marks VALUES (" + program + ", '" + mark + "')");
    }
}
