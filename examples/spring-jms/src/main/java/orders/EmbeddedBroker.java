package orders;

import org.apache.activemq.artemis.core.config.Configuration;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.artemis.autoconfigure.ArtemisConfigurationCustomizer;
import org.springframework.stereotype.Component;

/** Sets up the built-in broker. A broker of its own has these settings in broker.xml. */
@Component
class EmbeddedBroker implements ArtemisConfigurationCustomizer {
    private final int deliveries;

    EmbeddedBroker(@Value("${orders.deliveries:20}") int deliveries) {
        this.deliveries = deliveries;
    }

    @Override
    public void customize(Configuration broker) {
        // Spring Boot has made this entry for all addresses, with the dead-letter address DLQ.
        broker.getAddressSettings().get("#")
                .setAutoDeleteQueues(false) // Assent refuses to send to a queue that deletes itself.
                .setRedeliveryDelay(1000)
                .setRedeliveryMultiplier(2)
                .setMaxRedeliveryDelay(60_000)
                .setMaxDeliveryAttempts(deliveries); // 20 outlast an outage of a quarter of an hour.
    }
}
