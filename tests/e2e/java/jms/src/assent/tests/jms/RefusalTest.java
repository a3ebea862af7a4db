package assent.tests.jms;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.Assent;
import assent.jms.AssentConnectionFactory;
import assent.testing.TestingAssent;
import jakarta.jms.Connection;
import jakarta.jms.JMSContext;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.transaction.RollbackException;
import java.io.IOException;
import java.util.function.Consumer;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;
import org.springframework.jms.core.JmsTemplate;

/** A transaction refuses the sends and subscriptions whose messages could get lost. */
class RefusalTest {
    private static Broker artemis; // with its built-in settings

    private final String queue = Broker.newName("fleeting");
    private Assent assent;
    private AssentConnectionFactory factory;

    private static Broker artemis() throws IOException {
        if (artemis == null) {
            artemis = new Broker(Kind.ARTEMIS).start("-Dsettings=DEFAULTS");
        }
        return artemis;
    }

    @AfterAll
    static void stopBroker() {
        if (artemis != null) {
            artemis.close();
        }
    }

    @AfterEach
    void close() {
        factory.close();
        assent.close();
    }

    private void open(boolean isTesting, Broker broker) {
        assent = isTesting ? new TestingAssent() : Assent.open();
        factory = broker.register(assent);
    }

    private void commit(Consumer<JMSContext> work) throws Exception {
        assent.userTransaction().begin();
        try (JMSContext jms = factory.createContext()) {
            work.accept(jms);
        } catch (RuntimeException | Error e) {
            assent.userTransaction().rollback();
            throw e;
        }
        assent.userTransaction().commit();
    }

    /** The transaction must not commit even if the program ignores the refusal. */
    private void assertRefuses(Consumer<JMSContext> work, String... words) {
        assertThatThrownBy(() -> commit(
                jms -> assertThatThrownBy(() -> work.accept(jms)).hasMessageContainingAll(words)))
                .isInstanceOf(RollbackException.class).hasMessageContainingAll(words);
    }

    private static Consumer<JMSContext> sendTo(String name) {
        return jms -> jms.createProducer().send(jms.createQueue(name), "order");
    }

    @ParameterizedTest
    @CsvSource({"AMQ_SCHEDULED_DELAY, 1, false", "AMQ_SCHEDULED_PERIOD, 1, false",
        "AMQ_SCHEDULED_CRON, 0 0 1 1 *, true"})
    void refusesClassicsScheduledMessages(String property, String value, boolean isTesting) throws Exception {
        open(isTesting, Kind.CLASSIC.broker());
        Consumer<JMSContext> schedule =
                jms -> jms.createProducer().setProperty(property, value).send(jms.createQueue(queue), "later");
        try (JMSContext outside = factory.createContext()) {
            schedule.accept(outside);
        }
        assertRefuses(schedule, property, "outside of a transaction");
    }

    /** If a later version accepts the delay, the refusal must cover it. */
    @Test
    void classicHasNoOtherWayToSchedule() throws Exception {
        open(false, Kind.CLASSIC.broker());
        commit(jms -> assertThatThrownBy(
                () -> jms.createProducer().setDeliveryDelay(1).send(jms.createQueue(queue), "later"))
                .hasMessageContaining("delivery delay"));
    }

    @ParameterizedTest
    @CsvSource({"true, true", "true, false", "false, true", "false, false"})
    void createsQueuesThatLast(boolean isInTransaction, boolean sends) throws Exception {
        open(false, artemis());
        Consumer<JMSContext> use = sends ? sendTo(queue) : jms -> jms.createConsumer(jms.createQueue(queue)).close();
        if (isInTransaction) {
            commit(use);
        } else {
            try (JMSContext outside = factory.createContext()) {
                use.accept(outside);
            }
        }
        assertThat(artemis().jvm.ask("is-auto-delete " + queue)).isEqualTo("false");
    }

    @Test
    void keepsTheOptionsInAQueuesName() throws Exception {
        open(false, artemis());
        commit(sendTo(queue + "?exclusive=true"));
        assertThat(artemis().jvm.ask("is-exclusive " + queue)).isEqualTo("true");
        commit(sendTo(queue + ".address::" + queue + ".second"));
        assertThat(artemis().jvm.ask("is-auto-delete " + queue)).isEqualTo("false");
        assertThat(artemis().jvm.ask("is-auto-delete " + queue + ".second")).isEqualTo("false");
        assertRefuses(sendTo(queue + ".third?auto-delete=true"), "auto-delete-queues");
    }

    @Test
    void refusesOnlyATransactionsSendToAQueueThatDeletesItself() throws Exception {
        open(false, artemis());
        artemis().send(queue, "first");
        assertRefuses(sendTo(queue), '"' + queue + '"', "auto-delete-queues");
        new JmsTemplate(factory).convertAndSend(queue, "outside");
        commit(jms -> assertThat(jms.createConsumer(jms.createQueue(queue)).receive()).isNotNull());
        artemis().assertHolds(queue, "outside");
    }

    @Test
    void acceptsTopicsAndTemporaryQueues() throws Exception {
        open(false, artemis());
        try (JMSContext other = Kind.ARTEMIS.plainFactory(artemis().url).createContext()) {
            commit(sendTo(other.createTemporaryQueue().getQueueName()));
        }
        commit(jms -> jms.createProducer().setProperty("AMQ_SCHEDULED_DELAY", 1)
                .send(jms.createTopic("news"), "text").send(jms.createTemporaryQueue(), "reply"));
    }

    @Test
    void findsTheQueueOfAProducerThatIsBoundToIt() throws Exception {
        artemis().send(queue, "first");
        assent = Assent.open();
        factory = new AssentConnectionFactory(assent, artemis().resource, Kind.ARTEMIS.xaFactory(artemis().url),
                pool -> pool.setUseAnonymousProducers(false));
        assent.userTransaction().begin();
        try (Connection connection = factory.createConnection()) {
            Session session = connection.createSession();
            MessageProducer producer = session.createProducer(session.createQueue(queue + "::" + queue));
            assertThatThrownBy(() -> producer.send(session.createMessage())).hasMessageContaining(queue);
        } finally {
            assent.userTransaction().rollback();
        }
    }

    @ParameterizedTest
    @EnumSource
    void refusesASubscriptionThatWouldEndWithTheTransaction(Kind kind) throws Exception {
        open(false, kind.broker());
        assertRefuses(jms -> jms.createConsumer(jms.createTopic(queue)), queue, "durable");
        commit(jms -> jms.createConsumer(jms.createTemporaryTopic()));
    }
}
