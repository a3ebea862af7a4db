package assent.tests.jms;

import static org.assertj.core.api.Assertions.assertThat;

import assent.Action;
import assent.tests.Stage;
import jakarta.jms.DeliveryMode;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Topic;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.activemq.ScheduledMessage;

/** A way to send or to receive. Its steps set up a {@link Case} before the transaction begins. */
record Way(String name, boolean sends, List<Step> steps) {
    private static final Duration SOON = Duration.ofSeconds(4);
    private static final Duration NEVER = Duration.ofHours(1);
    private static final int FILLERS = 24;

    interface Step {
        void apply(Case c) throws Exception;
    }

    /** The subscriber has the application's client id, so it is connected only while the application is not. */
    static List<Way> list(Kind kind, Observer subscriber) {
        Step durable = c -> subscribeDurably(c, subscriber);
        List<Way> ways = new ArrayList<>();
        // These come first, so that the other cases shorten the wait for their expiry.
        both(ways, "expires before the outcome", Way::useQueue, c -> c.beforeOutcome = expire(c, SOON));
        send(ways, "expires before it is read", Way::useQueue, c -> c.beforeLastRead = expire(c, SOON.multipliedBy(2)));
        both(ways, "expires much later", Way::useQueue, c -> expire(c, NEVER));

        both(ways, "queue", Way::useQueue);
        both(ways, "JMSContext", Way::useQueue, c -> c.api = Case.Api.CONTEXT);
        receive(ways, "receiveNoWait()", Way::useQueue, c -> c.api = Case.Api.NO_WAIT);
        receive(ways, "selector", Way::useQueue, Way::addBystander, Way::select);
        send(ways, "queue that Assent creates", Way::useNewQueue);
        send(ways, "queue that Assent creates, with a passing consumer", Way::useNewQueue, Way::passWhilePrepared);
        receive(ways, "auto-created queue", Way::useNewQueue);
        both(ways, "auto-created queue with a backlog", Way::useNewQueue, Way::addBystander, Way::select);
        send(ways, "auto-created queue with a consumer", Way::useNewQueue, Case::listen);
        send(ways, "auto-created queue whose consumer leaves", Way::useNewQueue, Way::leaveWhilePrepared);
        send(ways, "temporary queue", c -> c.destination = c.observer.session().createTemporaryQueue(), Case::listen);

        both(ways, "durable subscription", Way::useTopic, durable);
        send(ways, "non-durable subscription", Way::useTopic, Case::listen);
        receive(ways, "non-durable subscription", Way::useTopic);

        both(ways, "scheduled and due", Way::useQueue, c -> schedule(c, Duration.ofMillis(1)), Way::awaitSchedule);
        send(ways, "scheduled for later", Way::useQueue, c -> schedule(c, NEVER), Way::advanceSchedule);
        both(ways, "large", Way::useQueue, Way::enlarge);
        both(ways, "large, durable subscription", Way::useTopic, durable, Way::enlarge);
        both(ways, "paged", Way::usePagedQueue);
        both(ways, "paged and large", Way::usePagedQueue, Way::enlarge);
        both(ways, "grouped", Way::useQueue, Way::group);
        both(ways, "non-persistent", Way::useQueue, Way::skipPersistence);
        both(ways, "non-persistent, durable subscription", Way::useTopic, durable, Way::skipPersistence);

        if (kind == Kind.ARTEMIS) {
            both(ways, "shared durable subscription", Way::useTopic, c -> share(c, subscriber));
            send(ways, "last value", Way::useLastValueQueue, Way::sendRival);
            receive(ways, "last value", Way::useLastValueQueue);
            send(ways, "duplicate id", Way::useQueue, Way::retryWithDuplicateId);
        } else {
            both(ways, "virtual topic", Way::useVirtualTopic);
            send(ways, "composite destination", Way::useComposite);
        }
        return ways;
    }

    private static void send(List<Way> ways, String name, Step... steps) {
        ways.add(new Way("send " + name, true, List.of(steps)));
    }

    private static void receive(List<Way> ways, String name, Step... steps) {
        ways.add(new Way("receive " + name, false, List.of(steps)));
    }

    private static void both(List<Way> ways, String name, Step... steps) {
        send(ways, name, steps);
        receive(ways, name, steps);
    }

    // Destinations

    /** An operator has created the queue. */
    private static void useQueue(Case c) throws IOException, JMSException {
        create(c, "create", c.name);
    }

    private static void create(Case c, String command, String queue) throws IOException, JMSException {
        c.broker.jvm.ask(command + " " + queue);
        c.destination = c.observer.session().createQueue(queue);
    }

    private static void useNewQueue(Case c) throws JMSException {
        c.destination = c.observer.session().createQueue(c.name);
    }

    private static void leaveWhilePrepared(Case c) throws JMSException {
        c.beforeOutcome = c.subscriber.open(c.observer.session())::close;
    }

    private static void passWhilePrepared(Case c) {
        c.beforeOutcome = () -> c.subscriber.open(c.observer.session()).close();
    }

    private static void useLastValueQueue(Case c) throws IOException, JMSException {
        create(c, "create-last-value", c.name);
        setProperty(c, "_AMQ_LVQ_NAME", "key");
    }

    /** Fills the queue beyond its memory. A receiver's message is behind the fillers until it has been stored. */
    private static void usePagedQueue(Case c) throws IOException, JMSException {
        String queue = "paged." + c.name;
        create(c, "create", queue);
        for (int i = 0; i < FILLERS; i++) {
            Message filler = c.observer.session().createTextMessage(c.name + ":" + i + "f".repeat(4000));
            filler.setBooleanProperty("filler", true);
            c.observer.send(c.destination, filler);
            c.bystanders.add(filler.getBody(String.class));
        }
        assertPaging(c, queue);
        c.beforeReceive = () -> {
            assertPaging(c, queue);
            try (MessageConsumer consumer = c.observer.session().createConsumer(c.destination, "filler = true")) {
                while (!c.bystanders.isEmpty()) {
                    c.bystanders.remove(consumer.receive(Stage.PATIENCE.toMillis()).getBody(String.class));
                }
            }
        };
    }

    private static void assertPaging(Case c, String queue) throws IOException {
        assertThat(c.broker.jvm.ask("is-paging " + queue)).as("%s is paging", c).isEqualTo("true");
    }

    private static void useTopic(Case c) throws JMSException {
        c.destination = c.observer.session().createTopic(c.name);
    }

    private static void subscribeDurably(Case c, Observer subscriber) throws JMSException {
        subscribe(c, subscriber, session -> session.createDurableSubscriber((Topic) c.destination, c.name));
    }

    private static void share(Case c, Observer subscriber) throws JMSException {
        subscribe(c, subscriber, session -> session.createSharedDurableConsumer((Topic) c.destination, c.name));
    }

    private static void useVirtualTopic(Case c) throws JMSException {
        c.destination = c.observer.session().createTopic("VirtualTopic." + c.name);
        Queue queue = c.observer.session().createQueue("Consumer.a.VirtualTopic." + c.name);
        subscribe(c, c.observer, session -> session.createConsumer(queue));
    }

    /** Leaves the subscriber offline. */
    private static void subscribe(Case c, Observer reader, Case.Subscriber subscriber) throws JMSException {
        c.reader = reader;
        c.subscriber = subscriber;
        subscriber.open(reader.session()).close();
    }

    private static void useComposite(Case c) throws JMSException {
        c.destination = c.observer.session().createQueue(c.name + ".first," + c.name);
        c.subscriber = session -> session.createConsumer(session.createQueue(c.name));
    }

    // Messages

    private static void setProperty(Case c, String name, Object value) {
        Case.Sender sender = c.sender;
        c.sender = (producer, message) -> {
            message.setObjectProperty(name, value);
            sender.send(producer, message);
        };
    }

    private static void enlarge(Case c) {
        c.texts = List.of(c.name + ":" + "large".repeat(50_000));
    }

    private static void group(Case c) {
        c.texts = List.of(c.name + ":a", c.name + ":b", c.name + ":c");
        setProperty(c, "JMSXGroupID", c.name);
    }

    private static void skipPersistence(Case c) {
        c.sender = (producer, message) ->
                producer.send(message, DeliveryMode.NON_PERSISTENT, Message.DEFAULT_PRIORITY, 0);
    }

    /** Returns an action that waits until the message has expired. */
    private static Action<?> expire(Case c, Duration life) {
        AtomicLong expiryMs = new AtomicLong();
        c.sender = (producer, message) -> {
            producer.send(message, DeliveryMode.PERSISTENT, Message.DEFAULT_PRIORITY, life.toMillis());
            expiryMs.set(message.getJMSExpiration());
        };
        return () -> Stage.eventually("the message expires", () -> System.currentTimeMillis() > expiryMs.get());
    }

    private static void schedule(Case c, Duration delay) {
        if (c.broker.kind == Kind.CLASSIC) {
            setProperty(c, ScheduledMessage.AMQ_SCHEDULED_DELAY, delay.toMillis());
            return;
        }
        c.sender = (producer, message) -> {
            producer.setDeliveryDelay(delay.toMillis());
            producer.send(message);
        };
    }

    /** Waits until the scheduler has delivered a message that was due later than the case's own. */
    private static void awaitSchedule(Case c) {
        c.beforeLastRead = () -> {
            Queue queue = c.observer.session().createQueue(c.name + ".clock");
            try (MessageConsumer consumer = c.observer.session().createConsumer(queue);
                    MessageProducer producer = c.observer.session().createProducer(queue)) {
                c.sender.send(producer, c.observer.session().createMessage());
                assertThat(consumer.receive(Stage.PATIENCE.toMillis())).isNotNull();
            }
        };
    }

    /** Makes Artemis deliver what it holds. Assent refuses such a send to Classic. */
    private static void advanceSchedule(Case c) {
        if (c.broker.kind == Kind.ARTEMIS) {
            c.beforeLastRead = () -> c.broker.jvm.ask("deliver-scheduled " + c.name);
        }
    }

    // Other messages in the destination

    private static void addBystander(Case c) throws JMSException {
        c.bystanders.add(c.name + ":bystander");
        c.observer.send(c.destination, c.observer.session().createTextMessage(c.bystanders.get(0)));
    }

    private static void select(Case c) {
        setProperty(c, "chosen", true);
        c.selector = "chosen = true";
    }

    /** The broker must refuse the retry after a commit, and accept it after a rollback. */
    private static void retryWithDuplicateId(Case c) {
        setProperty(c, "_AMQ_DUPL_ID", c.name);
        c.beforeLastRead = () -> sendRival(c);
    }

    private static void sendRival(Case c) throws JMSException {
        c.rivals.add(c.name + ":rival");
        try (MessageProducer producer = c.observer.session().createProducer(c.destination)) {
            c.sender.send(producer, c.observer.session().createTextMessage(c.rivals.get(0)));
        }
    }
}
