package assent.brokers;

import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.activemq.broker.BrokerPlugin;
import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.broker.region.Queue;
import org.apache.activemq.broker.region.policy.PolicyEntry;
import org.apache.activemq.broker.region.policy.PolicyMap;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.security.SimpleAuthenticationPlugin;
import org.apache.activemq.store.kahadb.KahaDBPersistenceAdapter;

/** ActiveMQ Classic. Its clients decide when to give up on a message. */
final class Classic {
    private Classic() {}

    /** A backup returns only when it has taken over. */
    static Launcher.Operator start(Path folder, int port) throws Exception {
        KahaDBPersistenceAdapter store = new KahaDBPersistenceAdapter();
        store.setDirectory(folder.resolve("store").toFile());
        store.getLocker().setLockAcquireSleepInterval(200);
        BrokerService broker = new BrokerService();
        broker.setDataDirectoryFile(folder.toFile());
        broker.setPersistenceAdapter(store);
        broker.setUseJmx(false);
        broker.setSchedulerSupport(Launcher.SETTINGS.equals("CAREFUL"));
        broker.setDestinationPolicy(limitPagedQueues());
        SimpleAuthenticationPlugin users = new SimpleAuthenticationPlugin();
        users.setUserPasswords(Map.of(Launcher.USER, Launcher.PASSWORD));
        users.setUserGroups(Map.of(Launcher.USER, Set.of()));
        broker.setPlugins(new BrokerPlugin[] {users});
        String scheme = Launcher.KEY_STORE == null ? "tcp" : "ssl";
        broker.setTransportConnectorURIs(new String[] {scheme + "://127.0.0.1:" + port});
        broker.start();
        return (verb, name) -> run(broker, verb, name);
    }

    private static PolicyMap limitPagedQueues() {
        PolicyEntry paged = new PolicyEntry();
        paged.setQueue("paged.>");
        paged.setMemoryLimit(64 << 10);
        paged.setProducerFlowControl(false);
        PolicyMap policies = new PolicyMap();
        policies.setPolicyEntries(List.of(paged));
        return policies;
    }

    private static Object run(BrokerService broker, String verb, String name) throws Exception {
        switch (verb) {
            case "create" -> broker.getDestination(new ActiveMQQueue(name));
            case "is-paging" -> {
                return !((Queue) broker.getDestination(new ActiveMQQueue(name))).getMessages().isCacheEnabled();
            }
            case "stop" -> broker.stop();
            default -> throw new IllegalArgumentException("Classic has no command " + verb);
        }
        return "done";
    }
}
