package assent.tests.jms;

import static org.assertj.core.api.Assertions.assertThat;

import assent.Assent;
import assent.jms.AssentConnectionFactory;
import assent.tests.Stage;
import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import jakarta.jms.XAConnection;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicInteger;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;

/** A broker in a process of its own. Its methods reach it without Assent. */
final class Broker implements AutoCloseable {
    /** Makes Classic's client deliver a message again at once, and never give up. */
    static final String REDELIVERY = "jms.redeliveryPolicy.maximumRedeliveries=-1"
            + "&jms.redeliveryPolicy.initialRedeliveryDelay=0&jms.redeliveryPolicy.redeliveryDelay=0";

    private static final Set<Integer> PORTS = new HashSet<>();
    private static final AtomicInteger NAMES = new AtomicInteger();
    private static final String END = "the end";

    final Kind kind;
    final Path folder;
    final int port = findPort();
    final String resource = newName("broker");
    String url;
    Jvm jvm;

    Broker(Kind kind) throws IOException {
        this(kind, Files.createTempDirectory(Jvm.TEMPORARY, "broker"));
    }

    Broker(Kind kind, Path folder) {
        this.kind = kind;
        this.folder = folder;
        this.url = address() + kind.choose("", "?" + REDELIVERY);
    }

    static String newName(String prefix) {
        return prefix + NAMES.incrementAndGet();
    }

    /** Stays below the ports of outgoing connections, one of which could take the port during a restart. */
    private static int findPort() {
        while (true) {
            int port = ThreadLocalRandom.current().nextInt(8192, 10000);
            try (ServerSocket socket = new ServerSocket(port, 1, InetAddress.getLoopbackAddress())) {
                if (PORTS.add(port)) {
                    return socket.getLocalPort();
                }
            } catch (IOException taken) {
                // Try another one.
            }
        }
    }

    String address() {
        return "tcp://127.0.0.1:" + port;
    }

    /** The options are the launcher's system properties. */
    Broker start(String... options) throws IOException {
        launch(options);
        jvm.await("broker ready");
        return this;
    }

    void launch(String... options) throws IOException {
        List<String> arguments = new ArrayList<>(List.of(options));
        arguments.addAll(List.of("assent.brokers.Launcher", kind.choose("artemis", "classic"), "" + folder, "" + port));
        jvm = new Jvm(System.getenv("BROKERS_CLASS_PATH"), Map.of(), arguments);
    }

    AssentConnectionFactory register(Assent assent) {
        return new AssentConnectionFactory(assent, resource, kind.xaFactory(url));
    }

    void send(String queue, String... texts) throws JMSException {
        try (Connection connection = kind.plainFactory(url).createConnection()) {
            Session session = connection.createSession(true, Session.SESSION_TRANSACTED);
            MessageProducer producer = session.createProducer(session.createQueue(queue));
            for (String text : texts) {
                producer.send(session.createTextMessage(text));
            }
            session.commit();
        }
    }

    /** Waits for that many messages, and also takes all that come before a mark which it sends afterwards. */
    List<String> drain(String queue, int expected) throws JMSException {
        try (Connection connection = kind.plainFactory(url).createConnection()) {
            connection.start();
            Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
            MessageConsumer consumer = session.createConsumer(session.createQueue(queue));
            List<String> texts = new ArrayList<>();
            while (true) {
                if (texts.size() == expected) {
                    session.createProducer(session.createQueue(queue)).send(session.createTextMessage(END));
                }
                TextMessage message = (TextMessage) consumer.receive(Stage.PATIENCE.toMillis());
                if (message == null || message.getText().equals(END)) {
                    return texts;
                }
                texts.add(message.getText());
            }
        }
    }

    void assertHolds(String queue, String... texts) throws JMSException {
        assertThat(drain(queue, texts.length)).as(queue).containsExactlyInAnyOrder(texts);
    }

    int countPrepared() throws JMSException, XAException {
        try (XAConnection connection = kind.xaFactory(url).createXAConnection()) {
            return connection.createXASession().getXAResource().recover(XAResource.TMSTARTRSCAN).length;
        }
    }

    @Override
    public void close() {
        if (jvm != null) {
            jvm.kill();
        }
    }
}
