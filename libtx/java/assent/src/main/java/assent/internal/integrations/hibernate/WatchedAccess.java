package assent.internal.integrations.hibernate;

import assent.internal.drivers.Router.Choice;
import assent.internal.drivers.Shards;
import assent.internal.drivers.Shards.Shard;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Optional;
import org.hibernate.StatelessSession;
import org.hibernate.engine.jdbc.connections.spi.JdbcConnectionAccess;
import org.hibernate.engine.spi.SharedSessionContractImplementor;

/**
 * Gives a session {@link Shards} in place of a connection, and shows its {@link SessionConnection} their statements.
 * Hibernate's events lack the text, and miss {@code doWork()} and those who share the connection.
 */
@SuppressWarnings("serial") // Hibernate keeps it in a transient field.
final class WatchedAccess implements JdbcConnectionAccess, Shards.User {
    private final JdbcConnectionAccess access;
    private final SessionConnection state;
    private final EntityOrigins origins;
    private final boolean isRouted;
    private final boolean isStateless;

    WatchedAccess(SharedSessionContractImplementor session, SessionConnection state, EntityOrigins origins,
            boolean isRouted) {
        this.access = session.getJdbcConnectionAccess();
        this.state = state;
        this.origins = origins;
        this.isRouted = isRouted;
        this.isStateless = session instanceof StatelessSession;
    }

    @Override
    public Connection obtainConnection() throws SQLException {
        return state.obtain(this);
    }

    @Override
    public void releaseConnection(Connection connection) throws SQLException {
        state.release(this, connection);
    }

    @Override
    public boolean supportsAggressiveRelease() {
        return access.supportsAggressiveRelease();
    }

    @Override
    public Connection obtain() throws SQLException {
        return state.whileConnecting(access::obtainConnection);
    }

    @Override
    public void release(Connection connection) throws SQLException {
        access.releaseConnection(connection);
    }

    @Override
    public void noteOpened(Shard shard) throws SQLException {
        state.noteOpened(shard);
    }

    @Override
    public void noteMove(Shard shard) {
        origins.moveTo(shard);
    }

    @Override
    public Optional<Shard> overrule(Choice choice, boolean writes) {
        return origins.overrule(choice, writes);
    }

    @Override
    public void check(Shard shard, String sql) {
        state.beforeStatement(shard.lease(), sql);
    }

    @Override
    public boolean tracksRows() {
        return isRouted && !isStateless;
    }

    @Override
    public boolean hidesBatches() {
        return isStateless;
    }
}
