package assent.tests.jms;

import static org.assertj.core.api.Assertions.assertThat;

import assent.tests.Stage;
import jakarta.jms.Connection;
import jakarta.jms.DeliveryMode;
import jakarta.jms.Destination;
import jakarta.jms.InvalidClientIDException;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.util.ArrayList;
import java.util.List;

/** Another program that uses the broker, without transactions. It connects when it needs to. */
final class Observer implements AutoCloseable {
    private final Broker broker;
    private final String clientId;
    private Connection connection;
    private Session session;

    /** The client id may be null. */
    Observer(Broker broker, String clientId) {
        this.broker = broker;
        this.clientId = clientId;
    }

    Session session() throws JMSException {
        if (session == null) {
            Stage.eventually("the client id is free", this::tryConnect);
            connection.start();
            session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
        }
        return session;
    }

    private boolean tryConnect() throws JMSException {
        connection = broker.kind.plainFactory(broker.url).createConnection();
        try {
            if (clientId != null) {
                connection.setClientID(clientId);
            }
            return true;
        } catch (InvalidClientIDException taken) {
            connection.close();
            return false;
        }
    }

    void send(Destination destination, Message message) throws JMSException {
        try (MessageProducer producer = session().createProducer(destination)) {
            producer.send(message);
        }
    }

    /**
     * Sends marks to the destination, and returns the texts that the consumer gets before the last one. Each delivery
     * mode needs a mark, because Classic keeps the order only within a mode.
     */
    List<String> drain(Destination destination, MessageConsumer consumer) throws JMSException {
        List<String> marks = new ArrayList<>();
        try (MessageProducer producer = session().createProducer(destination)) {
            for (int mode : List.of(DeliveryMode.NON_PERSISTENT, DeliveryMode.PERSISTENT)) {
                String mark = Broker.newName("mark");
                producer.send(session().createTextMessage(mark), mode, Message.DEFAULT_PRIORITY, 0);
                marks.add(mark);
            }
        }
        List<String> texts = new ArrayList<>();
        while (!marks.isEmpty()) {
            Message message = consumer.receive(Stage.PATIENCE.toMillis());
            assertThat(message).as("a mark in %s", destination).isNotNull();
            String text = message.getBody(String.class);
            if (!marks.remove(text)) {
                texts.add(text);
            }
        }
        return texts;
    }

    /** Disconnects until the next use. */
    @Override
    public void close() {
        try {
            if (session != null) {
                connection.close();
            }
        } catch (JMSException lost) {
            // Classic's client reports here that the broker has died.
        }
        session = null;
    }
}
