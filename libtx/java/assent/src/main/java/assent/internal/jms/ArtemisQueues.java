package assent.internal.jms;

import jakarta.jms.Destination;
import jakarta.jms.InvalidDestinationException;
import jakarta.jms.JMSException;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.TemporaryQueue;
import java.lang.reflect.Method;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.TimeUnit;

/**
 * Creates the queues of one session so that Artemis keeps them. By default the broker deletes an empty queue that it
 * has created on demand, even while a prepared message is bound for it, and no client can change that afterwards.
 */
final class ArtemisQueues {
    private static final long MEMORY_NS = TimeUnit.SECONDS.toNanos(1); // An operator may delete or replace a queue.
    private static final String CLIENT = "org.apache.activemq.artemis.jms.client";
    private static final String CORE_SESSION = "org.apache.activemq.artemis.api.core.client.ClientSession";

    private final Session session;
    private final Set<Queue> lasting = new HashSet<>(); // A session serves one thread at a time.
    private long forgottenNs = System.nanoTime();

    ArtemisQueues(Session session) {
        this.session = session;
    }

    /**
     * Creates a missing queue, by the client's own rules and with the user's own rights. Returns false only for a queue
     * of Artemis that deletes itself, and is not temporary. The destination may be null.
     */
    boolean ensureLasting(Destination destination) throws JMSException {
        if (!(destination instanceof Queue queue) || queue instanceof TemporaryQueue
                || !isArtemis(session) || !isArtemis(queue)) {
            return true;
        }
        if (System.nanoTime() - forgottenNs > MEMORY_NS) {
            lasting.clear();
            forgottenNs = System.nanoTime();
        }
        if (lasting.contains(queue)) {
            return true;
        }
        try {
            Answer answer = ask(queue);
            if (!answer.says("isExists") && answer.says("isAutoCreateQueues")) {
                create(queue);
                answer = ask(queue);
            }
            if (!answer.says("isExists")) {
                return true; // The program's own call reports that.
            }
            if (answer.says("isAutoDelete") && !answer.says("isTemporary")) {
                return false;
            }
            lasting.add(queue);
            return true;
        } catch (ReflectiveOperationException e) {
            Throwable cause = e.getCause() != null ? e.getCause() : e;
            JMSException failure = new JMSException("cannot ask Artemis about " + queue + ": " + cause.getMessage());
            failure.initCause(cause);
            throw failure;
        }
    }

    private static boolean isArtemis(Object object) {
        return object.getClass().getPackageName().equals(CLIENT);
    }

    /** Keeps the options in the queue's name. It opens a producer, because the client ignores them for a consumer. */
    private void create(Queue queue) throws JMSException, ReflectiveOperationException {
        Object options = queue.getClass().getMethod("getQueueConfiguration").invoke(queue);
        if (options != null && options.getClass().getMethod("isAutoDelete").invoke(options) == null) {
            options.getClass().getMethod("setAutoDelete", Boolean.class).invoke(options, false);
        }
        try {
            Queue wanted = options != null ? queue : session.createQueue(queue.getQueueName() + "?auto-delete=false");
            session.createProducer(wanted).close();
        } catch (InvalidDestinationException e) {
            // Leave it to the program's own call. A consumer may create a queue that a producer cannot.
            System.getLogger("assent").log(System.Logger.Level.DEBUG, "cannot create " + queue, e);
        }
    }

    /** Calls the client's public API by name, because Assent does not depend on it. */
    private Answer ask(Queue queue) throws ReflectiveOperationException {
        Object core = session.getClass().getMethod("getCoreSession").invoke(session);
        Object address = queue.getClass().getMethod("getSimpleAddress").invoke(queue);
        Method query = Class.forName(CORE_SESSION, false, core.getClass().getClassLoader())
                .getMethod("queueQuery", address.getClass());
        return new Answer(query.getReturnType(), query.invoke(core, address));
    }

    private record Answer(Class<?> type, Object value) {
        boolean says(String getter) throws ReflectiveOperationException {
            return Boolean.TRUE.equals(type.getMethod(getter).invoke(value));
        }
    }
}
