package assent.spring;

import java.util.Objects;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.context.SmartLifecycle;
import org.springframework.jms.config.JmsListenerEndpointRegistry;
import org.springframework.jms.listener.AbstractMessageListenerContainer;

/** Applies a check to each JMS listener container of the application, before any of them starts. */
record ListenerScan(ConfigurableListableBeanFactory beans, Consumer<AbstractMessageListenerContainer> check)
        implements SmartLifecycle {
    /** Returns the subject of a sentence about a container. */
    static String describe(AbstractMessageListenerContainer container) {
        return "The JMS listener of " + Objects.toString(container.getDestination(), container.getDestinationName());
    }

    @Override
    public void start() {
        Stream<?> registered = listCreated(JmsListenerEndpointRegistry.class)
                .flatMap(registry -> registry.getListenerContainers().stream());
        Stream.concat(registered, listCreated(AbstractMessageListenerContainer.class))
                .filter(AbstractMessageListenerContainer.class::isInstance)
                .map(AbstractMessageListenerContainer.class::cast)
                .forEach(check);
    }

    private <T> Stream<T> listCreated(Class<T> type) {
        return Stream.of(beans.getBeanNamesForType(type, false, false))
                .filter(beans::containsSingleton)
                .map(name -> beans.getBean(name, type));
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
