package assent.internal.drivers;

import assent.internal.drivers.Faults.Risk;
import java.lang.reflect.Method;
import java.sql.Connection;
import java.sql.ResultSetMetaData;
import java.sql.SQLException;
import java.sql.Statement;
import java.sql.Wrapper;
import java.util.List;
import org.postgresql.PGResultSetMetaData;
import org.postgresql.PGStatement;
import org.postgresql.copy.CopyIn;
import org.postgresql.copy.CopyManager;
import org.postgresql.copy.CopyOperation;
import org.postgresql.copy.CopyOut;
import org.postgresql.core.BaseConnection;
import org.postgresql.core.QueryExecutor;
import org.postgresql.fastpath.Fastpath;
import org.postgresql.largeobject.LargeObjectManager;

/**
 * pgjdbc's own interface of a connection. The classes for COPY and large objects are built on this handle, so their
 * calls pass through the branch too.
 */
final class PgjdbcHandle extends Handle {
    private PgjdbcHandle(Handle connection, BaseConnection target) {
        super(connection.branch, connection, BaseConnection.class, target);
    }

    /** Returns whether a handle of one type can be unwrapped to the other. */
    static boolean offers(Class<?> type, Class<?> wanted) {
        return type == Connection.class && wanted.isAssignableFrom(BaseConnection.class)
                || Statement.class.isAssignableFrom(type) && wanted == PGStatement.class
                || type == ResultSetMetaData.class && wanted == PGResultSetMetaData.class;
    }

    static Object unwrap(Handle handle, Class<?> wanted) throws SQLException {
        Wrapper wrapper = (Wrapper) handle.target;
        return wrapper instanceof Connection
                ? new PgjdbcHandle(handle, wrapper.unwrap(BaseConnection.class)).proxy()
                : new Handle(handle.branch, handle, wanted, wrapper.unwrap(wanted)).proxy();
    }

    @Override
    Object dispatch(Method method, Object[] arguments) throws SQLException {
        if (method.getDeclaringClass() == Connection.class) {
            return root().dispatch(method, arguments);
        }
        BaseConnection connection = (BaseConnection) target;
        return switch (method.getName()) {
            case "getCopyAPI" -> new CopyManager((BaseConnection) proxy());
            case "getLargeObjectAPI" -> new LargeObjectManager((BaseConnection) proxy());
            case "getFastpathAPI" -> new Fastpath((BaseConnection) proxy());
            case "getQueryExecutor" -> new ExecutorHandle(this, connection.getQueryExecutor()).proxy();
            case "getLogger" -> connection.getLogger();
            case "execSQLQuery", "execSQLUpdate" ->
                    branch.execute(List.of(branch.scan((String) arguments[0])), () -> guard(call(method, arguments)));
            // Skip the lock, which the running call holds.
            case "cancelQuery" -> branch.isOver() ? null : call(method, arguments);
            case "setAutosave", "getReplicationAPI", "getReplicationProtocol", "getTypeInfo" ->
                    throw refuse(this, method);
            default -> super.dispatch(method, arguments);
        };
    }

    private static SQLException refuse(Handle handle, Method method) {
        return Refusals.unsupported(handle.branch.resource(), "pgjdbc's " + method.getName()
                + "() is refused in a transaction; call it on a connection from outside of one");
    }

    /** Offers only what COPY and large objects need. */
    private static final class ExecutorHandle extends Handle {
        ExecutorHandle(Handle connection, QueryExecutor target) {
            super(connection.branch, connection, QueryExecutor.class, target);
        }

        @Override
        Object dispatch(Method method, Object[] arguments) throws SQLException {
            return switch (method.getName()) {
                case "startCopy" -> branch.execute(List.of(branch.scan((String) arguments[0])),
                        () -> guardCopy((CopyOperation) call(method, arguments)));
                case "fastpathCall" -> branch.execute(List.of(), () -> call(method, arguments));
                case "createFastpathParameters" -> call(method, arguments); // It sends nothing.
                default -> throw refuse(this, method);
            };
        }

        private Object guardCopy(CopyOperation copy) {
            if (copy == null) {
                return null;
            }
            CopyHandle handle = new CopyHandle(this, copy);
            branch.track(handle, branch);
            return handle.proxy();
        }
    }

    private static final class CopyHandle extends Handle implements Branch.Leftover {
        private final CopyOperation copy;

        CopyHandle(Handle executor, CopyOperation copy) {
            super(executor.branch, executor, copy instanceof CopyIn ? CopyIn.class : CopyOut.class, copy);
            this.copy = copy;
        }

        @Override
        Object dispatch(Method method, Object[] arguments) throws SQLException {
            return method.getName().equals("isActive")
                    ? Boolean.TRUE.equals(branch.tidy(copy::isActive))
                    : branch.pass(Risk.EXECUTES, () -> forward(method, arguments));
        }

        /** Makes the call. After endCopy() it collects the warnings, which the driver leaves with the connection. */
        private Object forward(Method method, Object[] arguments) throws SQLException {
            Object result = call(method, arguments);
            if (method.getName().equals("endCopy")) {
                branch.link().wire().noteWarnings(branch.link().pooled()::getWarnings);
            }
            return result;
        }

        @Override
        public void closeTarget() throws SQLException {
            if (copy.isActive()) {
                throw new SQLException("a COPY is unfinished; end it before the commit", Refusals.INVALID_STATE);
            }
        }
    }
}
