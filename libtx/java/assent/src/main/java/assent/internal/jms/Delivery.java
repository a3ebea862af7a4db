package assent.internal.jms;

import assent.AssentException;
import assent.internal.rules.Obstacle;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.Queue;

/**
 * What decides whether a failure pauses a message's listener, and for how long.
 *
 * @param count 1 for the first delivery
 * @param replyQueue null unless the message names one
 */
public record Delivery(int count, String replyQueue) {
    public static Delivery of(Message message) throws JMSException {
        return new Delivery(message.getObjectProperty("JMSXDeliveryCount") instanceof Number n ? n.intValue() : 1,
                message.getJMSReplyTo() instanceof Queue queue ? queue.getQueueName() : null);
    }

    /** Returns whether the message has asked for the refused work, so that the listener's other ones may succeed. */
    public boolean hasCaused(Obstacle obstacle) {
        return replyQueue != null && replyQueue.equals(obstacle.queue());
    }

    /** Errs on the safe side, because a leader that answers ends the pause at once. */
    public static boolean mayLackLeader(AssentException error) {
        return error.isRetryable() || error.mayBeCommitted();
    }
}
