import java.io.File;
import java.util.logging.Level;
import java.util.logging.Logger;
import org.apache.activemq.artemis.core.config.Configuration;
import org.apache.activemq.artemis.core.config.impl.ConfigurationImpl;
import org.apache.activemq.artemis.core.server.ActiveMQServers;

/** Broker PORT FOLDER: ActiveMQ Artemis on loopback, with a forced journal. servers.c starts it. */
final class Broker {
    private static final int FLUSH_NANOS = 500_000;

    private Broker() {}

    public static void main(String[] args) throws Exception {
        Logger.getLogger("").setLevel(Level.WARNING);
        Configuration settings = new ConfigurationImpl()
                .setSecurityEnabled(false)
                .setJournalBufferTimeout_NIO(FLUSH_NANOS) // as with libaio; the default of 3 ms would hide the managers
                .addAcceptorConfiguration("tcp", "tcp://127.0.0.1:" + args[0]);
        settings.setBrokerInstance(new File(args[1]));
        ActiveMQServers.newActiveMQServer(settings).start();
        System.out.println("broker is ready");
        Thread.currentThread().join();
    }
}
