package assent.spring;

import assent.internal.rules.Obstacle;
import java.util.Set;
import org.hibernate.FlushMode;
import org.hibernate.event.spi.EventSource;
import org.springframework.orm.jpa.EntityManagerFactoryInfo;

/** Finds the changes that would be lost, because nothing flushes a persistence unit that takes no part. */
final class OutsideUnits {
    private static final String REMEDY = "Name its own transaction manager in transactionManagerRef and @Transactional";

    private OutsideUnits() {}

    /**
     * Refuses the commit if such a unit has changes, and no transaction of its own that would write them. It accepts a
     * change that the program has saved with the unit's own manager, which uses another session.
     *
     * @param inView the holders of the entity managers that stay open, whose changes may be written later
     */
    static void checkBeforeCommit(Set<?> inView, boolean isReadOnly) {
        EntityManagers.findBound(EntityManagers::staysOutside).forEach((factory, holder) -> {
            EventSource session = holder.getEntityManager().unwrap(EventSource.class);
            if (session.isTransactionInProgress()) {
                return;
            }
            String unit = ((EntityManagerFactoryInfo) factory).getPersistenceUnitName();
            String fact = "persistence unit \"" + unit + "\" takes no part in the transaction, so ";
            if (session.getActionQueue().hasAnyQueuedActions()) {
                throw Obstacle.refuseSetup("the " + fact + "its changes would never be flushed. " + REMEDY);
            }
            if (!isReadOnly && session.getHibernateFlushMode() != FlushMode.MANUAL && !inView.contains(holder)) {
                Changes.find(session).filter(change -> !change.isSaved().getAsBoolean()).findFirst().ifPresent(lost -> {
                    throw Obstacle.refuseSetup("the " + fact + "a change to " + lost.name() + " would be lost. "
                            + REMEDY + ", or detach the entity if you save it later");
                });
            }
        });
    }
}
