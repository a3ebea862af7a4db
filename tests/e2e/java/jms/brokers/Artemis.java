package assent.brokers;

import java.nio.file.Path;
import java.util.List;
import java.util.Set;
import org.apache.activemq.artemis.api.core.QueueConfiguration;
import org.apache.activemq.artemis.api.core.RoutingType;
import org.apache.activemq.artemis.api.core.SimpleString;
import org.apache.activemq.artemis.api.core.management.ActiveMQServerControl;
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
import org.apache.activemq.artemis.core.settings.impl.ResourceLimitSettings;
import org.apache.activemq.artemis.spi.core.security.ActiveMQJAASSecurityManager;
import org.apache.activemq.artemis.spi.core.security.jaas.InVMLoginModule;

/** ActiveMQ Artemis. With the tests' settings, only the queues "poison.*" give up on a message. */
final class Artemis {
    private Artemis() {}

    static Launcher.Operator start(Path folder, int port) throws Exception {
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
                .addAddressSetting("#", chooseAddressSettings())
                .addAddressSetting("paged.#", new AddressSettings().setMaxSizeBytes(64 << 10).setPageSizeBytes(32 << 10)
                        .setMaxReadPageBytes(1 << 20))
                .addAddressSetting("poison.#", new AddressSettings()
                        .setMaxDeliveryAttempts(3).setDeadLetterAddress(SimpleString.of("ActiveMQ.DLQ")))
                .putSecurityRoles("#", Set.of(
                        new Role("all", true, true, true, true, true, true, true, true, true, true, true, true)));
        settings.setBrokerInstance(folder.toFile());
        if (Boolean.getBoolean("sweepsOften")) {
            settings.setAddressQueueScanPeriod(200);
        }
        if (Integer.getInteger("maxSessions") != null) {
            ResourceLimitSettings limit = new ResourceLimitSettings();
            limit.setName(Launcher.USER);
            limit.setMaxSessions(Integer.getInteger("maxSessions"));
            settings.addResourceLimitSettings(limit);
        }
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
        return (verb, name) -> run(server, verb, name);
    }

    private static AddressSettings chooseAddressSettings() {
        return switch (Launcher.SETTINGS) {
            case "DEFAULTS" -> new AddressSettings();
            case "CAREFUL" -> new AddressSettings().setAutoDeleteQueues(false)
                    .setDeadLetterAddress(SimpleString.of("ActiveMQ.DLQ"))
                    .setExpiryAddress(SimpleString.of("ActiveMQ.DLQ"));
            default -> new AddressSettings().setAutoDeleteQueues(false).setMaxDeliveryAttempts(-1);
        };
    }

    private static Object run(ActiveMQServerImpl server, String verb, String name) throws Exception {
        QueueConfiguration queue = QueueConfiguration.of(name).setRoutingType(RoutingType.ANYCAST);
        switch (verb) {
            case "create" -> server.createQueue(queue);
            case "create-auto-delete" -> server.createQueue(queue.setAutoDelete(true));
            case "create-last-value" -> server.createQueue(queue.setLastValue(true));
            case "delete" -> server.destroyQueue(SimpleString.of(name));
            case "deliver-scheduled" -> server.locateQueue(name).deliverScheduledMessages();
            case "exists" -> {
                return server.locateQueue(name) != null;
            }
            case "is-auto-delete" -> {
                return server.locateQueue(name).isAutoDelete();
            }
            case "is-exclusive" -> {
                return server.locateQueue(name).isExclusive();
            }
            case "is-paging" -> {
                return server.getPagingManager().getPageStore(SimpleString.of(name)).isPaging();
            }
            case "roll-back" -> {
                ActiveMQServerControl control = server.getActiveMQServerControl();
                for (String line : control.listPreparedTransactions()) {
                    control.rollbackPreparedTransaction(line.split("base64: ")[1].split(" ")[0]);
                }
            }
            case "stop" -> server.stop();
            default -> throw new IllegalArgumentException("Artemis has no command " + verb);
        }
        return "done";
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
