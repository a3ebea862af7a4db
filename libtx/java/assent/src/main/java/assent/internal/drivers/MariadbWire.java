package assent.internal.drivers;

import assent.internal.patches.Patches;
import java.io.IOException;
import java.lang.reflect.Field;
import java.net.Socket;
import java.sql.SQLException;
import java.util.Locale;
import org.mariadb.jdbc.Configuration;
import org.mariadb.jdbc.Connection;
import org.mariadb.jdbc.Driver;
import org.mariadb.jdbc.client.Client;
import org.mariadb.jdbc.client.Context;
import org.mariadb.jdbc.export.HaMode;

/** MariaDB's driver. */
final class MariadbWire extends MysqlWire {
    private static final Patches PATCHES = new Patches("mariadb-java-client", MariadbWire::tryVersion);

    private final Connection connection;
    private final Configuration configuration;

    /** Identifies the session by its context, which a redirect replaces. */
    private MariadbWire(Connection connection) {
        super(connection, connection.getContext(), connection.getThreadId());
        this.connection = connection;
        this.configuration = connection.getContext().getConf();
    }

    /** Returns null for another driver. */
    static Wire find(String resource, java.sql.Connection pooled) throws SQLException {
        if (!pooled.isWrapperFor(Connection.class)) {
            return null;
        }
        Connection connection = pooled.unwrap(Connection.class);
        Wire.verify(PATCHES, connection);
        MariadbWire wire = new MariadbWire(connection);
        HaMode mode = wire.configuration.haMode();
        if (mode != HaMode.NONE) {
            throw refuseReconnects(resource, "the mode " + mode.name().toLowerCase(Locale.ROOT));
        }
        if (wire.configuration.transactionReplay()) {
            throw refuseReconnects(resource, "transactionReplay");
        }
        return wire;
    }

    private static void tryVersion() throws ReflectiveOperationException {
        Patches.requireMethods(Connection.class, "getClient", "getContext", "getThreadId");
        Patches.requireMethods(Context.class, "getConf");
        Patches.requireMethods(Configuration.class, "haMode", "transactionReplay");
        Patches.requireMethods(Client.class, "abort", "close");
        Driver.class.getMethod("connect", Configuration.class);
    }

    @Override
    public boolean isReadOnly() {
        return connection.isReadOnly();
    }

    /**
     * Closes the socket directly if it can, because during a call the driver's abort() first connects to the server,
     * and kills a session by number.
     */
    @Override
    void closeSocket() throws SQLException {
        Client client = connection.getClient();
        try {
            Field socket = Patches.findField(client.getClass(), "socket", Socket.class).orElseThrow();
            ((Socket) socket.get(client)).close();
        } catch (ReflectiveOperationException | IOException | RuntimeException e) {
            client.abort(Runnable::run);
        }
        client.close();
    }

    @Override
    java.sql.Connection connectAgain() throws SQLException {
        return Driver.connect(configuration);
    }
}
