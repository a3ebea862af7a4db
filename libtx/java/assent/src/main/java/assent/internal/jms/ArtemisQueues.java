package assent.internal.jms;

import assent.internal.xa.Daemons;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Queue;
import jakarta.jms.TemporaryQueue;
import jakarta.jms.XAConnection;
import jakarta.jms.XAConnectionFactory;
import jakarta.jms.XASession;
import java.lang.reflect.Method;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/**
 * Warns of Artemis's queues that delete themselves. Each question has its own connection, so that it cannot hold up or
 * break a branch. The thread that asks ends when no question is left.
 */
final class ArtemisQueues {
    private static final int QUEUE_LIMIT = 256; // further queues are not checked
    private static final String SESSION = "org.apache.activemq.artemis.api.core.client.ClientSession";

    private final String resource;
    private final XAConnectionFactory factory;
    private final ExecutorService worker;
    private final Set<String> asked = ConcurrentHashMap.newKeySet();

    ArtemisQueues(String resource, XAConnectionFactory factory) {
        ClassLoader loader = Thread.currentThread().getContextClassLoader(); // Clients load their transports from it.
        this.resource = resource;
        this.factory = factory;
        this.worker = new ThreadPoolExecutor(0, 1, 100, TimeUnit.MILLISECONDS, new LinkedBlockingQueue<>(), task -> {
            Thread thread = Daemons.create("assent-queues-" + resource, task);
            thread.setContextClassLoader(loader);
            return thread;
        });
    }

    /** Call this after a send, because the send may create the queue. */
    void check(Destination destination) throws JMSException {
        if (destination instanceof Queue queue && !(queue instanceof TemporaryQueue)) {
            String name = queue.getQueueName();
            if (!asked.contains(name) && asked.size() < QUEUE_LIMIT && asked.add(name)) {
                worker.execute(() -> ask(queue, name));
            }
        }
    }

    private void ask(Queue queue, String name) {
        try (XAConnection connection = factory.createXAConnection()) {
            try {
                if (deletesItself(connection.createXASession(), queue)) {
                    warn(name);
                }
            } finally {
                Thread.interrupted(); // Clear an interrupt, which would keep the client from closing.
            }
        } catch (JMSException | ReflectiveOperationException | RuntimeException e) {
            System.getLogger("assent").log(System.Logger.Level.DEBUG, "cannot ask " + resource + " about " + name, e);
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

    /** Drops the open questions. It does not wait. */
    void close() {
        worker.shutdownNow();
    }
}
