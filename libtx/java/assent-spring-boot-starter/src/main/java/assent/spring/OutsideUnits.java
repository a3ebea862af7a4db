package assent.spring;

import assent.AssentException.Code;
import assent.internal.backend.Errors;
import java.util.Arrays;
import java.util.Collection;
import java.util.Map;
import java.util.Set;
import java.util.stream.IntStream;
import org.hibernate.FlushMode;
import org.hibernate.collection.spi.PersistentCollection;
import org.hibernate.engine.spi.CollectionEntry;
import org.hibernate.engine.spi.EntityEntry;
import org.hibernate.engine.spi.PersistenceContext;
import org.hibernate.engine.spi.Status;
import org.hibernate.event.spi.EventSource;
import org.hibernate.persister.entity.EntityPersister;
import org.springframework.orm.jpa.EntityManagerFactoryInfo;

/** Finds the changes that would be lost, because nothing flushes a persistence unit that takes no part. */
final class OutsideUnits {
    private OutsideUnits() {}

    /**
     * Refuses the commit if such a unit has changes, and no transaction of its own that would write them.
     *
     * @param inView the holders of the entity managers that stay open, whose changes may be written later
     */
    static void checkBeforeCommit(Set<?> inView, boolean isReadOnly) {
        EntityManagers.findBound(EntityManagers::staysOutside).forEach((factory, holder) -> {
            EventSource session = holder.getEntityManager().unwrap(EventSource.class);
            boolean wouldFlush = !isReadOnly && session.getHibernateFlushMode() != FlushMode.MANUAL;
            if (!session.isTransactionInProgress() && (session.getActionQueue().hasAnyQueuedActions()
                    || wouldFlush && !inView.contains(holder) && hasUnsavedChanges(session))) {
                String unit = ((EntityManagerFactoryInfo) factory).getPersistenceUnitName();
                throw Errors.of(Code.REFUSED, "the persistence unit \"" + unit + "\" takes no part in the transaction, "
                        + "so its changes would never be flushed. Name its own transaction manager in "
                        + "transactionManagerRef and @Transactional, or detach an entity that you save later");
            }
        });
    }

    /** Asks the database about each change, because the unit's own manager may have saved a copy of the entity. */
    private static boolean hasUnsavedChanges(EventSource session) {
        PersistenceContext context = session.getPersistenceContextInternal();
        Map<PersistentCollection<?>, CollectionEntry> collections = context.getCollectionEntries();
        return Arrays.stream(context.reentrantSafeEntityEntries())
                        .anyMatch(entity -> isUnsaved(entity.getKey(), entity.getValue(), session))
                || collections != null && collections.entrySet().stream()
                        .anyMatch(collection -> isUnsaved(collection.getKey(), collection.getValue(), session));
    }

    /** Returns whether the database still has the old value of a changed attribute. */
    private static boolean isUnsaved(Object entity, EntityEntry entry, EventSource session) {
        Object[] loaded = entry.getLoadedState();
        if (entry.getStatus() != Status.MANAGED || loaded == null) {
            return false;
        }
        EntityPersister persister = entry.getPersister();
        int[] changed = persister.findDirty(persister.getValues(entity), loaded, entity, session);
        Object[] stored = changed == null ? null : persister.getDatabaseSnapshot(entry.getId(), session);
        if (stored == null) {
            return false;
        }
        int[] saved = persister.findModified(stored, loaded, entity, session);
        return IntStream.of(changed).anyMatch(attribute -> persister.getPropertyUpdateability()[attribute]
                && (saved == null || IntStream.of(saved).noneMatch(other -> other == attribute)));
    }

    /** Returns whether the database still has the old size of a collection that has grown or shrunk. */
    private static boolean isUnsaved(PersistentCollection<?> collection, CollectionEntry entry, EventSource session) {
        if (!collection.isDirty() || !collection.wasInitialized() || entry.getLoadedPersister() == null) {
            return false;
        }
        int loaded = sizeOf(entry.getSnapshot());
        return sizeOf(collection) != loaded
                && entry.getLoadedPersister().getSize(entry.getLoadedKey(), session) == loaded;
    }

    private static int sizeOf(Object elements) {
        return elements instanceof Map<?, ?> map ? map.size() : elements instanceof Collection<?> all ? all.size() : -1;
    }
}
