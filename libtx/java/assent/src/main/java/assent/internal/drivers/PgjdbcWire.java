package assent.internal.drivers;

import assent.internal.backend.Link;
import assent.internal.patches.Patches;
import assent.internal.rules.sql.Script;
import assent.internal.rules.sql.Syntax;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.SQLWarning;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import org.postgresql.core.BaseConnection;
import org.postgresql.core.Field;
import org.postgresql.core.NativeQuery;
import org.postgresql.core.Parser;
import org.postgresql.core.Query;
import org.postgresql.core.QueryExecutor;
import org.postgresql.core.ResultCursor;
import org.postgresql.core.ResultHandlerBase;
import org.postgresql.core.SqlCommand;
import org.postgresql.core.TransactionState;
import org.postgresql.core.Tuple;
import org.postgresql.jdbc.AutoSave;
import org.postgresql.jdbc.PreferQueryMode;
import org.postgresql.util.PSQLException;
import org.postgresql.util.PSQLWarning;

/**
 * pgjdbc. Autocommit is off throughout, because cursors and large objects need that. Assent's SQL goes straight to the
 * driver's executor, which then adds no BEGIN and caches nothing.
 */
final class PgjdbcWire implements Wire {
    private static final long CANCEL_WAIT_MS = 1000;
    private static final Set<String> DEBUG_SEVERITIES = Set.of("DEBUG", "LOG");
    private static final int FLAGS = QueryExecutor.QUERY_ONESHOT | QueryExecutor.QUERY_SUPPRESS_BEGIN
            | QueryExecutor.QUERY_NO_BINARY_TRANSFER;
    // Without that method, a script may travel as a pipeline with one Sync, which also stops at its first error.
    private static final boolean CAN_SET_MODE = Patches.hasMethod(QueryExecutor.class, "setPreferQueryMode");
    private static final Patches PATCHES = new Patches("postgresql", PgjdbcWire::tryVersion);

    private final BaseConnection connection;
    private final QueryExecutor executor;
    private final boolean hadAutoCommit;
    private final AutoSave ownAutoSave;
    private String modes = ""; // of the transaction, each after a space
    private volatile Consumer<String> debugListener;

    private PgjdbcWire(BaseConnection connection) throws SQLException {
        this.connection = connection;
        this.executor = connection.getQueryExecutor();
        this.hadAutoCommit = connection.getAutoCommit();
        this.ownAutoSave = connection.getAutosave();
    }

    /** Returns null for another driver. */
    static Wire find(Connection pooled) throws SQLException {
        if (!pooled.isWrapperFor(BaseConnection.class)) {
            return null;
        }
        BaseConnection connection = pooled.unwrap(BaseConnection.class);
        Wire.verify(PATCHES, connection);
        return new PgjdbcWire(connection);
    }

    private static void tryVersion() throws ReflectiveOperationException, SQLException {
        Patches.requireMethods(BaseConnection.class, "getQueryExecutor", "hintReadOnly");
        Patches.requireMethods(QueryExecutor.class, "abort", "createQuery", "execute", "getBackendPID",
                "getPreferQueryMode", "getStandardConformingStrings", "getTransactionState", "isClosed",
                "sendQueryCancel", "wrap");
        new NativeQuery("", SqlCommand.BLANK);
        // Check the overridden methods and the flags: the driver would not call an override whose signature has
        // changed, and the compiler has copied the flags' values.
        ResultHandlerBase.class.getMethod("handleResultRows", Query.class, Field[].class, List.class,
                ResultCursor.class);
        ResultHandlerBase.class.getMethod("handleWarning", SQLWarning.class);
        int flags = 0;
        for (String name : List.of("ONESHOT", "SUPPRESS_BEGIN", "NO_BINARY_TRANSFER", "EXECUTE_AS_SIMPLE")) {
            flags |= QueryExecutor.class.getField("QUERY_" + name).getInt(null);
        }
        Patches.require(flags == (FLAGS | QueryExecutor.QUERY_EXECUTE_AS_SIMPLE), "the flags of a query have changed");
        Patches.require(!Parser.replaceProcessing("{oj t}", true, true).contains("{"), "it expands no escapes");
    }

    @Override
    public Link.Session session() {
        long pid = Integer.toUnsignedLong(executor.getBackendPID());
        return new Link.Session(executor, Link.Kind.POSTGRESQL, pid, true, true, false);
    }

    /** Scans the text both with and without JDBC's escapes expanded, because a statement may send either form. */
    @Override
    public Script scan(String sql) {
        boolean isStandard = executor.getStandardConformingStrings();
        Syntax syntax = isStandard ? Syntax.POSTGRESQL : Syntax.POSTGRESQL_WITH_ESCAPES;
        Script script = Script.scan(sql, syntax);
        if (sql.indexOf('{') < 0) {
            return script;
        }
        try {
            Script expanded = Script.scan(Parser.replaceProcessing(sql, true, isStandard), syntax);
            return expanded.endsTransaction() ? expanded : script;
        } catch (SQLException malformed) { // Use the plain text, because the driver then sends no expanded one.
            return script;
        }
    }

    @Override
    public boolean isIdle() {
        return executor.getTransactionState() == TransactionState.IDLE;
    }

    @Override
    public Link.Status status() {
        return switch (executor.getTransactionState()) {
            case IDLE -> Link.Status.IDLE;
            case OPEN -> Link.Status.OPEN;
            default -> Link.Status.FAILED;
        };
    }

    @Override
    public boolean isClosed() {
        return executor.isClosed();
    }

    @Override
    public boolean isReadOnly() {
        return connection.hintReadOnly();
    }

    @Override
    public boolean beginsReadOnly() {
        return isReadOnly();
    }

    /** Turns autocommit and autosave off. Autosave would undo a failed statement, even one of libtx's checks. */
    @Override
    public void beforeBegin(String isolation, boolean isReadOnly) throws SQLException {
        connection.setAutosave(AutoSave.NEVER);
        connection.setAutoCommit(false);
    }

    /** Gives the branch its modes. It includes a read-only pool's, which the driver applies only to its own BEGIN. */
    @Override
    public void afterBegin(String isolation, boolean isReadOnly) throws SQLException {
        modes = isReadOnly || isReadOnly() ? " READ ONLY" : "";
        if (isolation != null) {
            modes = " ISOLATION LEVEL " + isolation + modes;
        }
        if (!modes.isEmpty() && !isIdle()) {
            execute("SET TRANSACTION" + modes);
        }
    }

    @Override
    public void begin() throws SQLException {
        execute("BEGIN" + modes);
    }

    @Override
    public Link.Done execute(String sql) throws SQLException {
        PreferQueryMode ownMode = executor.getPreferQueryMode();
        FirstValue result = new FirstValue();
        setMode(PreferQueryMode.SIMPLE);
        try {
            // The driver splits the script exactly if this mode is an extended one.
            boolean isSimple = executor.getPreferQueryMode().compareTo(PreferQueryMode.EXTENDED) < 0;
            int flags = isSimple ? FLAGS | QueryExecutor.QUERY_EXECUTE_AS_SIMPLE : FLAGS;
            Query query = isSimple // The driver need not read a text that it sends whole.
                    ? executor.wrap(List.of(new NativeQuery(sql, SqlCommand.BLANK)))
                    : executor.createQuery(sql, false, false).query;
            executor.execute(query, null, result, 0, 0, flags);
        } finally {
            setMode(ownMode);
        }
        result.warnings.forEach(this::noteWarning);
        return new Link.Done(result.value, result.hasWarned);
    }

    @Override
    public void listenToDebug(Consumer<String> listener) {
        debugListener = listener;
    }

    @Override
    public void noteWarnings(SqlCall<SQLWarning> warnings) throws SQLException {
        if (debugListener != null) {
            for (SQLWarning warning = warnings.run(); warning != null; warning = warning.getNextWarning()) {
                noteWarning(warning);
            }
        }
    }

    private void noteWarning(SQLWarning warning) {
        if (debugListener != null && warning instanceof PSQLWarning notice) {
            debugListener.accept(notice.getServerErrorMessage().getMessage());
        }
    }

    /** Copies the chain, because JDBC cannot unlink a warning. */
    @Override
    public SQLWarning filterWarnings(SQLWarning first) {
        if (debugListener == null) {
            return first;
        }
        SQLWarning start = new SQLWarning();
        for (SQLWarning warning = first; warning != null; warning = warning.getNextWarning()) {
            if (!(warning instanceof PSQLWarning notice)) {
                start.setNextWarning(new SQLWarning(warning.getMessage(), warning.getSQLState(), warning.getCause()));
            } else if (!DEBUG_SEVERITIES.contains(String.valueOf(notice.getServerErrorMessage().getSeverity()))) {
                start.setNextWarning(new PSQLWarning(notice.getServerErrorMessage()));
            }
        }
        return start.getNextWarning();
    }

    private void setMode(PreferQueryMode mode) {
        if (CAN_SET_MODE) {
            executor.setPreferQueryMode(mode);
        }
    }

    @Override
    public Link.Failed findAnswer(SQLException error) {
        for (Throwable link : error) { // Search the chain, because a batch's error only points to the server's.
            if (link instanceof PSQLException own && own.getServerErrorMessage() != null) {
                return new Link.Failed(own.getServerErrorMessage().getMessage(), own.getSQLState(), 0, error);
            }
        }
        return null;
    }

    /** Restores the settings, but only of an idle session, because turning autocommit on would commit. */
    @Override
    public boolean restore() throws SQLException {
        if (!isIdle()) {
            return false;
        }
        connection.setAutosave(ownAutoSave);
        connection.setAutoCommit(hadAutoCommit);
        return true;
    }

    /**
     * Cancels a running statement before the close, because a pooler takes the request only then, and again after it,
     * to stop a statement that was just sent.
     */
    @Override
    public void disconnect(boolean isBusy) {
        if (isBusy) {
            CompletableFuture.runAsync(this::cancel, PooledLink.CLOSERS)
                    .completeOnTimeout(null, CANCEL_WAIT_MS, TimeUnit.MILLISECONDS)
                    .join();
        }
        executor.abort();
        if (isBusy) {
            cancel();
        }
    }

    private void cancel() {
        try {
            executor.sendQueryCancel();
        } catch (SQLException e) {
            PooledLink.LOG.log(System.Logger.Level.DEBUG, "cannot cancel a statement", e);
        }
    }

    private static final class FirstValue extends ResultHandlerBase {
        private final List<SQLWarning> warnings = new ArrayList<>(0);
        private String value;
        private boolean hasRow;
        private boolean hasWarned;

        @Override
        public void handleResultRows(Query query, Field[] fields, List<Tuple> rows, ResultCursor cursor) {
            if (!hasRow && !rows.isEmpty() && fields.length > 0) {
                byte[] bytes = rows.get(0).get(0);
                value = bytes == null ? null : new String(bytes, StandardCharsets.UTF_8);
                hasRow = true;
            }
        }

        /** Tells a warning from a mere notice by its SQLSTATE, because the severity is in the server's language. */
        @Override
        public void handleWarning(SQLWarning warning) {
            warnings.add(warning);
            hasWarned |= !"00000".equals(warning.getSQLState());
        }
    }
}
