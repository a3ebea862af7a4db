package assent.spring;

import assent.jms.AssentConnectionFactory;
import java.util.Objects;
import java.util.stream.Stream;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.context.SmartLifecycle;
import org.springframework.jms.config.JmsListenerEndpointRegistry;
import org.springframework.jms.listener.AbstractMessageListenerContainer;
import org.springframework.jms.listener.DefaultMessageListenerContainer;

/** Stops the application before any listener starts, if a container cannot work on an AssentConnectionFactory. */
record ListenerCheck(ConfigurableListableBeanFactory beans) implements SmartLifecycle {
    @Override
    public void start() {
        Stream<?> registered = listCreated(JmsListenerEndpointRegistry.class)
                .flatMap(registry -> registry.getListenerContainers().stream());
        Stream.concat(registered, listCreated(AbstractMessageListenerContainer.class)).forEach(candidate -> {
            if (candidate instanceof AbstractMessageListenerContainer container
                    && container.getConnectionFactory() instanceof AssentConnectionFactory) {
                check(container);
            }
        });
    }

    private <T> Stream<T> listCreated(Class<T> type) {
        return Stream.of(beans.getBeanNamesForType(type, false, false))
                .filter(beans::containsSingleton)
                .map(name -> beans.getBean(name, type));
    }

    private static void check(AbstractMessageListenerContainer container) {
        String listener = "The JMS listener of "
                + Objects.toString(container.getDestination(), container.getDestinationName());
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
                    + "connection. Use a shared subscription, or give the container CACHE_CONNECTION and an "
                    + "AssentConnectionFactory of its own");
        }
    }

    @Override
    public int getPhase() {
        return Integer.MIN_VALUE;
    }

    @Override
    public boolean isRunning() {
        return false;
    }

    @Override
    public void stop() {}
}
