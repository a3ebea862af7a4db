package assent.tests.jms;

import static org.assertj.core.api.Assertions.assertThat;

import assent.spring.AssentTransactionManager;
import jakarta.jms.ConnectionFactory;
import java.io.IOException;
import java.util.List;
import java.util.function.Consumer;
import org.apache.activemq.artemis.jms.client.ActiveMQQueue;
import org.apache.activemq.artemis.jms.client.ActiveMQTopic;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.springframework.boot.test.context.FilteredClassLoader;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.connection.CachingConnectionFactory;
import org.springframework.jms.listener.DefaultMessageListenerContainer;

/** The starter's warning of a listener that misses a topic's messages. */
@ExtendWith(OutputCaptureExtension.class)
class TopicWarningTest {
    static final String WARNING = "will miss messages";

    private final String topic = Broker.newName("news");

    static class Listener {
        @JmsListener(destination = "${topic}")
        void handle(String text) {}
    }

    private static List<String> listWarnings(CapturedOutput log) {
        return log.getAll().lines().filter(line -> line.contains(WARNING)).toList();
    }

    private void assertWarns(ApplicationContextRunner application, CapturedOutput log) {
        application.withBean(Listener.class).withPropertyValues("topic=" + topic, "spring.jms.pub-sub-domain=true")
                .run(beans -> assertThat(beans).hasNotFailed());
        assertThat(listWarnings(log)).singleElement().asString().startsWith("WARN").contains(topic, "durable");
    }

    private static ApplicationContextRunner outside() throws IOException {
        return Applications.withoutAssentJms(Kind.ARTEMIS, Kind.ARTEMIS.broker().url)
                .withPropertyValues("assent.outside=jmsConnectionFactory");
    }

    @ParameterizedTest
    @EnumSource
    void warnsIfTheBrokerTakesPart(Kind kind, CapturedOutput log) throws IOException {
        assertWarns(Applications.of(kind.broker(), kind.broker().url), log);
    }

    @Test
    void warnsWithoutAssentJmsAndItsPool(CapturedOutput log) throws IOException {
        assertWarns(outside().withClassLoader(new FilteredClassLoader("org.messaginghub")), log);
    }

    @Test
    void judgesEachContainerByItsSubscription(CapturedOutput log) throws IOException {
        outside().withInitializer(context -> {
            GenericApplicationContext beans = (GenericApplicationContext) context;
            add(beans, "shared", container -> container.setSubscriptionShared(true));
            add(beans, "connected", container -> container.setCacheLevelName("CACHE_CONNECTION"));
            add(beans, "object", container -> container.setDestination(new ActiveMQTopic("object")));

            add(beans, "queue", container -> container.setPubSubDomain(false));
            add(beans, "queueObject", container -> container.setDestination(new ActiveMQQueue("orders")));
            add(beans, "durable", container -> container.setSubscriptionDurable(true));
            add(beans, "address::queue", container -> { });
            add(beans, "cached", container -> container.setCacheLevelName("CACHE_CONSUMER"));
            add(beans, "noManager", container -> container.setTransactionManager(null));
            add(beans, "cachingFactory", container -> container.setConnectionFactory(
                    new CachingConnectionFactory(container.getConnectionFactory())));
        }).run(beans -> assertThat(beans).hasNotFailed());
        assertThat(listWarnings(log)).satisfiesExactly(
                line -> assertThat(line).contains("of shared "),
                line -> assertThat(line).contains("of connected "),
                line -> assertThat(line).contains("object"));
    }

    /** Adds a container on a topic, with the transaction manager, and then changes it. */
    private static void add(
            GenericApplicationContext beans, String name, Consumer<DefaultMessageListenerContainer> change) {
        beans.registerBean(name, DefaultMessageListenerContainer.class, () -> {
            DefaultMessageListenerContainer container = new DefaultMessageListenerContainer();
            container.setConnectionFactory(beans.getBean(ConnectionFactory.class));
            container.setTransactionManager(beans.getBean(AssentTransactionManager.class));
            container.setDestinationName(name);
            container.setPubSubDomain(true);
            container.setAutoStartup(false);
            change.accept(container);
            return container;
        });
    }
}
