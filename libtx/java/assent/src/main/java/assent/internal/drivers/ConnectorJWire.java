package assent.internal.drivers;

import assent.internal.patches.Patches;
import com.mysql.cj.NativeSession;
import com.mysql.cj.conf.HostInfo;
import com.mysql.cj.conf.PropertyKey;
import com.mysql.cj.jdbc.ConnectionImpl;
import com.mysql.cj.jdbc.JdbcConnection;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;

/** MySQL's Connector/J. */
final class ConnectorJWire extends MysqlWire {
    private static final List<PropertyKey> RECONNECTS =
            List.of(PropertyKey.autoReconnect, PropertyKey.autoReconnectForPools);
    private static final Patches PATCHES = new Patches("mysql-connector-j", ConnectorJWire::tryVersion);

    private final ConnectionImpl connection;
    private final HostInfo host;

    private ConnectorJWire(ConnectionImpl connection) {
        super(connection, connection, connection.getId());
        this.connection = connection;
        this.host = connection.getSession().getHostInfo();
    }

    /** Returns null for another driver. */
    static Wire find(String resource, Connection pooled) throws SQLException {
        if (!pooled.isWrapperFor(JdbcConnection.class)) {
            return null;
        }
        JdbcConnection own = pooled.unwrap(JdbcConnection.class);
        Wire.verify(PATCHES, own);
        if (!(own instanceof ConnectionImpl connection) || connection.isProxySet()) {
            throw refuseReconnects(resource, "several hosts, loadbalance or replication");
        }
        for (PropertyKey setting : RECONNECTS) {
            if (connection.getPropertySet().getBooleanProperty(setting).getValue()) {
                throw refuseReconnects(resource, setting.getKeyName());
            }
        }
        return new ConnectorJWire(connection);
    }

    private static void tryVersion() throws ReflectiveOperationException {
        Patches.requireMethods(ConnectionImpl.class, "abortInternal", "getId", "getPropertySet", "getSession",
                "isProxySet");
        Patches.requireMethods(NativeSession.class, "getHostInfo");
        ConnectionImpl.class.getMethod("getInstance", HostInfo.class);
        ConnectionImpl.class.getMethod("isReadOnly", boolean.class);
    }

    @Override
    public boolean isReadOnly() throws SQLException {
        return connection.isReadOnly(false);
    }

    @Override
    void closeSocket() throws SQLException {
        connection.abortInternal();
    }

    @Override
    Connection connectAgain() throws SQLException {
        return ConnectionImpl.getInstance(host);
    }
}
