package assent.internal.jms;

import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Queue;
import jakarta.jms.TemporaryQueue;
import jakarta.jms.XASession;
import java.lang.reflect.Method;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;

/**
 * Warns of Artemis's queues that delete themselves. Recovery's session asks about them. A connection of its own could
 * hold up a send, because Artemis's factory opens one connection at a time.
 */
final class ArtemisQueues {
    private static final int QUEUE_LIMIT = 256; // further queues are not checked
    private static final int QUESTIONS_PER_SCAN = 16; // more would delay recovery from a distant broker
    private static final String SESSION = "org.apache.activemq.artemis.api.core.client.ClientSession";

    private final String resource;
    private final Set<String> known = ConcurrentHashMap.newKeySet();
    private final ConcurrentLinkedQueue<Queue> unasked = new ConcurrentLinkedQueue<>();

    ArtemisQueues(String resource) {
        this.resource = resource;
    }

    /** Call this after a send, because the send may create the queue. */
    void note(Destination destination) throws JMSException {
        if (destination instanceof Queue queue && !(queue instanceof TemporaryQueue)) {
            String name = queue.getQueueName();
            if (!known.contains(name) && known.size() < QUEUE_LIMIT && known.add(name)) {
                unasked.add(queue);
            }
        }
    }

    /** Asks about some of the noted queues, and never repeats a question. Only one thread may call it. */
    void ask(XASession session) {
        for (int i = 0; i < QUESTIONS_PER_SCAN && !unasked.isEmpty(); i++) {
            Queue queue = unasked.remove();
            try {
                if (deletesItself(session, queue)) {
                    warn(queue.getQueueName());
                }
            } catch (JMSException | ReflectiveOperationException | RuntimeException e) {
                System.getLogger("assent").log(System.Logger.Level.DEBUG, resource + ": cannot ask about " + queue, e);
                return;
            }
        }
    }

    /** Calls the client's public API by name, because Assent does not depend on it. */
    private static boolean deletesItself(XASession session, Queue queue) throws ReflectiveOperationException {
        Object core = session.getClass().getMethod("getCoreSession").invoke(session);
        Object address = queue.getClass().getMethod("getSimpleAddress").invoke(queue);
        Method query = Class.forName(SESSION, false, core.getClass().getClassLoader())
                .getMethod("queueQuery", address.getClass());
        Object answer = query.invoke(core, address);
        return Boolean.TRUE.equals(query.getReturnType().getMethod("isAutoDelete").invoke(answer));
    }

    private void warn(String name) {
        System.getLogger("assent").log(System.Logger.Level.WARNING, resource + ": Artemis deletes the queue \"" + name
                + "\" when it is empty and has no consumer, as after a restart. A message whose transaction commits "
                + "afterwards is lost. Set auto-delete-queues and auto-delete-created-queues to false for its address. "
                + "Then create the queue again, because it keeps its old setting");
    }
}
