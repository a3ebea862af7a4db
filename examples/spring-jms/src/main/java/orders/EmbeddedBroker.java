package orders;

import org.apache.activemq.artemis.core.config.Configuration;
import org.springframework.boot.artemis.autoconfigure.ArtemisConfigurationCustomizer;
import org.springframework.stereotype.Component;

/** Sets up the built-in broker. A broker of its own has these settings in broker.xml. */
@Component
class EmbeddedBroker implements ArtemisConfigurationCustomizer {
    @Override
    public void customize(Configuration broker) {
        // Spring Boot has made this entry for all addresses, with the dead-letter address DLQ.
        broker.getAddressSettings().get("#")
                .setAutoDeleteQueues(false) // Otherwise a restart could delete the queue of a prepared message.
                .setRedeliveryDelay(1000)
                .setRedeliveryMultiplier(2)
                .setMaxRedeliveryDelay(60_000)
                .setMaxDeliveryAttempts(3); // This shows a dead letter soon. To outlast an outage, allow 20.
    }
}
