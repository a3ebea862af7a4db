package assent.spring;

import jakarta.persistence.EntityManagerFactory;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import org.hibernate.FlushMode;
import org.hibernate.Session;
import org.springframework.orm.jpa.EntityManagerFactoryUtils;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Keeps a transaction's entity manager open until the last hook has run, as {@code JpaTransactionManager} does. Under
 * JTA Spring would close it before the commit, and a listener could not load a lazy association.
 *
 * @param closer Spring's synchronization, which is suspended
 */
record LateClose(EntityManagerFactory factory, EntityManagerHolder holder, TransactionSynchronization closer) {
    /** Takes the entity managers off the thread before the commit, except for those of open-in-view. */
    static List<LateClose> takeOver(Collection<?> inView) {
        List<LateClose> taken = new ArrayList<>();
        List<TransactionSynchronization> others = new ArrayList<>();
        Map<EntityManagerFactory, EntityManagerHolder> own = EntityManagers.findBound(EntityManagers::takesPart);
        own.values().removeIf(inView::contains);
        if (own.isEmpty()) {
            return taken;
        }
        for (TransactionSynchronization each : TransactionSynchronizationManager.getSynchronizations()) {
            EntityManagerFactory factory = suspendIfCloser(each, own.keySet());
            if (factory == null) {
                others.add(each);
            } else {
                taken.add(new LateClose(factory, own.remove(factory), each));
            }
        }
        if (!taken.isEmpty()) {
            TransactionSynchronizationManager.clearSynchronization();
            TransactionSynchronizationManager.initSynchronization();
            others.forEach(TransactionSynchronizationManager::registerSynchronization);
        }
        return taken;
    }

    /** Suspends a synchronization that closes an entity manager. Returns the factory that this unbinds, or null. */
    private static EntityManagerFactory suspendIfCloser(
            TransactionSynchronization candidate, Collection<EntityManagerFactory> factories) {
        if (factories.isEmpty() || candidate.getClass().getEnclosingClass() != EntityManagerFactoryUtils.class) {
            return null;
        }
        candidate.suspend();
        for (EntityManagerFactory factory : factories) {
            if (!TransactionSynchronizationManager.hasResource(factory)) {
                return factory;
            }
        }
        candidate.resume();
        return null;
    }

    /** Turns flushing off after the commit, because a lazy load in a hook's new transaction joins the session to it. */
    void stopFlushing() {
        if (holder.getEntityManager().isOpen()) {
            holder.getEntityManager().unwrap(Session.class).setHibernateFlushMode(FlushMode.MANUAL);
        }
    }

    /** Closes the entity manager, but keeps the thread's current one bound, which the closer would unbind. */
    void close() {
        Object current = TransactionSynchronizationManager.unbindResourceIfPossible(factory);
        closer.afterCompletion(TransactionSynchronization.STATUS_UNKNOWN);
        if (current != null) {
            TransactionSynchronizationManager.bindResource(factory, current);
        }
    }
}
