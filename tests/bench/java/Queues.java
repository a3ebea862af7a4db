import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.activemq.artemis.jms.client.ActiveMQXAConnectionFactory;
import org.springframework.jms.core.JmsTemplate;

/**
 * A queue for each account, with one persistent message. Each transaction receives it and sends the next number, so a
 * lost or duplicate message fails the run.
 */
final class Queues {
    private static final long RECEIVE_MS = 10_000;

    private final Map<Integer, Integer> numbers = new ConcurrentHashMap<>();
    private final JmsTemplate jms;

    Queues(Setup setup) {
        String url = "tcp://127.0.0.1:" + System.getenv("BENCH_PORT_broker");
        jms = new JmsTemplate(setup.openBroker(new ActiveMQXAConnectionFactory(url)));
        jms.setReceiveTimeout(RECEIVE_MS);
    }

    private static String nameOf(int account) {
        return "account-" + account + "-" + ProcessHandle.current().pid();
    }

    /** An account's first transaction, in the warm-up, has nothing to receive. */
    void receive(int account) {
        Integer expected = numbers.get(account);
        if (expected != null && !expected.toString().equals(jms.receiveAndConvert(nameOf(account)))) {
            throw new IllegalStateException("a message of account " + account + " is lost or doubled");
        }
    }

    void send(int account) {
        jms.convertAndSend(nameOf(account), numbers.merge(account, 1, Integer::sum).toString());
    }
}
