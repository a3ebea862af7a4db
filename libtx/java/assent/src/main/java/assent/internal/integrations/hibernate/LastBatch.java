package assent.internal.integrations.hibernate;

import assent.internal.core.Manager;
import assent.internal.drivers.Owner;
import assent.internal.patches.Patches;
import assent.internal.rules.Gate;
import java.util.Collections;
import java.util.Map;
import java.util.WeakHashMap;
import java.util.function.Supplier;
import org.hibernate.SessionEventListener;
import org.hibernate.StatelessSession;
import org.hibernate.Version;
import org.hibernate.engine.jdbc.batch.spi.Batch;
import org.hibernate.engine.jdbc.batch.spi.BatchBuilder;
import org.hibernate.engine.jdbc.batch.spi.BatchKey;
import org.hibernate.engine.jdbc.mutation.group.PreparedStatementGroup;
import org.hibernate.engine.jdbc.spi.JdbcCoordinator;
import org.hibernate.engine.spi.SharedSessionContractImplementor;
import org.hibernate.service.spi.ServiceBinding;
import org.hibernate.service.spi.ServiceRegistryImplementor;

/**
 * Sends the last batch of a stateless session. Hibernate drops it if the session is closed before the commit. There is
 * no event for a new session, so this class waits until one starts a batch. JDBC would show the dropped batch too,
 * but only Hibernate can check its row counts for an optimistic lock.
 */
@SuppressWarnings("serial") // Hibernate declares all services serializable, but does not serialize them.
final class LastBatch implements BatchBuilder {
    private static final Patches PATCHES = new Patches("hibernate-core", LastBatch::tryVersion);

    private final BatchBuilder builder;
    private final Manager manager;
    // Has the transaction of each session's latest batch.
    private final Map<SharedSessionContractImplementor, Gate> gates = Collections.synchronizedMap(new WeakHashMap<>());

    private LastBatch(BatchBuilder builder, Manager manager) {
        this.builder = builder;
        this.manager = manager;
    }

    static void install(ServiceRegistryImplementor services, Manager manager) {
        PATCHES.verify(Version.getVersionString());
        // Ask the parent, because the factory's own registry would remember the answer.
        BatchBuilder builder = services.getParentServiceRegistry().requireService(BatchBuilder.class);
        if (!(builder instanceof LastBatch)) { // Factories may share their services.
            services.locateServiceBinding(BatchBuilder.class).setService(new LastBatch(builder, manager));
        }
    }

    private static void tryVersion() throws ReflectiveOperationException {
        BatchBuilder.class.getMethod(
                "buildBatch", BatchKey.class, Integer.class, Supplier.class, JdbcCoordinator.class);
        Patches.requireMethods(ServiceBinding.class, "setService");
        Patches.requireMethods(JdbcCoordinator.class, "executeBatch", "getJdbcSessionOwner");
        Patches.requireMethods(SharedSessionContractImplementor.class, "getEventListenerManager");
    }

    @Override
    public Batch buildBatch(
            BatchKey key, Integer size, Supplier<PreparedStatementGroup> statements, JdbcCoordinator coordinator) {
        if (coordinator.getJdbcSessionOwner() instanceof SharedSessionContractImplementor session
                && session instanceof StatelessSession) {
            manager.findOwner().map(Owner::gate).ifPresent(gate -> watch(session, gate));
        }
        return builder.buildBatch(key, size, statements, coordinator);
    }

    private void watch(SharedSessionContractImplementor session, Gate gate) {
        if (gates.put(session, gate) == null) {
            session.getEventListenerManager().addListener(new SessionEventListener() {
                @Override
                public void end() {
                    send(session, gates.remove(session));
                }
            });
        }
    }

    private static void send(SharedSessionContractImplementor session, Gate gate) {
        if (gate.isDoomed() || !session.getTransactionCoordinator().isJoined()) {
            return;
        }
        try {
            session.getJdbcCoordinator().executeBatch();
        } catch (RuntimeException e) {
            gate.markRollbackOnly();
            throw e;
        }
    }
}
