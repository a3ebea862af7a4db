package assent.internal.integrations.hibernate;

import assent.internal.core.Registry;
import assent.internal.drivers.Origin;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Arrays;
import java.util.Collections;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.concurrent.ConcurrentHashMap;
import org.hibernate.collection.spi.PersistentCollection;
import org.hibernate.engine.spi.CollectionEntry;
import org.hibernate.engine.spi.EntityEntry;
import org.hibernate.engine.spi.SharedSessionContractImplementor;
import org.hibernate.engine.spi.Status;
import org.hibernate.event.service.spi.EventListenerRegistry;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.FlushEntityEvent;
import org.hibernate.event.spi.FlushEntityEventListener;

/**
 * Remembers the shard of each entity in a session that outlasts its transactions, as that of open-in-view. A local
 * manager would keep one connection for all of them. Ours ask the router anew, so a flush may reach another shard.
 */
final class EntityOrigins {
    /** Caches the pairs of resources that have the same rows, because asking the servers takes a connection. */
    private static final Map<Sourcing, Set<String>> MIRRORS = Collections.synchronizedMap(new WeakHashMap<>());

    private final SharedSessionContractImplementor session;
    private final Sourcing sourcing;
    private final Map<EntityEntry, Optional<Origin>> earlier = new WeakHashMap<>();
    private Optional<Origin> latest = Optional.empty(); // of all other entities; empty if the pool is not wrapped

    EntityOrigins(SharedSessionContractImplementor session, Sourcing sourcing) {
        this.session = session;
        this.sourcing = sourcing;
    }

    static void install(EventListenerRegistry events, Sourcing sourcing) {
        events.getEventListenerGroup(EventType.FLUSH_ENTITY).appendListener(new Listener(sourcing));
    }

    /** Notes the pool of the session's next statements, and remembers where its present entities come from. */
    void moveTo(Optional<Origin> next) {
        if (!next.map(Origin::resource).equals(latest.map(Origin::resource))) {
            for (var pair : session.getPersistenceContextInternal().reentrantSafeEntityEntries()) {
                if (isFromDatabase(pair.getValue())) {
                    earlier.putIfAbsent(pair.getValue(), latest);
                }
            }
            latest = next;
        }
    }

    /** Leaves out what may have entered the session without a statement: cached and reattached entities. */
    private boolean isFromDatabase(EntityEntry entry) {
        boolean mayBeReattached = entry.getLoadedState() == null
                || entry.getStatus() == Status.DELETED
                && !session.getFactory().getSessionFactoryOptions().isJpaBootstrap();
        return entry.isExistsInDatabase() && !mayBeReattached && !entry.getPersister().canReadFromCache();
    }

    /** Returns the reason why the running flush must not use this connection, which is from the latest pool. */
    Optional<String> findMisplaced(Connection connection) throws SQLException {
        if (earlier.isEmpty() || latest.isEmpty()) {
            return Optional.empty();
        }
        String target = latest.get().resource();
        Set<EntityEntry> changed = Changes.of(session, sourcing).entries;
        for (EntityEntry entry : changed) {
            Origin origin = earlier.getOrDefault(entry, latest).orElse(latest.get());
            if (!origin.resource().equals(target) && !isMirror(origin, target, connection)) {
                return Optional.of("a Hibernate session has got " + entry.getPersister().getEntityName() + " from "
                        + origin.resource() + ", and would write it to " + target + ". Make the router choose "
                        + origin.resource() + " for this transaction too, or turn spring.jpa.open-in-view off");
            }
        }
        changed.clear();
        return Optional.empty();
    }

    private boolean isMirror(Origin origin, String target, Connection connection) throws SQLException {
        Set<String> known = MIRRORS.computeIfAbsent(sourcing, key -> ConcurrentHashMap.newKeySet());
        String pair = origin.resource() + " " + target;
        if (!known.contains(pair) && origin.mayMirror(connection)) {
            known.add(pair);
        }
        return known.contains(pair);
    }

    /** The entities that a session is about to write in this thread's transaction. */
    private static final class Changes {
        final Set<EntityEntry> entries = Collections.newSetFromMap(new WeakHashMap<>());

        private record Key(Object session) {}

        static Changes of(Object session, Sourcing sourcing) {
            Registry registry = new Registry(sourcing.manager());
            if (registry.getResource(new Key(session)) instanceof Changes changes) {
                return changes;
            }
            Changes changes = new Changes();
            registry.putResource(new Key(session), changes);
            return changes;
        }
    }

    /** Collects the changed entities. It runs after Hibernate's own check for changes, and before any statement. */
    private record Listener(Sourcing sourcing) implements FlushEntityEventListener {
        @Override
        public void onFlushEntity(FlushEntityEvent event) {
            EntityEntry entry = event.getEntityEntry();
            boolean isChanged = entry.getStatus() == Status.DELETED || event.hasDirtyProperties()
                    || entry.getPersister().hasCollections() && writesCollection(event);
            if (isChanged && sourcing.manager().findOwner().isPresent()) {
                Changes.of(event.getSession(), sourcing).entries.add(entry);
            }
        }

        private static boolean writesCollection(FlushEntityEvent event) {
            return Arrays.stream(event.getPropertyValues())
                    .filter(PersistentCollection.class::isInstance)
                    .map(value -> event.getSession().getPersistenceContextInternal()
                            .getCollectionEntry((PersistentCollection<?>) value))
                    .anyMatch(Listener::isWritten);
        }

        private static boolean isWritten(CollectionEntry entry) {
            return entry != null && (entry.isDoupdate() || entry.isDorecreate())
                    && !entry.getCurrentPersister().isInverse();
        }
    }
}
