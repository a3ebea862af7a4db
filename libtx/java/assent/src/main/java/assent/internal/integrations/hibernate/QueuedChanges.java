package assent.internal.integrations.hibernate;

import assent.internal.core.Registry;
import org.hibernate.event.service.spi.EventListenerRegistry;
import org.hibernate.event.spi.DeleteContext;
import org.hibernate.event.spi.DeleteEvent;
import org.hibernate.event.spi.DeleteEventListener;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.MergeContext;
import org.hibernate.event.spi.MergeEvent;
import org.hibernate.event.spi.MergeEventListener;
import org.hibernate.event.spi.PersistContext;
import org.hibernate.event.spi.PersistEvent;
import org.hibernate.event.spi.PersistEventListener;

/** Reports the calls that leave their statement to a later flush, when a router may have another target. */
public final class QueuedChanges implements PersistEventListener, MergeEventListener, DeleteEventListener {
    private final Sourcing sourcing;

    /** Learns of such a call. */
    @FunctionalInterface
    public interface Observer {
        /** Follows the call. */
        void noteQueued(Object session);
    }

    private QueuedChanges(Sourcing sourcing) {
        this.sourcing = sourcing;
    }

    static void install(EventListenerRegistry events, Sourcing sourcing) {
        QueuedChanges listener = new QueuedChanges(sourcing);
        events.getEventListenerGroup(EventType.PERSIST).appendListener(listener);
        events.getEventListenerGroup(EventType.MERGE).appendListener(listener);
        events.getEventListenerGroup(EventType.DELETE).appendListener(listener);
    }

    /** Sets the one observer of this unit in this thread's transaction. */
    public static void observe(Sourcing sourcing, Observer observer) {
        new Registry(sourcing.manager()).putResource(sourcing, observer);
    }

    private void report(Object session) {
        if (sourcing.manager().findOwner().isPresent()
                && new Registry(sourcing.manager()).getResource(sourcing) instanceof Observer observer) {
            observer.noteQueued(session);
        }
    }

    @Override
    public void onPersist(PersistEvent event) {
        report(event.getSession());
    }

    @Override
    public void onPersist(PersistEvent event, PersistContext cascade) {
        // Do nothing, because the call that has begun the cascade is reported.
    }

    @Override
    public void onMerge(MergeEvent event) {
        report(event.getSession());
    }

    @Override
    public void onMerge(MergeEvent event, MergeContext cascade) {
        // Likewise.
    }

    @Override
    public void onDelete(DeleteEvent event) {
        report(event.getSession());
    }

    @Override
    public void onDelete(DeleteEvent event, DeleteContext cascade) {
        // Likewise.
    }
}
