package assent.tests.jms;

import assent.Assent;
import assent.Options;
import assent.Stats;
import assent.jms.AssentConnectionFactory;
import assent.spring.AssentTransactionManager;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.jms.TextMessage;
import java.io.IOException;
import java.time.Duration;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.jms.listener.SessionAwareMessageListener;

/** One instance of an application that receives a message, writes a row and sends the message on. */
final class Instance implements AutoCloseable {
    private final Assent assent = Assent.open(Options.builder().transactionTimeout(Duration.ofSeconds(20)).build());
    private final HikariDataSource pool = new HikariDataSource();
    private final AssentConnectionFactory factory;
    private final DefaultMessageListenerContainer container = new DefaultMessageListenerContainer();

    /** It recovers from now on, but does not listen yet. */
    Instance(Kind kind, String broker, String brokerUrl, String database, String databaseUrl, String queue) {
        pool.setJdbcUrl(databaseUrl);
        pool.setMinimumIdle(0);
        factory = new AssentConnectionFactory(assent, broker, kind.xaFactory(brokerUrl));
        JdbcTemplate jdbc = new JdbcTemplate(assent.dataSource(database, pool));
        JmsTemplate jms = new JmsTemplate(factory);
        container.setConnectionFactory(factory.forListeners());
        container.setCacheLevel(DefaultMessageListenerContainer.CACHE_CONSUMER);
        container.setTransactionManager(new AssentTransactionManager(assent));
        container.setDestinationName(queue);
        container.setReceiveTimeout(200);
        container.setRecoveryInterval(500);
        container.setMessageListener((SessionAwareMessageListener<TextMessage>) (message, session) -> {
            jdbc.update("INSERT INTO " + queue + " VALUES (?)", message.getText());
            jms.convertAndSend(queue + ".out", message.getText());
        });
    }

    /** Takes the constructor's arguments, and listens until its input ends. */
    public static void main(String[] words) throws IOException {
        new Instance(Kind.valueOf(words[0]), words[1], words[2], words[3], words[4], words[5]).listen(1);
        System.in.readAllBytes();
        Runtime.getRuntime().halt(0);
    }

    void listen(int consumers) {
        container.setConcurrentConsumers(consumers);
        container.afterPropertiesSet();
        container.start();
    }

    Stats stats() {
        return assent.stats();
    }

    @Override
    public void close() {
        container.shutdown();
        factory.close();
        assent.close();
        pool.close();
    }
}
