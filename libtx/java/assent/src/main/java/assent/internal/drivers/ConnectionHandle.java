package assent.internal.drivers;

import assent.internal.backend.Link;
import assent.internal.drivers.Faults.Risk;
import assent.internal.rules.sql.Script;
import java.lang.reflect.Method;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.sql.Statement;
import java.util.List;
import java.util.Set;
import java.util.concurrent.atomic.AtomicInteger;

/** The result of one getConnection() in a transaction. */
final class ConnectionHandle extends Handle {
    private static final AtomicInteger SAVEPOINT_IDS = new AtomicInteger();
    private static final Set<String> SESSION_CALLS = Set.of("createStatement", "prepareStatement", "prepareCall",
            "getSchema", "setSchema", "getCatalog", "setCatalog", "setSavepoint", "rollback");

    private final Connection pooled;
    private volatile boolean isClosed;
    private volatile boolean isUsed;

    /** {@code name} is null if the program has given none. */
    private record BranchSavepoint(Branch branch, int id, String name) implements Savepoint {
        @Override
        public int getSavepointId() throws SQLException {
            if (name != null) {
                throw Refusals.of(Refusals.INVALID_SAVEPOINT, branch.resource(), "a named savepoint has no id");
            }
            return id;
        }

        @Override
        public String getSavepointName() throws SQLException {
            if (name == null) {
                throw Refusals.of(Refusals.INVALID_SAVEPOINT, branch.resource(), "the savepoint has no name");
            }
            return name;
        }

        /** Sends SQL, because version 4 of MariaDB's driver refuses savepoints while autocommit is on. */
        BranchSavepoint send(String command) throws SQLException {
            String quote = branch.link().session().kind() == Link.Kind.MYSQL ? "`" : "\"";
            String identifier = name == null ? "assent_savepoint_" + id : name.replace(quote, quote + quote);
            String sql = command + " " + quote + identifier + quote;
            branch.execute(List.of(branch.scan(sql)), () -> branch.link().wire().execute(sql));
            return this;
        }
    }

    ConnectionHandle(Branch branch) {
        super(branch, null, Connection.class, branch.link().pooled());
        this.pooled = branch.link().pooled();
    }

    Connection connection() {
        return (Connection) proxy();
    }

    /** Returns whether the program has run or set anything through this handle. */
    boolean isUsed() {
        return isUsed;
    }

    @Override
    Object dispatch(Method method, Object[] arguments) throws SQLException {
        boolean isOver = isClosed || branch.isOver();
        return switch (method.getName()) {
            case "close" -> close();
            case "isClosed" -> isOver;
            case "isValid" -> !isOver && Boolean.TRUE.equals(branch.tidy(() -> call(method, arguments)));
            case "getWarnings", "clearWarnings" -> isOver ? null : super.dispatch(method, arguments);
            case "isWrapperFor" -> arguments[0] == ConnectionHandle.class ? true : super.dispatch(method, arguments);
            case "unwrap" -> arguments[0] == ConnectionHandle.class ? this : dispatchWork(method, arguments);
            case "getAutoCommit" -> false;
            case "beginRequest", "endRequest" -> null;
            case "abort" -> isOver ? null : abort();
            default -> dispatchWork(method, arguments);
        };
    }

    private Object dispatchWork(Method method, Object[] arguments) throws SQLException {
        if (isClosed && (branch.isOver() || !LockTimeouts.isRestoring())) {
            throw Refusals.of(Refusals.CONNECTION_CLOSED, branch.resource(), "the connection is closed");
        }
        if (SESSION_CALLS.contains(method.getName())) {
            branch.occupants().forEach(lease -> lease.giveWayTo(this));
            isUsed |= !method.getName().startsWith("get");
        }
        return switch (method.getName()) {
            case "prepareStatement", "prepareCall" -> prepare(method, arguments);
            case "setSchema", "setCatalog" -> {
                branch.noteSetting();
                yield super.dispatch(method, arguments);
            }
            case "commit" -> throw refuseEnd("commit()");
            case "rollback" -> {
                if (arguments == null) {
                    throw refuseEnd("rollback()");
                }
                yield useSavepoint("ROLLBACK TO SAVEPOINT", arguments[0]);
            }
            case "setAutoCommit" -> {
                if ((Boolean) arguments[0]) {
                    throw refuseEnd("setAutoCommit(true)");
                }
                branch.checkOpen();
                yield null;
            }
            case "setSavepoint" -> setSavepoint(arguments == null ? null : (String) arguments[0]);
            case "releaseSavepoint" -> useSavepoint("RELEASE SAVEPOINT", arguments[0]);
            case "getTransactionIsolation" -> isolation();
            case "isReadOnly" -> isReadOnly();
            case "setTransactionIsolation" -> keep(method, arguments[0].equals(isolation()), "setIsolation()");
            case "setReadOnly" -> keep(method, arguments[0].equals(isReadOnly()), "setReadOnly()");
            default -> super.dispatch(method, arguments);
        };
    }

    private Object close() throws SQLException {
        isClosed = true;
        return branch.tidy(() -> {
            branch.closeLeftovers(this);
            return null;
        });
    }

    /** Ends the session as the caller asks, and stops the transaction. */
    private Object abort() {
        branch.faults().refuseEnd("abort()", null);
        branch.link().abort(true);
        return null;
    }

    private SQLException refuseEnd(String call) throws SQLException {
        branch.checkOpen();
        return branch.faults().refuseEnd(call, null);
    }

    private Object prepare(Method method, Object[] arguments) throws SQLException {
        Script script = branch.scan((String) arguments[0]);
        // Count a failure like that of a statement, because the transaction then lacks this work.
        return branch.pass(Risk.EXECUTES, () ->
                new StatementHandle(this, method.getReturnType(), (Statement) call(method, arguments), script).open());
    }

    private int isolation() throws SQLException {
        int level = branch.owner().isolation();
        return branch.pass(Risk.DESCRIBES,
                () -> level != Connection.TRANSACTION_NONE ? level : pooled.getTransactionIsolation());
    }

    private boolean isReadOnly() throws SQLException {
        return branch.pass(Risk.DESCRIBES, () -> branch.owner().isReadOnly() || branch.link().wire().isReadOnly());
    }

    private Object keep(Method setter, boolean isUnchanged, String remedy) throws SQLException {
        if (!isUnchanged) {
            throw Refusals.of(Refusals.ACTIVE_TRANSACTION, branch.resource(), setter.getName() + "() cannot change a "
                    + "running transaction; say that in @Transactional, or call AssentTransaction." + remedy
                    + " before the first getConnection()");
        }
        return null;
    }

    private Savepoint setSavepoint(String name) throws SQLException {
        return new BranchSavepoint(branch, SAVEPOINT_IDS.incrementAndGet(), name).send("SAVEPOINT");
    }

    private Object useSavepoint(String command, Object argument) throws SQLException {
        if (argument instanceof BranchSavepoint savepoint && savepoint.branch() == branch) {
            return savepoint.send(command);
        }
        // Throw inside execute(), so that this forbids the commit like a failed statement.
        return branch.execute(List.of(), () -> {
            throw new SQLException("the savepoint is from another transaction or resource", Refusals.INVALID_SAVEPOINT);
        });
    }
}
