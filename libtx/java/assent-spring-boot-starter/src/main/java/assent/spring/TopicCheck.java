package assent.spring;

import jakarta.jms.Queue;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.jms.connection.CachingConnectionFactory;
import org.springframework.jms.listener.AbstractMessageListenerContainer;
import org.springframework.jms.listener.DefaultMessageListenerContainer;

/** Warns of a container whose subscription ends with each transaction, whether or not its broker takes part. */
final class TopicCheck {
    private static final Log LOG = LogFactory.getLog(TopicCheck.class);

    private TopicCheck() {}

    static void check(AbstractMessageListenerContainer container) {
        if (isOnTopic(container) && !container.isSubscriptionDurable() && closesConsumers(container)) {
            LOG.warn(ListenerScan.describe(container) + " will miss messages, because its subscription is not "
                    + "durable and Spring subscribes anew in each transaction. Use a shared durable subscription, "
                    + "with the container factory's setSubscriptionDurable(true) and setSubscriptionShared(true), or "
                    + "a virtual topic on ActiveMQ Classic. Or let the container keep its consumer: give it no "
                    + "transaction manager, and a ConnectionFactory that takes no part. With assent.jms, that is the "
                    + "bean nonXaJmsConnectionFactory");
        }
    }

    private static boolean isOnTopic(AbstractMessageListenerContainer container) {
        // Leave out Artemis's "address::queue", because that queue outlasts its consumers.
        String name = container.getDestinationName();
        return container.isPubSubDomain() && !(container.getDestination() instanceof Queue)
                && (name == null || !name.contains("::"));
    }

    /** Judges by the cache, which a transaction manager turns off. Spring does not show the manager itself. */
    private static boolean closesConsumers(AbstractMessageListenerContainer container) {
        return container instanceof DefaultMessageListenerContainer polling
                && polling.getCacheLevel() < DefaultMessageListenerContainer.CACHE_CONSUMER
                && !(polling.getConnectionFactory() instanceof CachingConnectionFactory caching
                        && caching.isCacheConsumers());
    }
}
