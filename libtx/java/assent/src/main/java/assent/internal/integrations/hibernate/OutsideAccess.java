package assent.internal.integrations.hibernate;

import assent.internal.core.Manager;
import assent.internal.drivers.Proxies;
import assent.internal.rules.sql.Reads;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.IdentityHashMap;
import java.util.Map;
import org.hibernate.engine.jdbc.connections.spi.JdbcConnectionAccess;

/**
 * Hides the thread's transaction from the connections of a session that stays apart from it. Otherwise they would join
 * it, or refuse to work.
 */
@SuppressWarnings("serial") // Hibernate keeps it in a transient field.
final class OutsideAccess implements JdbcConnectionAccess {
    private final JdbcConnectionAccess access;
    private final Manager manager;
    private final SessionCoordinator coordinator;
    private final Map<Connection, Connection> targets = new IdentityHashMap<>(0); // by their wrappers

    OutsideAccess(JdbcConnectionAccess access, Manager manager, SessionCoordinator coordinator) {
        this.access = access;
        this.manager = manager;
        this.coordinator = coordinator;
    }

    /** Returns whether the session has a connection that is in no transaction of Assent. */
    boolean isConnected() {
        return !targets.isEmpty();
    }

    @Override
    public Connection obtainConnection() throws SQLException {
        if (manager.getTransaction() != null && !coordinator.isLocal()) {
            return access.obtainConnection();
        }
        Connection target = manager.callOutside(access::obtainConnection);
        Connection wrapper = wrap(Connection.class, target);
        targets.put(wrapper, target);
        return wrapper;
    }

    @Override
    public void releaseConnection(Connection connection) throws SQLException {
        Connection target = targets.remove(connection);
        if (target == null) {
            access.releaseConnection(connection);
            return;
        }
        manager.callOutside(() -> {
            access.releaseConnection(target);
            return null;
        });
    }

    @Override
    public boolean supportsAggressiveRelease() {
        return access.supportsAggressiveRelease();
    }

    /** Lets a cursor's session only read, because it has begun no transaction that its writes could be meant for. */
    private <T> T wrap(Class<T> type, Object target) {
        return Proxies.create(type, (proxy, method, arguments) -> {
            if (method.getDeclaringClass() == Object.class) {
                return Proxies.answerAsObject(proxy, target, method, arguments);
            }
            boolean isHidden = coordinator.isLocal() || type != Connection.class
                    || method.getName().equals("prepareStatement") && coordinator.isApart()
                    && Reads.isQuery((String) arguments[0]);
            if (!isHidden) {
                return Proxies.call(target, method, arguments);
            }
            Object result = manager.callOutside(() -> Proxies.call(target, method, arguments));
            if (!Statement.class.isAssignableFrom(method.getReturnType())) {
                return result;
            }
            // Turn autocommit off again, because a lazy proxy skips that if it has learned its default from a branch.
            if (coordinator.isJoined() && target instanceof Connection connection && connection.getAutoCommit()) {
                manager.callOutside(() -> {
                    connection.setAutoCommit(false);
                    return null;
                });
            }
            return wrap(method.getReturnType(), result);
        });
    }
}
