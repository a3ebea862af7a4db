package assent.internal.drivers;

import assent.AssentException;
import jakarta.transaction.TransactionManager;
import java.io.PrintWriter;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.util.Objects;
import java.util.Optional;
import java.util.logging.Logger;
import javax.sql.DataSource;

/** Wraps a pool, so that its connections take part in the thread's transaction. */
public final class EnlistingDataSource implements DataSource, AutoCloseable {
    private static final ThreadLocal<Runnable> OUTSIDE_CHECK = new ThreadLocal<>();

    private final String resource;
    private final DataSource pool;
    private final Owners owners;

    /** Wraps the pool for this manager's transactions. */
    public EnlistingDataSource(String resource, DataSource pool, Owners owners) {
        if (pool instanceof EnlistingDataSource other) {
            throw new IllegalArgumentException(
                    resource + ": the DataSource already takes part as " + other.resource + "; pass an ordinary pool");
        }
        this.resource = Objects.requireNonNull(resource, "resource");
        this.pool = Objects.requireNonNull(pool, "pool");
        this.owners = owners;
    }

    /**
     * Sets a check that runs before this thread takes a connection outside of a transaction. It refuses by throwing an
     * {@link AssentException}. {@code check} may be null.
     */
    public static void setOutsideCheck(Runnable check) {
        OUTSIDE_CHECK.set(check);
    }

    /** Returns the resource's name. */
    public String resource() {
        return resource;
    }

    /** Returns the pool, whose own connections are in no transaction. */
    public DataSource pool() {
        return pool;
    }

    /** Returns whether it takes part in this manager's transactions. */
    public boolean belongsTo(TransactionManager manager) {
        return owners == manager;
    }

    /** Spring Boot calls this by reflection, to run migrations under a user of their own. */
    public String getUrl() throws SQLException {
        try (Connection connection = pool.getConnection()) {
            return connection.getMetaData().getURL();
        }
    }

    @Override
    public Connection getConnection() throws SQLException {
        Optional<? extends Owner> owner = owners.findOwner();
        if (owner.isEmpty()) {
            checkOutside();
            return Outsider.wrap(pool.getConnection(), new Origin(resource, pool), owners);
        }
        if (!owner.get().isBegunByLibrary() && Independents.isCaller()) {
            return borrowForLibrary();
        }
        try {
            Connection enlisted = owner.get().connect(resource, pool);
            if (Independents.isForIncrementer(enlisted)) {
                enlisted.close();
                return borrowForLibrary();
            }
            return enlisted;
        } catch (AssentException e) {
            throw Refusals.of(e);
        }
    }

    @Override
    public Connection getConnection(String user, String password) throws SQLException {
        Optional<? extends Owner> owner = owners.findOwner();
        if (owner.isEmpty()) {
            checkOutside();
            return Outsider.wrap(pool.getConnection(user, password), new Origin(resource, pool), owners);
        }
        SQLException refusal = Refusals.unsupported(resource, "getConnection(user, password) cannot take part in a "
                + "transaction; give the pool its credentials, and call getConnection()");
        owner.get().gate().forbidCommit((AssentException) refusal.getCause());
        throw refusal;
    }

    private static void checkOutside() throws SQLException {
        try {
            Optional.ofNullable(OUTSIDE_CHECK.get()).ifPresent(Runnable::run);
        } catch (AssentException e) {
            throw Refusals.of(e);
        }
    }

    private Connection borrowForLibrary() throws SQLException {
        return Outsider.wrapForLibrary(pool.getConnection(), new Origin(resource, pool), owners);
    }

    /** Closes the pool, which often is no bean of its own. */
    @Override
    public void close() throws SQLException {
        if (pool instanceof AutoCloseable closeable) {
            try {
                closeable.close();
            } catch (Exception e) {
                throw new SQLException(resource + ": cannot close the pool: " + e.getMessage(), e);
            }
        }
    }

    @Override
    public <T> T unwrap(Class<T> type) throws SQLException {
        return type.isInstance(this) ? type.cast(this) : type.isInstance(pool) ? type.cast(pool) : pool.unwrap(type);
    }

    @Override
    public boolean isWrapperFor(Class<?> type) throws SQLException {
        return type.isInstance(this) || type.isInstance(pool) || pool.isWrapperFor(type);
    }

    @Override
    public PrintWriter getLogWriter() throws SQLException {
        return pool.getLogWriter();
    }

    @Override
    public void setLogWriter(PrintWriter writer) throws SQLException {
        pool.setLogWriter(writer);
    }

    @Override
    public int getLoginTimeout() throws SQLException {
        return pool.getLoginTimeout();
    }

    @Override
    public void setLoginTimeout(int seconds) throws SQLException {
        pool.setLoginTimeout(seconds);
    }

    @Override
    public Logger getParentLogger() throws SQLFeatureNotSupportedException {
        return pool.getParentLogger();
    }

    @Override
    public String toString() {
        return resource + " on " + pool;
    }
}
