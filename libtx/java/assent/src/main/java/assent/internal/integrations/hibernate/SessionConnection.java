package assent.internal.integrations.hibernate;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Errors;
import assent.internal.core.Registry;
import assent.internal.drivers.Lease;
import assent.internal.drivers.Origin;
import assent.internal.drivers.Owner;
import assent.internal.drivers.Router.Choice;
import assent.internal.drivers.Shards;
import assent.internal.drivers.Shards.Shard;
import assent.internal.drivers.SqlCall;
import assent.internal.rules.Obstacle;
import assent.internal.rules.sql.Reads;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.Optional;
import java.util.Set;
import java.util.function.Predicate;
import org.hibernate.JDBCException;
import org.hibernate.SessionEventListener;
import org.hibernate.engine.spi.SharedSessionContractImplementor;
import org.hibernate.resource.jdbc.spi.LogicalConnectionImplementor;

/**
 * Makes a session with a {@link Sourcing} keep its connections as in a local transaction. Under JTA, Hibernate would
 * ask a router anew for a flush, and let a tenant's provider clean up when the pool already has the connection.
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

    private final transient SharedSessionContractImplementor session;
    private final transient Sourcing sourcing;
    private final transient SessionCoordinator coordinator;
    private final transient EntityOrigins origins;
    private final transient Object earlierTenant; // in which JDBC had worked when the session was opened, or null

    // These describe the session's latest transaction.
    private final transient Set<Shard> opened = new HashSet<>(); // only with a router
    private transient Owner owner;
    private transient Lease first; // null until a connection is inspected
    private transient Shards shards; // null unless the session has a connection from that transaction
    private transient Choice onlyChoice; // null once the session has used several shards
    private boolean isIsolating;
    private boolean isConnecting;
    private boolean isPinned;
    private int borrowers;

    /** Shares a unit's connection with JDBC, in one scope of a framework. */
    public interface Sharer {
        /** Learns of a new session. Returns the tenant of JDBC's first statement, or null. */
        Object noteSession();

        /** Returns whether a change that the session queues now belongs to the router's present target. */
        boolean keepsChoice(Object session);
    }

    /** A unit's sessions in one transaction, in the order in which they have connected. */
    private record Siblings(Set<SessionConnection> sessions) {}

    /** Watches a new session. */
    SessionConnection(SharedSessionContractImplementor session, Sourcing sourcing, SessionCoordinator coordinator) {
        this.session = session;
        this.sourcing = sourcing;
        this.coordinator = coordinator;
        this.origins = new EntityOrigins(session, this, sourcing);
        this.earlierTenant = findSharer().map(Sharer::noteSession).orElse(null);
        session.getEventListenerManager().addListener(this);
        SessionFields.setAccess(session, new WatchedAccess(session, this, origins, sourcing.isRouted()));
    }

    // For code that shares the session's connection, as JdbcTemplate does

    /** Sets the one sharer of this unit in this thread's transaction. */
    public static void share(Sourcing sourcing, Sharer sharer) {
        new Registry(sourcing.manager()).putResource(sourcing, sharer);
    }

    private Optional<Sharer> findSharer() {
        return findOwner().map(any -> (Sharer) new Registry(sourcing.manager()).getResource(sourcing));
    }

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
            pin(mustHold());
        }
    }

    /** Returns the first connection that the session has used in the transaction. */
    public Optional<Lease> firstChoice() {
        return Optional.ofNullable(first);
    }

    // Hibernate's events

    @Override
    public void jdbcPrepareStatementStart() {
        if (findOwner().isPresent() && !isIsolating) {
            connect();
        }
    }

    @Override
    public void jdbcExecuteStatementStart() {
        if (sourcing.isRouted() && shards == null && logical().isPhysicallyConnected()) {
            origins.moveOutside(Origin.findOutside(peek()));
        }
    }

    @Override
    public void jdbcExecuteBatchStart() {
        checkUndisturbed();
    }

    @Override
    public void flushStart() {
        origins.beginFlush();
    }

    @Override
    public void flushEnd(int entities, int collections) {
        origins.endFlush();
    }

    @Override
    public void partialFlushStart() {
        origins.beginFlush();
    }

    @Override
    public void partialFlushEnd(int entities, int collections) {
        origins.endFlush();
    }

    void complete(Runnable lastWork) {
        origins.complete(lastWork);
    }

    void endTransaction() {
        origins.endTransaction();
        opened.clear();
    }

    /** Marks work that Hibernate runs in a transaction of its own, such as fetching ids. */
    <T> T isolate(SqlCall<T> work) throws SQLException {
        isIsolating = true;
        try {
            return work.run();
        } finally {
            isIsolating = false;
        }
    }

    // For EntityOrigins

    /** Returns nothing outside of a transaction, and for a session that only shares another one's connection. */
    static Optional<EntityOrigins> findOrigins(SharedSessionContractImplementor session) {
        return session.getTransactionCoordinator() instanceof SessionCoordinator own
                ? Optional.ofNullable(own.connection())
                        .filter(state -> state.session == session && state.findOwner().isPresent())
                        .map(state -> state.origins)
                : Optional.empty();
    }

    Optional<Shards> findShards() {
        return Optional.ofNullable(shards);
    }

    /** Returns whether the shard is from the running transaction. */
    boolean hasOpened(Shard shard) {
        return opened.contains(shard);
    }

    /** Connects while the choice for a change is in force, because its statement is left to a later flush. */
    void beforeQueueing(boolean isNew) {
        if (isNew) {
            checkTenant();
        }
        if (sourcing.isRouted() && !findOwner().orElseThrow().gate().isDoomed() && (sourcing.router().ask().isExplicit()
                || findSharer().filter(sharer -> sharer.keepsChoice(session)).isPresent())) {
            connect();
        }
    }

    /** Returns why the program may mean another tenant than the session's. Its own sessions have theirs on purpose. */
    Optional<String> findTenantConflict() {
        Tenants tenants = sourcing.tenants();
        Object own = session.getTenantIdentifierValue();
        Object chosen = sourcing.hasProvider() || sourcing.hasMapper() ? tenants.ask() : null;
        boolean hasMoved = chosen != null && !chosen.equals(own)
                && (borrowers > 0 || tenants.isExplicit(chosen) || !origins.isServingEntity());
        boolean mayBeCleared = tenants.isExplicit(earlierTenant) && !tenants.isExplicit(own);
        if (!hasMoved && !mayBeCleared || origins.isFlushing() || borrowers == 0 && !coordinator.isShared()) {
            return Optional.empty();
        }
        return Optional.of("a write would go to the tenant \"" + own + "\" of its Hibernate session, but the "
                + "transaction has also chosen \"" + (hasMoved ? chosen : earlierTenant) + "\". Keep the tenant "
                + "until the transaction has ended, or create an EntityManager for each. Let the resolver return null "
                + "when nothing is chosen");
    }

    // For WatchedAccess

    Connection obtain(Shards.User source) throws SQLException {
        Owner current = findOwner().orElse(null);
        if (current == null || isIsolating || logical().isPhysicallyConnected()) {
            return source.obtain();
        }
        if (find(session, sourcing).isEmpty()) {
            new Registry(sourcing.manager()).putResource(session, this);
            current.beforeEnd(() -> end(current));
        }
        if (current != owner) {
            owner = current;
            first = null;
            borrowers = 0;
        }
        shards = new Shards(sourcing.router(), sourcing.manager(), source);
        pin(sourcing.isRouted());
        return shards.facade();
    }

    Connection whileConnecting(SqlCall<Connection> call) throws SQLException {
        isConnecting = true;
        try {
            return call.run();
        } finally {
            isConnecting = false;
        }
    }

    void release(Shards.User source, Connection connection) throws SQLException {
        Shards ending = shards;
        if (ending == null || connection != ending.facade()) {
            source.release(connection);
            return;
        }
        pin(false);
        shards = null;
        ending.close();
    }

    void noteOpened(Shard shard) throws SQLException {
        Lease lease = shard.lease();
        boolean isFurther = shards.first().orElseThrow() != shard;
        first = first == null ? lease : first;
        if (isFurther ? sourcing.hasMapper()
                : !first.resource().equals(lease.resource()) && !shard.choice().isExplicit()) {
            throw refuse("a Hibernate session would continue in another database than that of its first statement. "
                    + "Keep the router's choice until the transaction has ended");
        }
        if (sourcing.isRouted()) {
            opened.add(shard);
            claim(shard.choice(), isFurther);
        }
        if (owner.isReadOnly() && mustNotWrite(lease)) {
            lease.forbidWrites();
        }
        lease.occupy(session.getTenantIdentifierValue(), this::giveWay);
        pin(mustHold());
    }

    /**
     * Keeps the program's own session out of a shard that has another one. A program with a session for each shard may
     * expect each to keep its connection whatever the key is, as under a local transaction manager.
     */
    private void claim(Choice choice, boolean isFurther) {
        Registry registry = new Registry(sourcing.manager());
        if (registry.getResource(sourcing.router()) == null) {
            registry.putResource(sourcing.router(), new Siblings(new LinkedHashSet<>(2)));
        }
        Set<SessionConnection> siblings = ((Siblings) registry.getResource(sourcing.router())).sessions();
        siblings.add(this);
        Choice own = onlyChoice;
        onlyChoice = isFurther ? null : choice;
        if (!isFurther || own == null || borrowers > 0 || origins.isFlushing() || coordinator.isShared()) {
            return;
        }
        boolean isLater = false;
        for (SessionConnection other : siblings) {
            isLater |= other == this;
            if (other.onlyChoice != null && other.onlyChoice.agreesWith(choice)
                    && (isLater || other.session.isOpen())) {
                throw refuse("a Hibernate session began in " + own.describe() + ", and is used while "
                        + choice.describe() + " is chosen, which has another session. Assent cannot tell which shard "
                        + "you mean. Use each EntityManager while its own shard or none is chosen");
            }
        }
    }

    /** Checks a statement before it runs. {@code sql} is empty if the text follows later. */
    void beforeStatement(Lease lease, String sql) {
        if (findOwner().orElse(null) != owner) {
            return;
        }
        checkUndisturbed();
        if (sourcing.tenants().exist() && !sql.isEmpty() && !Reads.isQuery(sql)) {
            checkTenant();
        }
        if (mustNotWrite(lease) && Reads.mayWrite(sql) && !(Reads.isQuery(sql) && lease.refusesWrites())) {
            String reason = "a Hibernate session has got a connection that does not come from Assent, so a write, a "
                    + "procedure or a function would commit by itself. Wrap the pool of every tenant or shard with "
                    + "assent.dataSource()";
            Obstacle.reportSetup(reason);
            throw refuse(reason);
        }
    }

    /** Returns whether a write would commit by itself, although the program has not left the pool outside. */
    private boolean mustNotWrite(Lease lease) {
        return lease.resource().isEmpty() && !sourcing.mayBypass();
    }

    // The connection

    /** Gets the connection for the next statement, and checks it. Returns null if the session holds an outside one. */
    Shards connect() {
        boolean isStale = shards == null || findLease(Lease::isDisturbed).isPresent();
        if (logical().isPhysicallyConnected() && isStale && isIdle()) {
            disconnect();
        }
        checkUndisturbed();
        peek();
        try {
            if (shards != null) {
                shards.current();
            }
            return shards;
        } catch (SQLException e) {
            throw convert(e);
        }
    }

    private Optional<? extends Owner> findOwner() {
        return sourcing.manager().findOwner().filter(any -> !coordinator.isApart());
    }

    private Optional<Lease> findLease(Predicate<Lease> filter) {
        return findShards().flatMap(own -> own.all().stream().map(Shard::lease).filter(filter).findFirst());
    }

    private boolean mustHold() {
        return sourcing.isRouted() || borrowers > 0 || findLease(Lease::isShared).isPresent();
    }

    private void checkTenant() {
        findTenantConflict().ifPresent(reason -> {
            throw refuse(reason);
        });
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
        findLease(lease -> !lease.isIntact(sourcing.hasMapper())).ifPresent(lease -> {
            throw refuse("two Hibernate sessions share the connection to " + lease.resource().orElseThrow()
                    + ", and one has changed the tenant while the other had an open result or an unsent batch. Close "
                    + "the result, or flush, before you use the other session");
        });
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
        if (ending == owner && shards != null && logical().isOpen()) {
            disconnect();
        }
    }

    private void disconnect() {
        pin(false);
        logical().manualDisconnect();
    }

    JDBCException convert(SQLException error) {
        return session.getJdbcServices().getSqlExceptionHelper().convert(error, "Unable to acquire JDBC Connection");
    }

    AssentException refuse(String reason) {
        Owner refused = findOwner().isPresent() ? findOwner().get() : owner;
        return refused.gate().reject(Errors.of(Code.REFUSED, reason));
    }

    private LogicalConnectionImplementor logical() {
        return session.getJdbcCoordinator().getLogicalConnection();
    }
}
