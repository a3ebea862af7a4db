package assent.brokers;

import java.nio.file.Path;
import java.util.Map;
import java.util.Set;
import org.apache.activemq.broker.BrokerPlugin;
import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.security.SimpleAuthenticationPlugin;
import org.apache.activemq.store.kahadb.KahaDBPersistenceAdapter;

/** ActiveMQ Classic. Its clients decide when to give up on a message. */
final class Classic {
    private Classic() {}

    /** A backup returns only when it has taken over. */
    static void start(Path folder, int port) throws Exception {
        KahaDBPersistenceAdapter store = new KahaDBPersistenceAdapter();
        store.setDirectory(folder.resolve("store").toFile());
        store.getLocker().setLockAcquireSleepInterval(200);
        BrokerService broker = new BrokerService();
        broker.setDataDirectoryFile(folder.toFile());
        broker.setPersistenceAdapter(store);
        broker.setUseJmx(false);
        SimpleAuthenticationPlugin users = new SimpleAuthenticationPlugin();
        users.setUserPasswords(Map.of(Launcher.USER, Launcher.PASSWORD));
        users.setUserGroups(Map.of(Launcher.USER, Set.of()));
        broker.setPlugins(new BrokerPlugin[] {users});
        String scheme = Launcher.KEY_STORE == null ? "tcp" : "ssl";
        broker.setTransportConnectorURIs(new String[] {scheme + "://127.0.0.1:" + port});
        broker.start();
    }
}
