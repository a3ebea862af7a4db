package assent.internal.drivers;

import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import javax.sql.DataSource;

/**
 * A connection that a framework has got in a transaction from a router, a proxy or a tenant's provider. These may hide
 * any pool, and may have set the session up for a tenant.
 */
public final class Lease {
    private final Connection connection;
    private final ConnectionHandle handle; // null if the pool is not wrapped
    private final boolean isSetUp;
    private Object tenant;
    private Runnable giveWay;
    private boolean isDisplaced; // a later lease has set the session up for itself
    private boolean isUndone; // an earlier lease has cleaned the session up
    private boolean hadAutoCommit;
    private boolean hasForbiddenWrites;
    private int ownIsolation = Connection.TRANSACTION_NONE;

    private Lease(Connection connection, ConnectionHandle handle) {
        this.connection = connection;
        this.handle = handle;
        this.isSetUp = handle != null && handle.isUsed();
    }

    /** Looks behind a connection on which the framework has run nothing yet. A lazy proxy makes its choice now. */
    public static Lease inspect(Connection connection) throws SQLException {
        boolean isOwn = connection.isWrapperFor(ConnectionHandle.class);
        return new Lease(connection, isOwn ? connection.unwrap(ConnectionHandle.class) : null);
    }

    /** Returns the resource, unless the connection's work commits alone. */
    public Optional<String> resource() {
        return Optional.ofNullable(handle).map(own -> own.branch.resource());
    }

    /** Returns the pool, if it is wrapped. */
    public Optional<Origin> origin() {
        return resource().map(name -> new Origin(name, handle.branch.pool()));
    }

    /** Returns the wrapped pool, unless a connection from there would lack the source's set-up. */
    public Optional<DataSource> findPool(Owners owners) {
        return resource().filter(name -> !isSetUp)
                .map(name -> new EnlistingDataSource(name, handle.branch.pool(), owners));
    }

    /**
     * Claims the session if the source has set something in it, because all handles of a branch share it.
     *
     * @param giveWay is called before another handle uses the session. It should return the connection if it can
     */
    public void occupy(Object tenant, Runnable giveWay) {
        if (!isSetUp) {
            return;
        }
        this.tenant = tenant;
        this.giveWay = giveWay;
        for (Lease other : handle.branch.occupants()) {
            other.isDisplaced = true;
            if (!hasTenantOf(other)) {
                handle.branch.discard(); // Discard it, because the two clean-ups may come in the wrong order.
            }
        }
        handle.branch.occupants().add(this);
    }

    /** Returns whether another lease relies on the same set-up, which this one's clean-up would undo. */
    public boolean isShared() {
        return handle != null && handle.branch.occupants().stream().anyMatch(this::hasTenantOf);
    }

    private boolean hasTenantOf(Lease other) {
        return other != this && tenant != null && tenant.equals(other.tenant);
    }

    /** Asks this lease to give way before another handle of the branch makes a call, unless that has its tenant. */
    void giveWayTo(ConnectionHandle user) {
        if (user != handle
                && handle.branch.occupants().stream().noneMatch(other -> other.handle == user && hasTenantOf(other))) {
            giveWay.run();
        }
    }

    /** Returns whether another lease has changed the session, because this one could not give way. */
    public boolean isDisturbed() {
        return isDisplaced || isUndone;
    }

    /**
     * Returns whether the session is still set up for this lease's tenant.
     *
     * @param restores a clean-up restores what the set-up has found
     */
    public boolean isIntact(boolean restores) {
        if (isUndone || !isDisplaced) {
            return !isUndone;
        }
        List<Lease> all = handle.branch.occupants();
        Lease latest = all.get(all.size() - 1);
        return latest == this ? restores : Objects.equals(latest.tenant, tenant);
    }

    /** Gives a read-only transaction its snapshot and cursors on a pool that is not wrapped, such as a replica's. */
    public void beginReading(Owner owner) throws SQLException {
        if (handle != null || !owner.isReadOnly()) {
            return;
        }
        int level = owner.isolation();
        int found = level == Connection.TRANSACTION_NONE ? level : connection.getTransactionIsolation();
        if (found != level) {
            ownIsolation = found;
            connection.setTransactionIsolation(level);
        }
        hadAutoCommit = connection.getAutoCommit();
        connection.setAutoCommit(false);
    }

    /** Makes the server enforce the transaction of {@link #beginReading}. Call it before the first statement. */
    public void forbidWrites() throws SQLException {
        String command = switch (connection.getMetaData().getDatabaseProductName()) {
            case "PostgreSQL" -> "SET TRANSACTION READ ONLY";
            case "MySQL", "MariaDB" -> "START TRANSACTION READ ONLY";
            default -> null;
        };
        if (command != null) {
            try (Statement statement = connection.createStatement()) {
                statement.execute(command);
            }
            hasForbiddenWrites = true;
        }
    }

    /** Returns whether the server refuses writes. The driver's flag does not count, because a driver may ignore it. */
    public boolean refusesWrites() {
        try {
            return hasForbiddenWrites || Profile.of(connection, false).isReadOnly();
        } catch (SQLException e) {
            System.getLogger("assent").log(System.Logger.Level.DEBUG, "cannot ask whether a server is read-only", e);
            return false;
        }
    }

    /** Ends the lease, and undoes {@link #beginReading}. Call it before the connection returns to its source. */
    public void finish() throws SQLException {
        if (handle != null) {
            List<Lease> all = handle.branch.occupants();
            all.stream().dropWhile(lease -> lease != this).skip(1).forEach(later -> {
                later.isUndone = true;
                handle.branch.discard(); // Discard it, because the later clean-up may restore this set-up.
            });
            all.remove(this);
        }
        if (hasForbiddenWrites) {
            hasForbiddenWrites = false;
            connection.rollback(); // MariaDB would stay read-only after an implicit commit.
        }
        if (hadAutoCommit) {
            hadAutoCommit = false;
            connection.setAutoCommit(true);
        }
        if (ownIsolation != Connection.TRANSACTION_NONE) {
            if (!connection.getAutoCommit()) {
                connection.rollback();
            }
            connection.setTransactionIsolation(ownIsolation);
            ownIsolation = Connection.TRANSACTION_NONE;
        }
    }
}
