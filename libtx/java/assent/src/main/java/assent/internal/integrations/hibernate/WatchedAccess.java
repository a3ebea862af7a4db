package assent.internal.integrations.hibernate;

import assent.internal.patches.Patches;
import java.lang.reflect.Field;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Optional;
import org.hibernate.engine.jdbc.connections.spi.JdbcConnectionAccess;
import org.hibernate.engine.spi.SharedSessionContractImplementor;
import org.hibernate.internal.SessionImpl;
import org.hibernate.resource.jdbc.internal.LogicalConnectionManagedImpl;

/**
 * Shows a {@link SessionConnection} the statements on its connections. Hibernate's events lack the text, and miss
 * {@code doWork()} and those who share the connection.
 */
@SuppressWarnings("serial") // Hibernate keeps it in a transient field.
final class WatchedAccess implements JdbcConnectionAccess {
    private static final Optional<Field> OF_SESSION = findField(SessionImpl.class);
    private static final Optional<Field> COPY = findField(LogicalConnectionManagedImpl.class); // only in Hibernate 6

    private final JdbcConnectionAccess access;
    private final SessionConnection state;

    private WatchedAccess(JdbcConnectionAccess access, SessionConnection state) {
        this.access = access;
        this.state = state;
    }

    private static Optional<Field> findField(Class<?> type) {
        return Optional.ofNullable(type).flatMap(own -> Patches
                .findField(own, "jdbcConnectionAccess", JdbcConnectionAccess.class)
                .or(() -> findField(own.getSuperclass())));
    }

    static void tryVersion() {
        Patches.require(OF_SESSION.isPresent(), "its sessions lack the field jdbcConnectionAccess");
    }

    static void install(SharedSessionContractImplementor session, SessionConnection state) {
        WatchedAccess watched = new WatchedAccess(session.getJdbcConnectionAccess(), state);
        Object logical = session.getJdbcCoordinator().getLogicalConnection();
        try {
            if (COPY.isEmpty()) {
                OF_SESSION.orElseThrow().set(session, watched);
            } else if (logical instanceof LogicalConnectionManagedImpl) {
                COPY.get().set(logical, watched);
            }
        } catch (IllegalAccessException e) {
            throw new IllegalStateException("cannot watch the connections of a Hibernate session", e);
        }
    }

    @Override
    public Connection obtainConnection() throws SQLException {
        Connection connection = access.obtainConnection();
        return state.isInTransaction() ? new Watcher(connection, null).createProxy(Connection.class) : connection;
    }

    @Override
    public void releaseConnection(Connection connection) throws SQLException {
        boolean isProxy = Proxy.isProxyClass(connection.getClass());
        access.releaseConnection(isProxy && Proxy.getInvocationHandler(connection) instanceof Watcher watcher
                ? (Connection) watcher.target
                : connection);
    }

    @Override
    public boolean supportsAggressiveRelease() {
        return access.supportsAggressiveRelease();
    }

    /** Wraps a connection, or a statement that gets its text later. */
    private final class Watcher implements InvocationHandler {
        private final Object target;
        private final Connection parent; // null for a connection

        Watcher(Object target, Connection parent) {
            this.target = target;
            this.parent = parent;
        }

        <T> T createProxy(Class<T> type) {
            return type.cast(Proxy.newProxyInstance(Watcher.class.getClassLoader(), new Class<?>[] {type}, this));
        }

        @Override
        public Object invoke(Object proxy, Method method, Object[] arguments) throws Throwable {
            String name = method.getName();
            if (name.equals("equals")) {
                return proxy == arguments[0];
            }
            Connection connection = parent == null ? (Connection) proxy : parent;
            boolean takesText = name.startsWith("prepare") || name.startsWith("execute") || name.equals("addBatch");
            boolean isCreation = name.equals("createStatement");
            if (isCreation || takesText && arguments != null) {
                state.beforeStatement(connection, isCreation ? "" : (String) arguments[0]);
            }
            try {
                Object result = method.invoke(target, arguments);
                return isCreation && state.commitsAlone()
                        ? new Watcher(result, connection).createProxy(Statement.class)
                        : result;
            } catch (InvocationTargetException e) {
                throw e.getCause();
            }
        }
    }
}
