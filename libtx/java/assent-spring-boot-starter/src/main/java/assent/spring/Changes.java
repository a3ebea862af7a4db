package assent.spring;

import java.util.Arrays;
import java.util.Collection;
import java.util.Iterator;
import java.util.Map;
import java.util.Objects;
import java.util.function.BooleanSupplier;
import java.util.stream.Stream;
import org.hibernate.HibernateException;
import org.hibernate.collection.spi.PersistentCollection;
import org.hibernate.engine.spi.CollectionEntry;
import org.hibernate.engine.spi.EntityEntry;
import org.hibernate.engine.spi.PersistenceContext;
import org.hibernate.engine.spi.Status;
import org.hibernate.event.spi.EventSource;
import org.hibernate.persister.collection.CollectionPersister;
import org.hibernate.persister.entity.EntityPersister;
import org.hibernate.proxy.HibernateProxy;
import org.hibernate.type.Type;

/** Finds the changes that a session has not flushed. Hibernate's {@code isDirty()} would run callbacks. */
final class Changes {
    /**
     * A change to an entity or collection.
     *
     * @param isSaved asks the database whether the old value is gone, as after a save in another session
     */
    record Change(String name, BooleanSupplier isSaved) {}

    private Changes() {}

    static Stream<Change> find(EventSource session) {
        PersistenceContext context = session.getPersistenceContextInternal();
        Stream<Change> entities = Arrays.stream(context.reentrantSafeEntityEntries())
                .flatMap(entity -> findInEntity(entity.getKey(), entity.getValue(), session));
        Map<PersistentCollection<?>, CollectionEntry> collections = context.getCollectionEntries();
        return collections == null ? entities : Stream.concat(entities, collections.entrySet().stream()
                .flatMap(collection -> findInCollection(collection.getKey(), collection.getValue(), session)));
    }

    private static Stream<Change> findInEntity(Object entity, EntityEntry entry, EventSource session) {
        Object[] loaded = entry.getLoadedState();
        if (entry.getStatus() != Status.MANAGED || loaded == null) {
            return Stream.empty();
        }
        EntityPersister persister = entry.getPersister();
        Object[] values = persister.getValues(entity);
        int[] dirty;
        try {
            dirty = persister.findDirty(values, loaded, entity, session);
        } catch (HibernateException e) {
            return Stream.of(new Change(entry.getEntityName(), () -> false)); // It refers to an unsaved entity.
        }
        Type[] types = persister.getPropertyTypes();
        return dirty == null ? Stream.empty() : Arrays.stream(dirty)
                .filter(i -> !isStoredAlike(types[i], values[i], loaded[i], session))
                .mapToObj(i -> new Change(entry.getEntityName(), () -> isReplaced(entity, entry, i, session)));
    }

    private static boolean isReplaced(Object entity, EntityEntry entry, int property, EventSource session) {
        EntityPersister persister = entry.getPersister();
        Object[] row = session.getPersistenceContextInternal().getDatabaseSnapshot(entry.getId(), persister);
        if (row == null) {
            return true;
        }
        int[] replaced = persister.findModified(row, entry.getLoadedState(), entity, session);
        return replaced != null && Arrays.stream(replaced).anyMatch(i -> i == property);
    }

    /** Compares the values for the database, because a converted class without equals() always looks dirty. */
    private static boolean isStoredAlike(Type type, Object one, Object other, EventSource session) {
        try {
            return !type.isCollectionType()
                    && Objects.deepEquals(type.disassemble(one, session, null), type.disassemble(other, session, null));
        } catch (HibernateException | UnsupportedOperationException e) {
            return false; // It is a large object, or an entity that is not saved yet.
        }
    }

    private static Stream<Change> findInCollection(
            PersistentCollection<?> collection, CollectionEntry entry, EventSource session) {
        CollectionPersister persister = entry.getLoadedPersister();
        return collection.isDirty() && persister != null && !onlyMirrors(collection, persister, session)
                ? Stream.of(new Change(persister.getRole(), () -> isResized(entry, session)))
                : Stream.empty();
    }

    private static boolean isResized(CollectionEntry entry, EventSource session) {
        int stored = entry.getLoadedPersister().getSize(entry.getLoadedKey(), session);
        return switch (entry.getSnapshot()) {
            case Collection<?> loaded -> loaded.size() != stored;
            case Map<?, ?> loaded -> loaded.size() != stored;
            case null, default -> false;
        };
    }

    /** Returns whether a flush would write nothing, because the elements own the association and are all saved. */
    private static boolean onlyMirrors(
            PersistentCollection<?> collection, CollectionPersister persister, EventSource session) {
        if (!persister.isInverse() || persister.hasIndex() || persister.hasOrphanDelete()) {
            return false;
        }
        Iterator<?> elements =
                collection.wasInitialized() ? collection.entries(persister) : collection.queuedAdditionIterator();
        while (elements.hasNext()) {
            Object element = elements.next();
            if (!(element instanceof HibernateProxy) && !session.getPersistenceContextInternal().isEntryFor(element)
                    && !Boolean.FALSE.equals(session.getEntityPersister(null, element).isTransient(element, session))) {
                return false;
            }
        }
        return true;
    }
}
