package assent.brokers;

import java.io.OutputStream;
import java.nio.file.Path;
import org.apache.activemq.artemis.core.server.embedded.EmbeddedActiveMQ;
import org.apache.activemq.broker.BrokerFactory;

/**
 * {@code FromXml artemis|classic FILE} runs a broker from its own kind of configuration file, and prints "broker
 * ready". It dies when its input ends.
 */
public final class FromXml {
    private FromXml() {}

    public static void main(String[] arguments) {
        Path file = Path.of(arguments[1]);
        try {
            if (arguments[0].equals("artemis")) {
                new EmbeddedActiveMQ().setConfigResourcePath(file.toUri().toString()).start();
            } else {
                BrokerFactory.createBroker("xbean:" + file, true);
            }
            System.out.println("broker ready");
            System.in.transferTo(OutputStream.nullOutputStream());
        } catch (Exception | Error e) {
            e.printStackTrace();
        }
        Runtime.getRuntime().halt(0);
    }
}
