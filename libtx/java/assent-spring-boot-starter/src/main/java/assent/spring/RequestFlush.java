package assent.spring;

import assent.Assent;
import assent.AssentException.Code;
import assent.internal.backend.Errors;
import assent.internal.spring.RequestScope;
import java.util.IdentityHashMap;
import java.util.Map;
import java.util.Optional;
import org.hibernate.FlushMode;
import org.hibernate.event.spi.EventSource;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;

/**
 * Lets a joined request flush only where a plain one would: in a writable transactional method, and at its end. The
 * caller's transaction spans the whole request, so Hibernate would otherwise store every change to an entity.
 */
final class RequestFlush {
    private final TransactionStatus request;
    private final Map<EventSource, FlushMode> heldBack = new IdentityHashMap<>(1); // with their usual modes
    private TransactionStatus method; // the outermost one that would have a transaction of its own, or null
    private boolean mayDiscard;
    private boolean isOver;

    private RequestFlush(TransactionStatus request, boolean isSafe) {
        this.request = request;
        this.mayDiscard = isSafe;
    }

    static Optional<RequestFlush> find(Assent assent) {
        return assent.findTransaction()
                .map(_ -> (RequestFlush) assent.synchronizationRegistry().getResource(RequestFlush.class))
                .filter(flush -> !flush.isOver);
    }

    /** Notes the begin of a scope that takes part in the thread's transaction. */
    static void enter(Assent assent, TransactionStatus scope, TransactionDefinition definition) {
        if (definition instanceof RequestScope joined) {
            assent.synchronizationRegistry().putResource(RequestFlush.class, new RequestFlush(scope, joined.isSafe()));
        } else if (definition.getPropagationBehavior() != TransactionDefinition.PROPAGATION_SUPPORTS) {
            find(assent).filter(flush -> flush.method == null).ifPresent(flush -> flush.beginMethod(scope));
        }
    }

    /** Notes the successful end of such a scope, before its hooks run. */
    static void leave(Assent assent, TransactionStatus scope) {
        find(assent).filter(_ -> !scope.isRollbackOnly()).ifPresent(flush -> {
            if (scope == flush.method) {
                flush.endMethod();
            } else if (scope == flush.request) {
                flush.endRequest();
            }
        });
    }

    /** Forbids discarding, because a plain request would share its session with the new transaction, and flush it. */
    static void noteSuspension(Assent assent) {
        find(assent).ifPresent(flush -> flush.mayDiscard = false);
    }

    boolean isInWriter() {
        return method != null && !method.isReadOnly();
    }

    /** Turns the session's flushing off until the next writable method. */
    void holdBack(EventSource session) {
        heldBack.putIfAbsent(session, session.getHibernateFlushMode());
        session.setHibernateFlushMode(FlushMode.MANUAL);
    }

    private void beginMethod(TransactionStatus scope) {
        method = scope;
        if (isInWriter()) {
            // Skip a view that has been closed, because the method gets another session.
            heldBack.keySet().stream().filter(EventSource::isOpen).toList()
                    .forEach(session -> session.setHibernateFlushMode(heldBack.remove(session)));
        }
    }

    private void endMethod() {
        if (isInWriter()) {
            for (EntityManagerHolder holder : EntityManagers.findBound(EntityManagers::takesPart).values()) {
                EventSource session = holder.getEntityManager().unwrap(EventSource.class);
                if (session.getHibernateFlushMode() != FlushMode.MANUAL) {
                    EntityManagers.flush(session);
                    holdBack(session);
                }
            }
        }
        method = null;
    }

    /**
     * Discards or refuses the changes that no method has flushed, and then lets the hooks' changes be flushed. Only a
     * safe request shows that its handler does not mean to store them.
     */
    private void endRequest() {
        isOver = true;
        heldBack.forEach((session, usualMode) -> {
            boolean hasQueued = session.getActionQueue().hasAnyQueuedActions();
            Optional<String> change = hasQueued
                    ? Optional.of("persisted or removed an entity")
                    : Changes.find(session).map(found -> "changed " + found.name()).findFirst();
            if (change.isEmpty()) {
                session.setHibernateFlushMode(usualMode);
            } else if (hasQueued || !mayDiscard || DeferredHooks.hasProgramsHook()) {
                throw Errors.of(Code.REFUSED, "the handler has " + change.get() + " outside of a writable "
                        + "@Transactional method, so Spring would not store that. Make the change in such a method, or "
                        + "detach the entity first if it must not be stored");
            } else if (session.isOpen()) {
                session.clear();
            }
        });
    }
}
