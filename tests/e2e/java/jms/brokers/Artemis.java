package assent.brokers;

import java.nio.file.Path;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Callable;
import org.apache.activemq.artemis.api.core.QueueConfiguration;
import org.apache.activemq.artemis.api.core.RoutingType;
import org.apache.activemq.artemis.api.core.SimpleString;
import org.apache.activemq.artemis.core.config.ClusterConnectionConfiguration;
import org.apache.activemq.artemis.core.config.Configuration;
import org.apache.activemq.artemis.core.config.ha.SharedStoreBackupPolicyConfiguration;
import org.apache.activemq.artemis.core.config.ha.SharedStorePrimaryPolicyConfiguration;
import org.apache.activemq.artemis.core.config.impl.ConfigurationImpl;
import org.apache.activemq.artemis.core.config.impl.SecurityConfiguration;
import org.apache.activemq.artemis.core.security.Role;
import org.apache.activemq.artemis.core.server.ActiveMQServers;
import org.apache.activemq.artemis.core.server.JournalType;
import org.apache.activemq.artemis.core.server.impl.ActiveMQServerImpl;
import org.apache.activemq.artemis.core.settings.impl.AddressSettings;
import org.apache.activemq.artemis.spi.core.security.ActiveMQJAASSecurityManager;
import org.apache.activemq.artemis.spi.core.security.jaas.InVMLoginModule;

/** ActiveMQ Artemis. Only the queues "poison.*" give up on a message. */
final class Artemis {
    private Artemis() {}

    /** Returns the operator's action that rolls back all prepared branches. */
    static Callable<?> start(Path folder, int port) throws Exception {
        String tls = Launcher.KEY_STORE == null
                ? ""
                : "?sslEnabled=true;keyStorePath=" + Launcher.KEY_STORE + ";keyStorePassword=" + Launcher.PASSWORD;
        Configuration settings = new ConfigurationImpl()
                .addAcceptorConfiguration("clients", "tcp://127.0.0.1:" + port + tls)
                .setJournalType(JournalType.NIO)
                .setJournalFileSize(1 << 20)
                .setMaxDiskUsage(-1)
                .setJMXManagementEnabled(false)
                .addQueueConfiguration(QueueConfiguration.of("ActiveMQ.DLQ").setRoutingType(RoutingType.ANYCAST))
                .addAddressSetting("#", new AddressSettings().setMaxDeliveryAttempts(-1))
                .addAddressSetting("poison.#", new AddressSettings()
                        .setMaxDeliveryAttempts(3).setDeadLetterAddress(SimpleString.of("ActiveMQ.DLQ")))
                .putSecurityRoles("#", Set.of(
                        new Role("all", true, true, true, true, true, true, true, true, true, true, true, true)));
        settings.setBrokerInstance(folder.toFile());
        if (Launcher.PARTNER != null) {
            pair(settings, port);
        }
        SecurityConfiguration users = new SecurityConfiguration();
        users.addUser(Launcher.USER, Launcher.PASSWORD);
        users.addRole(Launcher.USER, "all");
        ActiveMQServerImpl server = (ActiveMQServerImpl) ActiveMQServers.newActiveMQServer(
                settings, null, new ActiveMQJAASSecurityManager(InVMLoginModule.class.getName(), users), true);
        server.start();
        while (Launcher.IS_BACKUP
                && (server.getBackupManager() == null || !server.getBackupManager().isBackupAnnounced())) {
            Thread.sleep(50);
        }
        return () -> {
            for (String line : server.getActiveMQServerControl().listPreparedTransactions()) {
                server.getActiveMQServerControl().rollbackPreparedTransaction(line.split("base64: ")[1].split(" ")[0]);
            }
            return null;
        };
    }

    private static void pair(Configuration settings, int port) throws Exception {
        settings.addConnectorConfiguration("self", "tcp://127.0.0.1:" + port)
                .addConnectorConfiguration("partner", "tcp://127.0.0.1:" + Launcher.PARTNER)
                .setClusterPassword(Launcher.PASSWORD)
                .addClusterConfiguration(new ClusterConnectionConfiguration()
                        .setName("pair").setConnectorName("self").setStaticConnectors(List.of("partner")))
                .setHAPolicyConfiguration(Launcher.IS_BACKUP
                        ? new SharedStoreBackupPolicyConfiguration()
                        : new SharedStorePrimaryPolicyConfiguration());
    }
}
