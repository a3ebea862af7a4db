import assent.Assent;
import assent.jms.AssentConnectionFactory;
import assent.spring.AssentTransactionManager;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.QueueBrowser;
import jakarta.jms.Session;
import jakarta.jms.XAConnection;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Enumeration;
import java.util.List;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import org.apache.activemq.artemis.jms.client.ActiveMQXAConnectionFactory;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.jms.listener.SessionAwareMessageListener;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/**
 * {@code Shop serve} places orders until the file "stop" exists, and its listener accepts them. Each of these
 * transactions writes a row and sends a message, and appends its outcome to the file "outcomes". A message contains
 * the row's number, and the ids of the transactions that have handled the row.
 *
 * <p>{@code Shop browse} copies the queues into the folder "books", without Assent, and prints the number of the
 * broker's prepared branches.
 */
final class Shop {
    private static final List<String> OUTCOMES = List.of("committed", "rolled_back", "unknown"); // by Spring's status
    // Limit Artemis's network threads. Otherwise each reconnect adds one, and the audit reports that as a leak.
    private static final ActiveMQXAConnectionFactory ARTEMIS =
            new ActiveMQXAConnectionFactory("tcp://127.0.0.1:61616?remotingThreads=2", "app", "secret");

    private final Assent assent;
    private final JdbcTemplate jdbc;
    private final JmsTemplate jms;
    private final PrintStream outcomes;

    private Shop(Assent assent, JdbcTemplate jdbc, JmsTemplate jms) throws IOException {
        this.assent = assent;
        this.jdbc = jdbc;
        this.jms = jms;
        outcomes = new PrintStream(new FileOutputStream("outcomes", true));
    }

    public static void main(String[] arguments) throws Exception {
        if (arguments[0].equals("serve")) {
            serve();
        } else {
            browse();
        }
        System.out.println("stopped");
    }

    private static void serve() throws IOException, InterruptedException {
        try (HikariDataSource pool = new HikariDataSource();
                Assent assent = Assent.open();
                AssentConnectionFactory broker = new AssentConnectionFactory(assent, "broker", ARTEMIS)) {
            pool.setJdbcUrl("jdbc:postgresql://db1/bank?user=app&password=secret");
            AssentTransactionManager manager = new AssentTransactionManager(assent);
            manager.afterPropertiesSet();
            Shop shop = new Shop(assent, new JdbcTemplate(assent.dataSource("bank_a", pool)), new JmsTemplate(broker));

            DefaultMessageListenerContainer listener = new DefaultMessageListenerContainer();
            listener.setConnectionFactory(broker);
            listener.setTransactionManager(manager);
            listener.setSessionTransacted(true);
            listener.setDestinationName("orders");
            listener.setMessageListener((SessionAwareMessageListener<Message>) (message, session) ->
                    shop.write("accept", message.getBody(String.class), "accepted", "shipping"));
            listener.afterPropertiesSet();
            listener.start();
            shop.placeOrders(new TransactionTemplate(manager));
            listener.shutdown();
        }
    }

    private void placeOrders(TransactionTemplate transactions) throws InterruptedException {
        // A later run begins above this run's last row.
        for (long next = System.currentTimeMillis(), done = 0; !Files.exists(Path.of("stop")); next++, done++) {
            String row = Long.toString(next);
            try {
                transactions.executeWithoutResult(status -> write("place", row, "placed", "orders"));
            } catch (RuntimeException e) {
                System.out.println(row + " " + e);
            }
            if (done % 40 == 0) {
                System.gc();
                Runtime runtime = Runtime.getRuntime();
                System.out.println("heap " + (runtime.totalMemory() - runtime.freeMemory()) / 1024);
            }
            Thread.sleep(100);
        }
    }

    private void write(String kind, String order, String table, String queue) {
        long row = Long.parseLong(order.split(" ")[0]);
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCompletion(int status) {
                outcomes.print(kind + " " + row + " " + OUTCOMES.get(status) + "\n");
            }
        });
        String id = assent.transaction().id();
        jms.convertAndSend(queue, order + " " + id);
        jdbc.update("INSERT INTO " + table + " VALUES (?, ?)", row, id);
    }

    private static void browse() throws IOException, JMSException, XAException {
        try (XAConnection connection = ARTEMIS.createXAConnection()) {
            XAResource resource = connection.createXASession().getXAResource();
            System.out.println("prepared " + resource.recover(XAResource.TMSTARTRSCAN).length);
            connection.start();
            Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
            for (String queue : List.of("orders", "shipping")) {
                try (QueueBrowser browser = session.createBrowser(session.createQueue(queue));
                        PrintStream book = new PrintStream("books/" + queue)) {
                    for (Enumeration<?> messages = browser.getEnumeration(); messages.hasMoreElements();) {
                        book.println(((Message) messages.nextElement()).getBody(String.class));
                    }
                }
            }
        }
    }
}
