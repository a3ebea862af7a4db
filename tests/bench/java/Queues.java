import assent.jms.AssentConnectionFactory;
import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.activemq.artemis.jms.client.ActiveMQXAConnectionFactory;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.support.JmsUtils;

/**
 * A queue for each account, with one persistent message. Each transaction receives it and sends the next number, so a
 * lost or duplicate message fails the run.
 */
final class Queues {
    private static final long RECEIVE_MS = 10_000;

    private final Map<Integer, Integer> numbers = new ConcurrentHashMap<>();
    private final Map<Integer, MessageConsumer> consumers = new ConcurrentHashMap<>();
    private final JmsTemplate jms;
    private final Connection kept; // null if the manager's listeners open a consumer in each transaction

    Queues(Setup setup) throws JMSException {
        String url = "tcp://127.0.0.1:" + System.getenv("BENCH_PORT_broker");
        ConnectionFactory factory = setup.openBroker(new ActiveMQXAConnectionFactory(url));
        jms = new JmsTemplate(factory);
        jms.setReceiveTimeout(RECEIVE_MS);
        kept = factory instanceof AssentConnectionFactory own ? own.forListeners().createConnection() : null;
        if (kept != null) {
            kept.start();
        }
    }

    private static String nameOf(int account) {
        return "account-" + account + "-" + ProcessHandle.current().pid();
    }

    /** An account's first transaction, in the warm-up, has nothing to receive. */
    void receive(int account) {
        Integer expected = numbers.get(account);
        if (expected != null && !expected.toString().equals(receiveText(account))) {
            throw new IllegalStateException("a message of account " + account + " is lost or doubled");
        }
    }

    /** Receives as the listener container of a Spring Boot application does with this manager. */
    private Object receiveText(int account) {
        if (kept == null) {
            return jms.receiveAndConvert(nameOf(account));
        }
        try {
            if (!consumers.containsKey(account)) {
                Session session = kept.createSession();
                consumers.put(account, session.createConsumer(session.createQueue(nameOf(account))));
            }
            return consumers.get(account).receive(RECEIVE_MS) instanceof TextMessage message ? message.getText() : null;
        } catch (JMSException e) {
            throw JmsUtils.convertJmsAccessException(e);
        }
    }

    void send(int account) {
        jms.convertAndSend(nameOf(account), numbers.merge(account, 1, Integer::sum).toString());
    }
}
