import jakarta.jms.BytesMessage;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Session;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadLocalRandom;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.jms.listener.SessionAwareMessageListener;
import org.springframework.jms.support.JmsUtils;

/**
 * One client's listener container, on a queue with one persistent message. Each transaction receives that message,
 * updates a row, and sends a message with the next number. A lost or duplicate message therefore fails the run.
 *
 * <p>Its thread works only on {@link #execute}, because an idle container's polls would disturb the other variants.
 */
final class Listener extends DefaultMessageListenerContainer implements Executor {
    private static final long RECEIVE_MS = 30_000;

    private final BlockingQueue<Runnable> runs = new LinkedBlockingQueue<>();
    private final JmsTemplate jms;
    private final Runnable write;
    private Runnable step; // one pass of the container's loop
    private int number;

    Listener(ConnectionFactory broker, String queue, Runnable write) {
        this.write = write;
        jms = new JmsTemplate(broker);
        setConnectionFactory(broker);
        setDestinationName(queue + "-" + ProcessHandle.current().pid());
        setReceiveTimeout(RECEIVE_MS);
        setMessageListener((SessionAwareMessageListener<BytesMessage>) (message, _) -> handle(message));
    }

    void sendFirst(int sizeBytes) {
        byte[] body = new byte[sizeBytes];
        ThreadLocalRandom.current().nextBytes(body);
        send(body);
    }

    private void send(byte[] body) {
        jms.send(getDestinationName(), session -> {
            BytesMessage message = session.createBytesMessage();
            message.setIntProperty("number", ++number);
            message.writeBytes(body);
            return message;
        });
    }

    private void handle(Message message) throws JMSException {
        if (message.getIntProperty("number") != number) {
            throw new IllegalStateException(getDestinationName() + " has a duplicate message");
        }
        byte[] body = message.getBody(byte[].class);
        write.run();
        send(body);
    }

    @Override
    protected void handleListenerException(Throwable error) {
        throw new IllegalStateException("the listener has failed", error);
    }

    @Override
    public void execute(Runnable run) {
        runs.add(run);
    }

    /** Handles the next message in one transaction. Call it only from a task that {@link #execute} runs. */
    void handleNext() {
        step.run();
    }

    @Override
    protected boolean receiveAndExecute(Object invoker, Session session, MessageConsumer consumer) {
        step = () -> {
            try {
                if (!super.receiveAndExecute(invoker, session, consumer)) {
                    throw new IllegalStateException(getDestinationName() + " has lost its message");
                }
            } catch (JMSException e) {
                throw JmsUtils.convertJmsAccessException(e);
            }
        };
        try {
            runs.take().run();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
        return true;
    }
}
