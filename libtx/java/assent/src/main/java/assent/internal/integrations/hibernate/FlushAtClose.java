package assent.internal.integrations.hibernate;

import assent.AssentTransaction;
import assent.internal.core.Manager;
import assent.internal.patches.Patches;
import jakarta.transaction.Status;
import java.util.List;
import org.hibernate.FlushMode;
import org.hibernate.SessionEventListener;
import org.hibernate.Version;
import org.hibernate.event.service.spi.EventListenerRegistry;
import org.hibernate.event.spi.EventSource;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.PostLoadEventListener;
import org.hibernate.service.ServiceRegistry;

/**
 * Flushes a session that is closed before its transaction ends. Unless its factory comes from JPA, Hibernate would drop
 * its changes, and the other databases would commit without them. Hibernate has no event for a new session, so this
 * class waits until one gets an entity.
 *
 * <p>In a service that is marked for rollback, it reports the changes instead, because a lookup may still vote yes.
 */
final class FlushAtClose {
    private static final String IS_WATCHED = FlushAtClose.class.getName();

    private static final Patches PATCHES = new Patches("hibernate-core", FlushAtClose::tryVersion);

    private final Manager manager;
    private final boolean isJpa;

    private FlushAtClose(Manager manager, boolean isJpa) {
        this.manager = manager;
        this.isJpa = isJpa;
    }

    static void install(ServiceRegistry services, Manager manager, boolean isJpa) {
        PATCHES.verify(Version.getVersionString());
        FlushAtClose watcher = new FlushAtClose(manager, isJpa);
        EventListenerRegistry events = services.requireService(EventListenerRegistry.class);
        PostLoadEventListener onLoad = event -> watcher.watch(event.getSession());
        events.getEventListenerGroup(EventType.POST_LOAD).appendListener(onLoad);
        new Events(events).listen(false, event -> watcher.watch((EventSource) Events.get(event, "getSession")),
                Events.HANDOVERS);
    }

    /** Checks the events' names, because a renamed event would go unnoticed, and its session would drop its changes. */
    private static void tryVersion() throws ReflectiveOperationException {
        for (String name : List.of("create", "merge", "delete")) {
            Patches.require(EventType.values().stream().anyMatch(type -> type.eventName().equals(name)),
                    "it lacks the event \"" + name + "\"");
        }
        Patches.requireMethods(EventSource.class, "addEventListeners", "getTransactionCoordinator");
        SessionEventListener.class.getMethod("end");
    }

    private boolean isNeeded() {
        return !isJpa || isInService();
    }

    private boolean isInService() {
        AssentTransaction transaction = manager.getTransaction();
        return transaction != null && transaction.isJoined();
    }

    private void watch(EventSource session) {
        if (isNeeded() && !session.getProperties().containsKey(IS_WATCHED)) {
            session.setProperty(IS_WATCHED, true);
            session.addEventListeners(new Closing(session, this));
        }
    }

    private record Closing(EventSource session, FlushAtClose watcher) implements SessionEventListener {
        @Override
        public void end() {
            if (!session.getTransactionCoordinator().isJoined()
                    || session.getHibernateFlushMode() == FlushMode.MANUAL) {
                return;
            }
            int status = watcher.manager.getStatus();
            if (status == Status.STATUS_ACTIVE && !watcher.isJpa) {
                session.flush();
            } else if (status == Status.STATUS_MARKED_ROLLBACK && watcher.isInService() && isDirty()) {
                watcher.manager.findOwner().orElseThrow().gate().noteOwnWork();
            }
        }

        private boolean isDirty() {
            try {
                return session.isDirty();
            } catch (RuntimeException e) {
                return true;
            }
        }
    }
}
