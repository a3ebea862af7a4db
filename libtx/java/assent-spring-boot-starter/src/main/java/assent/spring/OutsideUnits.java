package assent.spring;

import assent.AssentException.Code;
import assent.internal.backend.Errors;
import java.util.Arrays;
import java.util.Map;
import java.util.Set;
import java.util.stream.Stream;
import org.hibernate.FlushMode;
import org.hibernate.HibernateException;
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
    private static final String REMEDY = "Name its own transaction manager in transactionManagerRef and @Transactional";

    private OutsideUnits() {}

    /**
     * Refuses the commit if such a unit has entities to insert or delete, and no transaction of its own that would do
     * so. Only warns of a changed entity, because the program may save it with that unit's manager, even later.
     *
     * @param inView the holders of the entity managers that stay open, whose changes may be written later
     */
    static void checkBeforeCommit(Set<?> inView, boolean isReadOnly, Warnings warnings) {
        EntityManagers.findBound(EntityManagers::staysOutside).forEach((factory, holder) -> {
            EventSource session = holder.getEntityManager().unwrap(EventSource.class);
            if (session.isTransactionInProgress()) {
                return;
            }
            String unit = ((EntityManagerFactoryInfo) factory).getPersistenceUnitName();
            String fact = "persistence unit \"" + unit + "\" takes no part in the transaction, so ";
            if (session.getActionQueue().hasAnyQueuedActions()) {
                throw Errors.of(Code.REFUSED, "the " + fact + "its changes would never be flushed. " + REMEDY);
            }
            if (!isReadOnly && session.getHibernateFlushMode() != FlushMode.MANUAL && !inView.contains(holder)) {
                findChanges(session).forEach(name -> warnings.logOnce(
                        "The " + fact + "a change to " + name + " is lost unless you save it yourself. " + REMEDY));
            }
        });
    }

    /** Returns the names of the changed entities and collections. Hibernate's isDirty() would run callbacks. */
    private static Stream<String> findChanges(EventSource session) {
        PersistenceContext context = session.getPersistenceContextInternal();
        Stream<String> entities = Arrays.stream(context.reentrantSafeEntityEntries())
                .filter(entity -> isChanged(entity.getKey(), entity.getValue(), session))
                .map(entity -> entity.getValue().getEntityName());
        Map<PersistentCollection<?>, CollectionEntry> collections = context.getCollectionEntries();
        return collections == null ? entities : Stream.concat(entities, collections.entrySet().stream()
                .map(Map.Entry::getKey) // Hibernate 6's map has no keySet().
                .filter(PersistentCollection::isDirty).map(PersistentCollection::getRole));
    }

    private static boolean isChanged(Object entity, EntityEntry entry, EventSource session) {
        if (entry.getStatus() != Status.MANAGED || entry.getLoadedState() == null) {
            return false;
        }
        EntityPersister persister = entry.getPersister();
        try {
            return persister.findDirty(persister.getValues(entity), entry.getLoadedState(), entity, session) != null;
        } catch (HibernateException e) {
            return true; // It refers to an entity that is not saved yet.
        }
    }
}
