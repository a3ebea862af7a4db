package assent.internal.jms;

import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageProducer;
import java.util.List;

/** Warns of a send in a branch if its broker could lose the message after the vote. */
final class SendWarnings {
    /** The properties that schedule a message on Classic, which does not support setDeliveryDelay(). */
    private static final List<String> SCHEDULE_PROPERTIES =
            List.of("AMQ_SCHEDULED_DELAY", "AMQ_SCHEDULED_PERIOD", "AMQ_SCHEDULED_CRON");

    private final String resource;
    private final ArtemisQueues queues;
    private volatile boolean hasWarnedOfSchedule;

    SendWarnings(String resource, ArtemisQueues queues) {
        this.resource = resource;
        this.queues = queues;
    }

    /** Looks at a send that has succeeded. It neither throws nor waits for the broker. */
    void check(MessageProducer producer, Object[] arguments) {
        boolean namesDestination = !(arguments[0] instanceof Message);
        String client = producer.getClass().getPackageName();
        try {
            if (client.equals("org.apache.activemq")) {
                checkSchedule((Message) arguments[namesDestination ? 1 : 0]);
            } else if (client.equals("org.apache.activemq.artemis.jms.client")) {
                queues.note(namesDestination ? (Destination) arguments[0] : producer.getDestination());
            }
        } catch (JMSException | RuntimeException e) {
            System.getLogger("assent").log(System.Logger.Level.DEBUG, "cannot check a send to " + resource, e);
        }
    }

    private void checkSchedule(Message message) throws JMSException {
        for (String property : SCHEDULE_PROPERTIES) {
            if (!hasWarnedOfSchedule && message.getObjectProperty(property) != null) {
                warnOfSchedule(property);
            }
        }
    }

    private synchronized void warnOfSchedule(String property) {
        if (!hasWarnedOfSchedule) {
            hasWarnedOfSchedule = true;
            System.getLogger("assent").log(System.Logger.Level.WARNING, resource + ": a transaction has sent a message "
                    + "with " + property + ". ActiveMQ Classic keeps it only in memory until the commit, so a restart "
                    + "of the broker can lose it although the transaction commits. Store the due time in a database "
                    + "row and send the message when it is due, or schedule it outside of a transaction");
        }
    }
}
