package assent.spring;

import assent.Assent;
import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Errors;
import assent.internal.spring.RequestScope;
import java.util.Arrays;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.hibernate.FlushMode;
import org.hibernate.event.spi.EventSource;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.support.OpenEntityManagerInViewInterceptor;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.web.context.request.RequestAttributes;
import org.springframework.web.context.request.RequestContextHolder;

/**
 * Lets a joined request flush only where a plain one would: in a writable transactional method, and at its end. The
 * caller's transaction spans the whole request, so Hibernate would otherwise store every change to an entity.
 */
final class RequestFlush {
    private static final String VIEW_FILTER = "org.springframework.orm.jpa.support.OpenEntityManagerInViewFilter";

    private final Assent assent;
    private final TransactionStatus request;
    private final Map<EventSource, FlushMode> heldBack = new IdentityHashMap<>(1); // with their usual modes
    private final Set<EventSource> viewless = Collections.newSetFromMap(new IdentityHashMap<>(1));
    private TransactionStatus method; // the outermost one that would have a transaction of its own, or null
    private boolean mayDiscard;
    private boolean isOver;

    private RequestFlush(Assent assent, TransactionStatus request, boolean isSafe) {
        this.assent = assent;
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
            assent.synchronizationRegistry()
                    .putResource(RequestFlush.class, new RequestFlush(assent, scope, joined.isSafe()));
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

    /** Precedes each operation of a shared session that may flush. */
    void noteUse(EventSource session, boolean isView) {
        if (isView) {
            viewless.remove(session);
        } else {
            viewless.add(session);
        }
        if (!isInWriter()) {
            holdBack(session);
        }
    }

    private boolean isInWriter() {
        return method != null && !method.isReadOnly();
    }

    /** Turns the session's flushing off until the next writable method. */
    private void holdBack(EventSource session) {
        heldBack.putIfAbsent(session, session.getHibernateFlushMode());
        session.setHibernateFlushMode(FlushMode.MANUAL);
    }

    private void beginMethod(TransactionStatus scope) {
        // Skip a view that has been closed, because the method gets another session.
        List<EventSource> sessions =
                scope.isReadOnly() ? List.of() : heldBack.keySet().stream().filter(EventSource::isOpen).toList();
        sessions.stream().filter(session -> viewless.contains(session) && !isLentToView()).forEach(this::detachAll);
        method = scope;
        sessions.forEach(session -> session.setHibernateFlushMode(heldBack.remove(session)));
    }

    /**
     * Detaches the earlier entities, because a plain request would give the method a new session. It keeps them for the
     * program's hooks, which run only at the end of the request, and then refuses their changes instead.
     */
    private void detachAll(EventSource session) {
        if (session.getActionQueue().hasAnyQueuedActions() || DeferredHooks.hasProgramsHook()) {
            findChange(session).ifPresent(change -> {
                throw refuse(change);
            });
        } else {
            session.clear();
        }
    }

    /** Returns whether open-in-view has taken over a session that an earlier filter has opened. */
    private static boolean isLentToView() {
        RequestAttributes request = RequestContextHolder.getRequestAttributes();
        return request != null && Arrays.stream(request.getAttributeNames(RequestAttributes.SCOPE_REQUEST))
                        .anyMatch(name -> name.endsWith(OpenEntityManagerInViewInterceptor.PARTICIPATE_SUFFIX))
                || StackWalker.getInstance().walk(frames -> frames.anyMatch(
                        frame -> frame.getClassName().equals(VIEW_FILTER)));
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
            Optional<String> change = findChange(session);
            if (change.isEmpty()) {
                session.setHibernateFlushMode(usualMode);
            } else if (session.getActionQueue().hasAnyQueuedActions() || !mayDiscard
                    || DeferredHooks.hasProgramsHook()) {
                throw refuse(change.get());
            } else if (session.isOpen()) {
                session.clear();
            }
        });
    }

    private static Optional<String> findChange(EventSource session) {
        return session.getActionQueue().hasAnyQueuedActions()
                ? Optional.of("persisted or removed an entity")
                : Changes.find(session).map(found -> "changed " + found.name()).findFirst();
    }

    /** Also forbids the commit, because the handler may catch the exception. */
    private AssentException refuse(String change) {
        assent.synchronizationRegistry().setRollbackOnly();
        return Errors.of(Code.REFUSED, "the handler has " + change + " outside of a writable @Transactional method, so "
                + "Spring would not store that. Make the change in such a method, or detach the entity first");
    }
}
