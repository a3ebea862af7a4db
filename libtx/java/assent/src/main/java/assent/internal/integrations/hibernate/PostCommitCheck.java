package assent.internal.integrations.hibernate;

import assent.AssentException.Code;
import assent.AssentTransaction;
import assent.internal.backend.Errors;
import assent.internal.core.Manager;
import java.util.function.Predicate;
import org.hibernate.Hibernate;
import org.hibernate.event.service.spi.EventListenerRegistry;
import org.hibernate.event.spi.DeleteContext;
import org.hibernate.event.spi.DeleteEvent;
import org.hibernate.event.spi.DeleteEventListener;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.PostInsertEvent;
import org.hibernate.event.spi.PostInsertEventListener;
import org.hibernate.event.spi.PostUpdateEvent;
import org.hibernate.event.spi.PostUpdateEventListener;
import org.hibernate.persister.entity.EntityPersister;
import org.hibernate.service.ServiceRegistry;

/**
 * Refuses a service's write if a listener waits for its commit. Hibernate would report a failure to that listener at
 * the vote, even if the caller then commits.
 */
final class PostCommitCheck implements PostInsertEventListener, PostUpdateEventListener, DeleteEventListener {
    private final EventListenerRegistry events;
    private final Manager manager;

    private PostCommitCheck(EventListenerRegistry events, Manager manager) {
        this.events = events;
        this.manager = manager;
    }

    static void install(ServiceRegistry services, Manager manager) {
        EventListenerRegistry events = services.requireService(EventListenerRegistry.class);
        PostCommitCheck check = new PostCommitCheck(events, manager);
        events.getEventListenerGroup(EventType.POST_INSERT).appendListener(check);
        events.getEventListenerGroup(EventType.POST_UPDATE).appendListener(check);
        // Listen for DELETE, because a listener for POST_DELETE would make Hibernate load each entity first.
        events.getEventListenerGroup(EventType.DELETE).appendListener(check);
    }

    @Override
    public void onPostInsert(PostInsertEvent event) {
        check(EventType.POST_COMMIT_INSERT, listener -> listener.requiresPostCommitHandling(event.getPersister()));
    }

    @Override
    public void onPostUpdate(PostUpdateEvent event) {
        check(EventType.POST_COMMIT_UPDATE, listener -> listener.requiresPostCommitHandling(event.getPersister()));
    }

    @Override
    public void onDelete(DeleteEvent event) {
        check(EventType.POST_COMMIT_DELETE, listener -> listener.requiresPostCommitHandling(
                event.getSession().getEntityPersister(event.getEntityName(), Hibernate.unproxy(event.getObject()))));
    }

    @Override
    public void onDelete(DeleteEvent event, DeleteContext context) {
        onDelete(event);
    }

    @Override
    public boolean requiresPostCommitHandling(EntityPersister persister) {
        return false;
    }

    private <T> void check(EventType<T> type, Predicate<T> waits) {
        AssentTransaction transaction = manager.getTransaction();
        if (transaction == null || !transaction.isJoined()) {
            return;
        }
        events.getEventListenerGroup(type).fireEventOnEachListener(type, (listener, unused) -> {
            if (waits.test(listener)) {
                throw manager.findOwner().orElseThrow().gate().reject(Errors.of(Code.REFUSED, "Hibernate's "
                        + type.eventName() + " listener " + listener.getClass().getName() + " cannot run in a service, "
                        + "which never learns the outcome of its caller's transaction. Write an outbox row or queue a "
                        + "job in Redis before the commit instead"));
            }
        });
    }
}
