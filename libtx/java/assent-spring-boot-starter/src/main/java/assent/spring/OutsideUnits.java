package assent.spring;

import assent.AssentException.Code;
import assent.internal.backend.Errors;
import java.util.Set;
import org.hibernate.FlushMode;
import org.hibernate.event.spi.EventSource;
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
                Changes.find(session).map(Changes.Change::name).forEach(name -> warnings.logOnce(
                        "The " + fact + "a change to " + name + " is lost unless you save it yourself. " + REMEDY));
            }
        });
    }
}
