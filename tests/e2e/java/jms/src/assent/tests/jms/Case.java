package assent.tests.jms;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.Action;
import assent.tests.Stage;
import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.Destination;
import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.TemporaryQueue;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;

/** One transaction of the matrix, with a destination of its own. Its {@link Way} fills in the fields. */
final class Case {
    /** What has become of the messages. */
    enum Result {
        /** Exactly once after a committed send or a rolled back receive, and otherwise never. */
        KEPT,
        /** Assent has refused the work, and the transaction has rolled back. */
        REFUSED,
        LOST,
        /** In the dead-letter queue, instead of their destination. */
        DEAD_LETTER,
        /** Delivered too often, or in spite of the outcome. */
        SURPLUS,
        /** Delivered while the branch was prepared. */
        EARLY,
        REORDERED
    }

    enum Api { SESSION, NO_WAIT, CONTEXT }

    interface Subscriber {
        MessageConsumer open(Session session) throws JMSException;
    }

    interface Sender {
        void send(MessageProducer producer, Message message) throws JMSException;
    }

    final Way way;
    final boolean commits;
    final String name = Broker.newName("case");
    final Broker broker;
    final Observer observer;

    volatile boolean isRefused;
    Destination destination;
    List<String> texts = List.of(name + ":a");
    Api api = Api.SESSION;
    Sender sender = MessageProducer::send;
    Subscriber subscriber = session -> session.createConsumer(destination);
    String selector;
    Observer reader; // reads the result; the observer, unless a subscription needs the client id
    Action<?> beforeReceive = () -> { };
    Action<?> beforeOutcome = () -> { };
    Action<?> beforeLastRead = () -> { };

    /** Other messages, which must arrive whatever the outcome. */
    final List<String> bystanders = new ArrayList<>();

    /** Other messages, which a commit displaces. */
    final List<String> rivals = new ArrayList<>();

    private final List<String> early = new ArrayList<>();
    private final List<String> late = new ArrayList<>();
    private Session readersSession;
    private MessageConsumer readersConsumer;

    Case(Way way, boolean commits, Broker broker, Observer observer) {
        this.way = way;
        this.commits = commits;
        this.broker = broker;
        this.observer = observer;
        this.reader = observer;
    }

    // The transaction

    void work(ConnectionFactory factory) throws Exception {
        if (api == Api.CONTEXT) {
            try (JMSContext context = factory.createContext()) {
                work(context);
            }
            return;
        }
        try (Connection connection = factory.createConnection(); Session session = connection.createSession()) {
            if (way.sends()) {
                send(session);
            } else {
                connection.start();
                receive(session);
            }
        }
    }

    private void work(JMSContext context) throws JMSException {
        if (way.sends()) {
            texts.forEach(text -> context.createProducer().send(destination, text));
            return;
        }
        send(observer.session());
        try (JMSConsumer consumer = context.createConsumer(destination)) {
            for (String text : texts) {
                assertText(consumer.receive(Stage.PATIENCE.toMillis()), text);
            }
        }
    }

    private void send(Session session) throws JMSException {
        try (MessageProducer producer = session.createProducer(destination)) {
            for (String text : texts) {
                sender.send(producer, session.createTextMessage(text));
            }
        }
    }

    private void receive(Session session) throws Exception {
        boolean isQueue = destination instanceof Queue;
        if (isQueue) {
            send(observer.session());
            beforeReceive.run();
        }
        try (MessageConsumer consumer =
                selector == null ? subscriber.open(session) : session.createConsumer(destination, selector)) {
            if (!isQueue) {
                send(observer.session());
            }
            for (String text : texts) {
                assertText(api == Api.NO_WAIT ? poll(consumer) : consumer.receive(Stage.PATIENCE.toMillis()), text);
            }
        }
    }

    private static Message poll(MessageConsumer consumer) {
        Message[] message = new Message[1];
        Stage.eventually("a message is there", () -> (message[0] = consumer.receiveNoWait()) != null);
        return message[0];
    }

    private void assertText(Message message, String text) throws JMSException {
        assertThat(message).as("%s", this).isNotNull();
        assertThat(message.getBody(String.class)).as("%s", this).isEqualTo(text);
    }

    // The result

    /** Returns the reader's consumer, which stays open as long as its connection. */
    MessageConsumer listen() throws JMSException {
        if (readersSession != reader.session()) {
            readersConsumer = subscriber.open(reader.session());
            readersSession = reader.session();
        }
        return readersConsumer;
    }

    void readEarly() throws JMSException {
        early.addAll(read());
    }

    void readLast() throws Exception {
        beforeLastRead.run();
        late.addAll(read());
    }

    private List<String> read() throws JMSException {
        if (destination instanceof TemporaryQueue && readersSession != reader.session()) {
            assertThatThrownBy(this::listen).as("another connection reads %s", this).isInstanceOf(JMSException.class);
            return List.of();
        }
        return observer.drain(destination, listen());
    }

    Result judge(List<String> deadLetters) {
        if (!Collections.disjoint(early, texts)) {
            return Result.EARLY;
        }
        if (isRefused) {
            return Collections.disjoint(late, texts) ? Result.REFUSED : Result.SURPLUS;
        }
        List<String> own = way.sends() == commits ? texts : List.of();
        List<String> missing = new ArrayList<>(own);
        missing.addAll(bystanders);
        rivals.stream().filter(rival -> !commits || early.contains(rival)).forEach(missing::add);
        List<String> arrived = new ArrayList<>(early);
        arrived.addAll(late);
        List<String> dead = deadLetters.stream().filter(text -> text.startsWith(name + ":")).toList();
        if (!arrived.stream().allMatch(missing::remove) || !dead.stream().allMatch(missing::remove)) {
            return Result.SURPLUS;
        }
        if (!missing.isEmpty()) {
            return Result.LOST;
        }
        if (!dead.isEmpty()) {
            return Result.DEAD_LETTER;
        }
        return arrived.stream().filter(own::contains).toList().equals(own) ? Result.KEPT : Result.REORDERED;
    }

    @Override
    public String toString() {
        return way.name() + (commits ? ", commit" : ", rollback");
    }
}
