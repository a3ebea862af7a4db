package assent.internal.integrations.hibernate;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Errors;
import assent.internal.core.Registry;
import assent.internal.drivers.Lease;
import assent.internal.drivers.Origin;
import assent.internal.drivers.Owner;
import assent.internal.rules.sql.Reads;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;
import org.hibernate.JDBCException;
import org.hibernate.Session;
import org.hibernate.SessionEventListener;
import org.hibernate.engine.spi.SharedSessionContractImplementor;
import org.hibernate.resource.jdbc.spi.LogicalConnectionImplementor;

/**
 * Makes a session with a {@link Sourcing} use its connection as in a local transaction. Under JTA, Hibernate would ask
 * a router anew for each statement, and let a tenant's provider clean up when the pool already has the connection.
 */
public final class SessionConnection implements SessionEventListener {
    private static final long serialVersionUID = 1;

    /** A dummy statement that makes Hibernate keep its connection while it is registered. It only answers a close. */
    private static final Statement PIN = (Statement) Proxy.newProxyInstance(
            SessionConnection.class.getClassLoader(), new Class<?>[] {Statement.class},
            (proxy, method, arguments) -> switch (method.getName()) {
                case "equals" -> proxy == arguments[0];
                case "toString" -> "Assent's hold on the connection";
                default -> method.getReturnType() == int.class ? 0 : null;
            });

    private static final AtomicBoolean HAS_WARNED = new AtomicBoolean();

    private final transient SharedSessionContractImplementor session;
    private final transient Sourcing sourcing;
    private final transient EntityOrigins origins;

    // These describe the session's latest transaction.
    private transient Owner owner;
    private transient Lease first; // null until a connection is inspected
    private transient Lease lease; // null until the connection is inspected, and after its release
    private boolean isOfOwner; // the connection is from that transaction
    private boolean isConnecting;
    private boolean isPinned;
    private int borrowers;

    private SessionConnection(SharedSessionContractImplementor session, Sourcing sourcing) {
        this.session = session;
        this.sourcing = sourcing;
        this.origins = new EntityOrigins(session, sourcing);
    }

    /** Watches a new session, unless the program has given it a connection of its own. */
    static void watch(SharedSessionContractImplementor session, Sourcing sourcing) {
        if (!session.getJdbcCoordinator().getLogicalConnection().isPhysicallyConnected()) {
            SessionConnection state = new SessionConnection(session, sourcing);
            session.getEventListenerManager().addListener(state);
            WatchedAccess.install(session, state);
        }
    }

    // For code that shares the session's connection, as JdbcTemplate does

    /** Returns the state of a session that has asked for a connection in this thread's transaction. */
    public static Optional<SessionConnection> find(SharedSessionContractImplementor session, Sourcing sourcing) {
        return Optional.ofNullable((SessionConnection) new Registry(sourcing.manager()).getResource(session));
    }

    /** Returns the same, after making the session ask. It is empty if the session is asking right now. */
    public static Optional<SessionConnection> open(SharedSessionContractImplementor session, Sourcing sourcing) {
        if (find(session, sourcing).isEmpty()) {
            LogicalConnectionImplementor logical = session.getJdbcCoordinator().getLogicalConnection();
            logical.manualDisconnect(); // Drop a connection from before the begin, which cannot take part.
            logical.getPhysicalConnection();
        }
        return find(session, sourcing).filter(state -> !state.isConnecting);
    }

    /** Returns the connection before its first use, on which a lazy proxy has not made its choice. */
    public Connection peek() {
        return logical().getPhysicalConnection();
    }

    /** Returns the connection, and keeps it until {@link #giveBack}. */
    public Connection borrow() {
        connect();
        borrowers++;
        pin(true);
        return peek();
    }

    /** Ends one {@link #borrow}. */
    public void giveBack() {
        borrowers--;
        if (logical().isOpen() && logical().isPhysicallyConnected()) {
            pin(sourcing.isRouted() || borrowers > 0);
        }
    }

    /** Returns the first connection that the session has used in the transaction. */
    public Optional<Lease> firstChoice() {
        return Optional.ofNullable(first);
    }

    // Hibernate's events

    /**
     * Notes which transaction the new connection is for. It ignores isolated work, such as fetching ids, which raises
     * this event too.
     */
    @Override
    public void jdbcConnectionAcquisitionStart() {
        Owner current = sourcing.manager().findOwner().orElse(null);
        if (logical().isPhysicallyConnected()) {
            return;
        }
        isOfOwner = false;
        if (current == null) {
            return;
        }
        if (find(session, sourcing).isEmpty()) {
            new Registry(sourcing.manager()).putResource(session, this);
            current.beforeEnd(() -> end(current));
        }
        if (current != owner) {
            owner = current;
            first = null;
            borrowers = 0;
            pin(false);
        }
        isOfOwner = true;
        isConnecting = true;
        pin(sourcing.isRouted());
    }

    @Override
    public void jdbcConnectionAcquisitionEnd() {
        isConnecting = false;
    }

    @Override
    public void jdbcPrepareStatementStart() {
        if (sourcing.manager().findOwner().isPresent()) {
            connect();
            checkOrigins();
        }
    }

    @Override
    public void jdbcExecuteStatementStart() {
        if (hasOrigins() && !isOfOwner && logical().isPhysicallyConnected()) {
            origins.moveTo(Origin.findOutside(peek()));
        }
    }

    @Override
    public void jdbcExecuteBatchStart() {
        checkUndisturbed();
    }

    @Override
    public void jdbcConnectionReleaseStart() {
        if (!logical().isPhysicallyConnected()) {
            pin(false);
            isOfOwner = false;
            finishLease();
        }
    }

    // For WatchedAccess

    boolean isInTransaction() {
        return sourcing.manager().findOwner().isPresent();
    }

    /**
     * Checks a statement before it runs. {@code sql} is empty if the text follows later. It skips isolated work, which
     * has another connection.
     */
    void beforeStatement(Connection connection, String sql) {
        if (!isOfOwner || !logical().isPhysicallyConnected() || connection != peek()
                || sourcing.manager().findOwner().orElse(null) != owner) {
            return;
        }
        checkUndisturbed();
        if (lease == null) {
            inspect(connection);
        }
        if (!commitsAlone() || sql.isEmpty() || Reads.isRead(sql) || sourcing.mayBypass()) {
            return;
        }
        String problem = "a Hibernate session has got a connection that does not come from Assent, so a write would "
                + "commit by itself. Wrap the pool of every tenant or shard with assent.dataSource()";
        if (Reads.hasWrite(sql)) {
            throw refuse(problem);
        }
        if (!HAS_WARNED.getAndSet(true)) {
            System.getLogger("assent").log(System.Logger.Level.WARNING, problem);
        }
    }

    /** Returns whether the connection's pool is not wrapped. */
    boolean commitsAlone() {
        return lease != null && lease.resource().isEmpty();
    }

    // The connection

    /** Gets the connection for the next statement, and checks it before that can write. */
    private void connect() {
        boolean isStale = !isOfOwner || lease != null && lease.isDisturbed();
        if (logical().isPhysicallyConnected() && isStale && isIdle()) {
            disconnect();
        }
        checkUndisturbed();
        Connection connection = peek();
        if (lease == null && isOfOwner) {
            inspect(connection);
        }
    }

    private void inspect(Connection connection) {
        try {
            Lease found = Lease.inspect(connection);
            checkChoice(found);
            found.beginReading(owner);
            lease = found;
        } catch (SQLException e) {
            throw session.getJdbcServices().getSqlExceptionHelper().convert(e, "Unable to acquire JDBC Connection");
        }
        lease.occupy(session.getTenantIdentifierValue(), this::giveWay);
        if (hasOrigins()) {
            origins.moveTo(lease.origin());
        }
    }

    /**
     * Returns whether to track the entities' shards. A stateless session keeps no entities, and a tenant's session
     * never changes its pool.
     */
    private boolean hasOrigins() {
        return sourcing.isRouted() && session instanceof Session;
    }

    private void checkOrigins() {
        try {
            Optional<String> problem = isOfOwner ? origins.findMisplaced(peek()) : Optional.empty();
            if (problem.isPresent()) {
                throw refuse(problem.get());
            }
        } catch (SQLException e) {
            throw session.getJdbcServices().getSqlExceptionHelper().convert(e, "cannot tell a replica from a shard");
        }
    }

    private void checkChoice(Lease found) {
        if (first == null) {
            first = found;
        } else if (!first.resource().equals(found.resource())) {
            throw refuse("a Hibernate session would continue in another database than that of its first statement. "
                    + "Keep the router's choice until the transaction has ended");
        }
    }

    /** Lets the source clean up, so that another user of the branch does not work in this session's tenant. */
    private void giveWay() {
        try {
            if (isIdle()) {
                disconnect();
            }
        } catch (JDBCException e) {
            // Only log it: the failure forbids the commit, unless a savepoint undoes it together with the set-up.
            System.getLogger("assent").log(System.Logger.Level.DEBUG, "cannot clean up a connection", e);
        }
    }

    private void checkUndisturbed() {
        if (lease != null && !lease.isIntact(sourcing.hasMapper())) {
            throw refuse("two Hibernate sessions share the connection to " + lease.resource().orElseThrow()
                    + ", and one has changed the tenant while the other had an open result or an unsent batch. Close "
                    + "the result, or flush, before you use the other session");
        }
    }

    private boolean isIdle() {
        boolean wasPinned = isPinned;
        pin(false);
        boolean isIdle = borrowers == 0 && !logical().getResourceRegistry().hasRegisteredResources();
        pin(wasPinned);
        return isIdle;
    }

    private void pin(boolean holds) {
        if (holds && !isPinned) {
            logical().getResourceRegistry().register(PIN, false);
        } else if (isPinned && !holds) {
            logical().getResourceRegistry().release(PIN);
        }
        isPinned = holds;
    }

    private void end(Owner ending) {
        if (ending == owner && logical().isOpen()) {
            disconnect();
        }
    }

    private void disconnect() {
        pin(false);
        logical().manualDisconnect();
    }

    private void finishLease() {
        Lease finished = lease;
        lease = null;
        try {
            if (finished != null) {
                finished.finish();
            }
        } catch (SQLException e) {
            System.getLogger("assent").log(System.Logger.Level.DEBUG, "cannot end a read-only transaction", e);
        }
    }

    private AssentException refuse(String reason) {
        return owner.gate().reject(Errors.of(Code.REFUSED, reason));
    }

    private LogicalConnectionImplementor logical() {
        return session.getJdbcCoordinator().getLogicalConnection();
    }
}
