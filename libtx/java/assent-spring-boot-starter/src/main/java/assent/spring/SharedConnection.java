package assent.spring;

import assent.AssentException.Code;
import assent.internal.backend.Errors;
import assent.internal.drivers.Lease;
import assent.internal.drivers.Owner;
import assent.internal.drivers.Shards;
import assent.internal.rules.Obstacle;
import assent.internal.rules.sql.Reads;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Optional;
import javax.sql.DataSource;
import org.springframework.jdbc.CannotGetJdbcConnectionException;
import org.springframework.jdbc.datasource.ConnectionHandle;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * The one connection that JDBC and JPA get from a {@link Route} in a scope, as under a local transaction manager. Under
 * JTA, Spring would give each its own, and choose again after a suspension, in the last flush and in the hooks.
 */
final class SharedConnection implements ConnectionHandle, Shards.User, TransactionSynchronization {
    private final Route route;
    private final Owner owner;
    private final boolean isNewTransaction;
    private final ConnectionHolder holder = new ConnectionHolder(this);
    private final RoutedUnit.Lender lender; // null without a unit
    private final boolean mustKeepChoice;
    private Optional<String> choiceAtBegin; // in a joined request, at the begin of the method that connects
    private TransactionStatus method; // the outermost one that is running in a joined request, or null
    private boolean isRequest; // until a joined request's hooks run
    private boolean hasMethodChosen;
    private Object displaced; // the holder of an ended transaction whose hook has begun this one, or null
    private Shards own; // null while there is none, or if the unit lends its own
    private Lease lease; // of the first statement; null until the end
    private Connection lent;
    private boolean isUsed;
    private boolean isOver;

    SharedConnection(Route route, boolean isNewTransaction, boolean isRequest) {
        this.route = route;
        this.owner = route.manager().findOwner().orElseThrow();
        this.isNewTransaction = isNewTransaction;
        this.isRequest = isRequest;
        this.lender = route.unit() == null ? null : route.unit().newLender(isNewTransaction);
        this.choiceAtBegin = owner.isReadOnly() || isRequest ? Optional.empty() : route.findChoice();
        this.mustKeepChoice = !route.manager().shardRule().follows() && !hasConnected();
    }

    /** Returns whether the thread holds no connection of this data source, although a holder is bound. */
    static boolean isIdle(DataSource source) {
        return find(source).filter(shared -> !shared.isUsed || shared.isOver).isPresent();
    }

    static Optional<SharedConnection> find(DataSource source) {
        return TransactionSynchronizationManager.getResource(source) instanceof ConnectionHolder bound
                && bound.getConnectionHandle() instanceof SharedConnection shared
                ? Optional.of(shared)
                : Optional.empty();
    }

    /** Notes the router's choice where a plain request would begin its transaction. */
    void enterMethod(TransactionStatus scope) {
        if (isRequest && method == null) {
            method = scope;
            choiceAtBegin = hasConnected() ? choiceAtBegin : route.findChoice();
        }
    }

    /** Notes the end of a method or of the request. Forgets the choice of a method that has run no statement. */
    void leaveMethod(DefaultTransactionStatus scope) {
        isRequest &= !scope.isNewSynchronization();
        if (scope == method) {
            method = null;
            hasMethodChosen = false;
            choiceAtBegin = hasConnected() ? choiceAtBegin : Optional.empty();
        }
    }

    private boolean hasConnected() {
        return own != null || lender != null && lender.hasConnected();
    }

    /** Binds this to the thread when Spring's outermost scope has begun. It takes no connection from a pool. */
    void bind() {
        displaced = TransactionSynchronizationManager.unbindResourceIfPossible(route.source());
        holder.setSynchronizedWithTransaction(true);
        TransactionSynchronizationManager.registerSynchronization(this);
        resume();
        if (isNewTransaction) {
            owner.beforeEnd(this::end);
        }
        if (owner.isReadOnly() && route.hasReplica()) {
            chooseReplica();
        }
        if (lender != null) {
            lender.share(this::hasChoiceOfBegin);
        }
    }

    /** Returns whether the router still has the target that a local manager would have taken at the begin. */
    private boolean hasChoiceOfBegin() {
        return !isOver && choiceAtBegin.isPresent() && route.findChoice().equals(choiceAtBegin);
    }

    /** Takes this off the thread after a new transaction's last hook, and binds again what it has displaced. */
    void unbind() {
        suspend();
        if (displaced != null) {
            TransactionSynchronizationManager.bindResource(route.source(), displaced);
            displaced = null;
        }
    }

    /** Keeps the session before the unit's entity manager closes, because the last flush's callbacks may use JDBC. */
    void keepSession() {
        if (lender != null) {
            lender.keepSession();
        }
    }

    /** Asks for the replica. It only logs a failure, because an exception would leave the transaction open. */
    private void chooseReplica() {
        try {
            Optional<Connection> lazy = lender == null ? Optional.empty() : lender.peek();
            (lazy.isPresent() ? lazy.get() : openOwn().facade()).setReadOnly(true);
        } catch (SQLException | RuntimeException e) {
            System.getLogger("assent").log(System.Logger.Level.DEBUG, "cannot choose the replica", e);
        }
    }

    // For Spring's DataSourceUtils

    @Override
    public Connection getConnection() {
        isUsed = true;
        Owner current = route.manager().findOwner().orElse(null);
        try {
            if (isOver && current == null) {
                return connectForHook();
            }
            return current == owner ? connect() : route.source().getConnection(); // JTA may have suspended the owner.
        } catch (SQLException e) {
            throw new CannotGetJdbcConnectionException("Failed to obtain JDBC Connection", e);
        }
    }

    private Connection connect() throws SQLException {
        lent = lender == null || own != null ? null : lender.borrow().orElse(null);
        if (lent != null) {
            return lent;
        }
        openOwn().current();
        return own.facade();
    }

    private Shards openOwn() throws SQLException {
        if (own == null) {
            own = new Shards(route.router(), route.manager(), this);
        }
        return own;
    }

    /** Finds a new connection to the same tenant or shard, because the transaction's own is gone. */
    private Connection connectForHook() throws SQLException {
        lent = lender == null ? null : lender.borrowAfterEnd().orElse(null);
        if (lent != null) {
            return lent;
        }
        Optional<DataSource> pool = Optional.ofNullable(lease).flatMap(used -> used.findPool(route.manager()));
        return pool.orElse(route.source()).getConnection();
    }

    @Override
    public void releaseConnection(Connection connection) {
        if (connection == lent) {
            lender.giveBack();
        } else if (own == null || connection != own.facade()) {
            DataSourceUtils.releaseConnection(connection, null);
        }
    }

    // For its own shards

    @Override
    public Connection obtain() throws SQLException {
        return route.source().getConnection();
    }

    /** Refuses to stay in the first shard where a plain request would ask the router again. */
    @Override
    public void check(Shards.Shard shard, String sql) throws SQLException {
        if (!isRequest || !mustKeepChoice || hasMethodChosen || sql.isEmpty()) {
            return;
        }
        if (own.leadsElsewhere(shard, !Reads.isQuery(sql))) {
            throw owner.gate().reject(Errors.of(Code.REFUSED, "a joined request is one transaction, and would stay in "
                    + "the shard " + shard.choice().describe() + ", although a later method or statement has chosen "
                    + "another. Keep the key for the whole request, or set assent.shard-change=follow"));
        }
        hasMethodChosen = method != null;
    }

    // The scope

    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    @Override
    public void suspend() {
        if (TransactionSynchronizationManager.getResource(route.source()) == holder) {
            TransactionSynchronizationManager.unbindResource(route.source());
        }
    }

    @Override
    public void resume() {
        if (isNewTransaction || !isOver) {
            TransactionSynchronizationManager.bindResource(route.source(), holder);
        }
    }

    @Override
    public void beforeCommit(boolean isReadOnly) {
        if (lender != null && !isNewTransaction && !isReadOnly && !owner.gate().isDoomed()) {
            lender.flush();
        }
    }

    @Override
    public void beforeCompletion() {
        try {
            keepSession();
        } finally {
            if (!isNewTransaction) {
                unbind();
                end();
            }
        }
    }

    /** Lets the source clean up while the connection still works. */
    private void end() {
        isOver = true;
        while (holder.isOpen()) {
            holder.released();
        }
        if (own != null) {
            lease = own.first().map(Shards.Shard::lease).orElse(null);
        } else if (lender != null) {
            lease = lender.firstChoice().orElse(null);
        }
        checkChoice();
        if (lender != null) {
            lender.close();
        }
        try {
            if (own != null) {
                own.close();
            }
        } catch (SQLException e) {
            throw new IllegalStateException("cannot clean up a connection: " + e.getMessage(), e);
        }
    }

    /** Forbids the commit if a local manager would have taken another database at the begin. */
    private void checkChoice() {
        String used = lease == null ? null : lease.resource().orElse(null);
        if (mustKeepChoice && used != null && !choiceAtBegin.orElse(used).equals(used)) {
            owner.gate().forbidCommit(Obstacle.refuseSetup("a router chose " + choiceAtBegin.get() + " when the "
                    + "transaction began, which Spring's own managers would use, and " + used + " at its first "
                    + "statement. Keep the choice until the transaction has ended. If the first statement should "
                    + "decide, put a LazyConnectionDataSourceProxy around the router, or set "
                    + "assent.shard-change=follow"));
        }
    }
}
