package assent.internal.integrations.hibernate;

import assent.AssentTransaction;
import assent.internal.core.Manager;
import assent.internal.drivers.Proxies;
import java.lang.reflect.Proxy;
import java.util.concurrent.atomic.AtomicBoolean;
import org.hibernate.engine.spi.SharedSessionContractImplementor;
import org.hibernate.engine.transaction.jta.platform.spi.JtaPlatform;
import org.hibernate.internal.SessionImpl;
import org.hibernate.resource.jdbc.spi.LogicalConnectionImplementor;
import org.hibernate.resource.jdbc.spi.PhysicalConnectionHandlingMode;
import org.hibernate.resource.transaction.backend.jdbc.internal.JdbcResourceLocalTransactionCoordinatorBuilderImpl;
import org.hibernate.resource.transaction.backend.jta.internal.JtaTransactionCoordinatorImpl;
import org.hibernate.resource.transaction.spi.IsolationDelegate;
import org.hibernate.resource.transaction.spi.SynchronizationRegistry;
import org.hibernate.resource.transaction.spi.TransactionCoordinator;
import org.hibernate.resource.transaction.spi.TransactionCoordinatorBuilder;
import org.hibernate.resource.transaction.spi.TransactionCoordinatorOwner;
import org.hibernate.resource.transaction.spi.TransactionObserver;
import org.hibernate.resource.transaction.spi.TransactionStatus;

/**
 * Decides whether a session joins the thread's transaction. In a {@link Container}, the program's own session stays
 * apart if it has a cursor from before the begin, and becomes resource-local if it begins a transaction itself. Under
 * plain JTA the cursor would end with the transaction, and {@code begin()} and {@code commit()} would do nothing.
 */
final class SessionCoordinator extends JtaTransactionCoordinatorImpl {
    private final Unit unit; // null while the superclass is constructed
    private final SharedSessionContractImplementor session;
    private final OutsideAccess outside; // null if the session cannot stay apart
    private final SessionConnection connection; // null without a router or tenants
    private final TransactionDriver driver = new Driver();
    private TransactionCoordinator local; // null unless the session is resource-local
    private PhysicalConnectionHandlingMode usualMode; // null unless the session holds its connection
    private boolean isAskedToJoin;
    private boolean hasMissedEnd; // of the transaction that it had joined before it became resource-local
    private boolean hasIdleCommit; // a commit() has left the work to the thread's transaction

    /** What the sessions of one factory share. The sourcing and the container may be null. */
    record Unit(Manager manager, JtaPlatform platform, Sourcing sourcing, Container container,
            AtomicBoolean hasWarned) {}

    SessionCoordinator(TransactionCoordinatorBuilder builder, TransactionCoordinatorOwner owner, boolean joins,
            Unit unit) {
        super(builder, owner, joins, unit.platform(),
                owner.getJdbcSessionOwner().getJdbcSessionContext().isPreferUserTransaction(),
                owner.getJdbcSessionOwner().getJdbcSessionContext().isJtaTrackByThread());
        this.session = (SharedSessionContractImplementor) owner.getJdbcSessionOwner();
        boolean isGiven = logical().isPhysicallyConnected(); // The program has supplied the connection.
        this.outside = isGiven || unit.container() == null
                ? null
                : new OutsideAccess(session.getJdbcConnectionAccess(), unit.manager(), this);
        if (outside != null) {
            SessionFields.setAccess(session, outside);
        }
        this.unit = unit;
        this.connection =
                isGiven || unit.sourcing() == null ? null : new SessionConnection(session, unit.sourcing(), this);
    }

    SessionConnection connection() {
        return connection;
    }

    boolean isLocal() {
        return local != null;
    }

    /** Returns whether the session takes no part in the thread's transaction. */
    boolean isApart() {
        return isLocal() || outside != null && outside.isConnected() && !super.isJoined()
                && unit.manager().getTransaction() != null && logical().getResourceRegistry().hasRegisteredResources()
                && !isShared();
    }

    /** Returns whether the session is that of {@code getCurrentSession()}, or the one that Spring shares. */
    boolean isShared() {
        return session instanceof SessionImpl own && own.isAutoCloseSessionEnabled()
                || unit.container() != null && unit.container().shares(session);
    }

    /** Hibernate calls this before each operation, and before it hands out the session's transaction. */
    @Override
    public void pulse() {
        if (outside != null) {
            watchBegin();
            unit.container().noteUse(session, isAskedToJoin);
        }
        if (isApart()) {
            holdConnection();
        } else {
            stopHolding();
            super.pulse();
        }
    }

    /** Keeps the connection as a local unit does. Otherwise each statement or lazy load would release it. */
    private void holdConnection() {
        if (usualMode == null) {
            usualMode = logical().getConnectionHandlingMode();
            SessionFields.setMode(session, PhysicalConnectionHandlingMode.DELAYED_ACQUISITION_AND_HOLD);
        }
    }

    private void stopHolding() {
        if (usualMode != null && logical().isOpen() && !logical().getResourceRegistry().hasRegisteredResources()) {
            SessionFields.setMode(session, usualMode);
            usualMode = null;
            logical().manualDisconnect();
        }
    }

    /** Wraps the session's transaction, whose {@code begin()} calls nothing while the thread is in a transaction. */
    private void watchBegin() {
        Object plain = SessionFields.getTransaction(session);
        if (plain == null || plain instanceof Proxy) {
            return;
        }
        SessionFields.setTransaction(session, Proxy.newProxyInstance(plain.getClass().getClassLoader(),
                plain.getClass().getInterfaces(), (proxy, method, arguments) -> {
                    if (method.getName().equals("isActive") && mayBecomeLocal()) {
                        return false; // Otherwise beginTransaction() and many programs would skip begin().
                    }
                    if (method.getName().equals("begin") && mayBecomeLocal()) {
                        becomeLocal();
                    }
                    return method.getDeclaringClass() == Object.class
                            ? Proxies.answerAsObject(proxy, plain, method, arguments)
                            : Proxies.call(plain, method, arguments);
                }));
    }

    /** Excludes a service, because all transactions of its handler are part of the caller's. */
    private boolean mayBecomeLocal() {
        AssentTransaction outer = unit.manager().getTransaction();
        return !isLocal() && outer != null && !outer.isJoined() && unit.container().isInTransaction()
                && session.isOpen() && !isAskedToJoin && !isShared();
    }

    private void becomeLocal() {
        if (!outside.isConnected()) {
            session.getJdbcCoordinator().executeBatch();
            logical().manualDisconnect();
        }
        local = new JdbcResourceLocalTransactionCoordinatorBuilderImpl() // The type of INSTANCE differs by version.
                .buildTransactionCoordinator(getTransactionCoordinatorOwner(), () -> false);
        holdConnection();
    }

    @Override
    public void explicitJoin() {
        if (isLocal() && local.isJoined()) {
            return;
        }
        local = null;
        stopHolding();
        if (hasMissedEnd) {
            afterCompletion(true, true);
        }
        super.explicitJoin();
        isAskedToJoin = true;
    }

    @Override
    public void beforeCompletion() {
        if (isLocal()) {
            return;
        }
        if (connection == null) {
            super.beforeCompletion();
        } else {
            connection.complete(super::beforeCompletion);
        }
    }

    @Override
    public void afterCompletion(boolean isCommitted, boolean isDelayed) {
        if (hasIdleCommit && !isCommitted && !unit.hasWarned().getAndSet(true)) {
            System.getLogger("assent").log(System.Logger.Level.WARNING, "a Hibernate session has called commit() "
                    + "inside another transaction, which has not committed. That call commits nothing by itself. If "
                    + "the work must outlast a rollback, suspend the outer transaction, as REQUIRES_NEW does");
        }
        hasIdleCommit = false;
        isAskedToJoin = false;
        hasMissedEnd = isLocal();
        if (connection != null) {
            connection.endTransaction();
        }
        if (!isLocal()) {
            super.afterCompletion(isCommitted, isDelayed);
        }
    }

    @Override
    public boolean isJoined() {
        return isLocal() ? local.isJoined() : super.isJoined();
    }

    @Override
    public TransactionCoordinatorBuilder getTransactionCoordinatorBuilder() {
        return isLocal() ? local.getTransactionCoordinatorBuilder() : super.getTransactionCoordinatorBuilder();
    }

    @Override
    public SynchronizationRegistry getLocalSynchronizations() {
        return isLocal() ? local.getLocalSynchronizations() : super.getLocalSynchronizations();
    }

    @Override
    public IsolationDelegate createIsolationDelegate() {
        IsolationDelegate plain = isLocal() ? local.createIsolationDelegate() : super.createIsolationDelegate();
        return connection == null ? plain : Proxies.create(IsolationDelegate.class,
                (proxy, method, arguments) -> connection.isolate(() -> Proxies.call(plain, method, arguments)));
    }

    @Override
    public void addObserver(TransactionObserver observer) {
        super.addObserver(observer);
        if (isLocal()) {
            local.addObserver(observer);
        }
    }

    @Override
    public void removeObserver(TransactionObserver observer) {
        super.removeObserver(observer);
        if (isLocal()) {
            local.removeObserver(observer);
        }
    }

    @Override
    public TransactionDriver getTransactionDriverControl() {
        super.getTransactionDriverControl(); // Create JTA's driver too, which the superclass uses without a check.
        return driver;
    }

    private TransactionDriver currentDriver() {
        return isLocal() ? local.getTransactionDriverControl() : super.getTransactionDriverControl();
    }

    private LogicalConnectionImplementor logical() {
        return session.getJdbcCoordinator().getLogicalConnection();
    }

    /** Stands for either driver, because the session's transaction keeps the first one that it gets. */
    private final class Driver implements TransactionDriver {
        @Override
        public void begin() {
            if (isLocal()) {
                local.setTimeOut(getTimeOut());
            }
            currentDriver().begin();
            isAskedToJoin = !isLocal();
        }

        @Override
        public void commit() {
            currentDriver().commit();
            hasIdleCommit |= !isLocal() && unit.manager().getTransaction() != null;
        }

        @Override
        public void rollback() {
            currentDriver().rollback();
        }

        @Override
        public TransactionStatus getStatus() {
            return currentDriver().getStatus();
        }

        @Override
        public void markRollbackOnly() {
            currentDriver().markRollbackOnly();
        }
    }
}
