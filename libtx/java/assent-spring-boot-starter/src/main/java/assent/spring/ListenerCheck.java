package assent.spring;

import assent.jms.AssentConnectionFactory;
import org.springframework.jms.listener.AbstractMessageListenerContainer;
import org.springframework.jms.listener.DefaultMessageListenerContainer;

/** Stops the application if a container cannot work on an AssentConnectionFactory. */
final class ListenerCheck {
    private ListenerCheck() {}

    static void check(AbstractMessageListenerContainer container) {
        if (!(container.getConnectionFactory() instanceof AssentConnectionFactory)) {
            return;
        }
        String listener = ListenerScan.describe(container);
        // Judge by the cache, which Spring turns on if there is no transaction manager. JmsTemplate would reuse that
        // session in the listener's transaction, and be refused after the message was acknowledged.
        if (!(container instanceof DefaultMessageListenerContainer polling)
                || polling.getCacheLevel() >= DefaultMessageListenerContainer.CACHE_SESSION) {
            throw new IllegalStateException(listener + " would receive outside of Assent's transactions. Give its "
                    + "container the transaction manager, as DefaultJmsListenerContainerFactoryConfigurer does, and "
                    + "cache no sessions. If it is meant to take no part, give it an ordinary ConnectionFactory, "
                    + "such as the bean nonXaJmsConnectionFactory");
        }
        if (polling.isSubscriptionDurable() && !polling.isSubscriptionShared() && polling.getClientId() != null
                && polling.getCacheLevel() == DefaultMessageListenerContainer.CACHE_NONE) {
            throw new IllegalStateException(listener + " needs its client id, which Spring sets only on a cached "
                    + "connection. Use a shared subscription, with the container factory's "
                    + "setSubscriptionShared(true), or give the container CACHE_CONNECTION and an "
                    + "AssentConnectionFactory of its own");
        }
    }
}
