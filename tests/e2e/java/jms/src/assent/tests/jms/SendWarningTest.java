package assent.tests.jms;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.Assent;
import assent.jms.AssentConnectionFactory;
import assent.testing.TestingAssent;
import assent.tests.Stage;
import jakarta.jms.Connection;
import jakarta.jms.JMSContext;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.XAConnectionFactory;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import java.util.logging.Logger;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.jms.core.JmsTemplate;

/** The warnings of a send that its broker could lose after the commit. */
class SendWarningTest {
    private static final Logger LOG = Logger.getLogger("assent");

    /** Artemis's defaults, except for the addresses "kept.*". */
    private static final String SETTINGS = """
            <address-settings>
              <address-setting match="kept.#"><auto-delete-queues>false</auto-delete-queues></address-setting>
            </address-settings>
            <addresses><address name="configured"><anycast><queue name="configured"/></anycast></address></addresses>
            """;

    private static Broker artemis;

    private final List<String> warnings = new CopyOnWriteArrayList<>();
    private final String resource = Broker.newName("warned");
    private final String queue = Broker.newName("fleeting");
    private Assent assent;
    private AssentConnectionFactory factory;

    private static Broker artemis() throws IOException {
        if (artemis == null) {
            artemis = Guide.start(new Broker(Kind.ARTEMIS), SETTINGS);
        }
        return artemis;
    }

    @AfterAll
    static void stopBroker() {
        if (artemis != null) {
            artemis.close();
        }
    }

    @BeforeEach
    void listen() {
        LOG.setFilter(line -> !(line.getMessage().startsWith(resource + ": ") && warnings.add(line.getMessage())));
    }

    @AfterEach
    void close() {
        LOG.setFilter(null);
        factory.close();
        assent.close();
    }

    private void open(boolean isTesting, XAConnectionFactory xaFactory) {
        assent = isTesting ? new TestingAssent() : Assent.open();
        factory = new AssentConnectionFactory(assent, resource, xaFactory);
    }

    private void commit(Consumer<JMSContext> work) throws Exception {
        assent.userTransaction().begin();
        try (JMSContext jms = factory.createContext()) {
            work.accept(jms);
        }
        assent.userTransaction().commit();
    }

    private void send(String... queues) throws Exception {
        commit(jms -> List.of(queues).forEach(name -> jms.createProducer().send(jms.createQueue(name), "order")));
    }

    /** Waits for the warning of one more queue, and removes that. Assent asks in the order of the sends. */
    private void awaitAnswers() throws Exception {
        String last = Broker.newName("last");
        send(last + "?auto-delete=true");
        Stage.eventually("all queues are checked", () -> warnings.removeIf(text -> text.contains(last)));
    }

    @ParameterizedTest
    @CsvSource({"AMQ_SCHEDULED_DELAY, 1, false", "AMQ_SCHEDULED_PERIOD, 1, false",
        "AMQ_SCHEDULED_CRON, 0 0 1 1 *, true"})
    void warnsOnceOfClassicsScheduledMessages(String property, String value, boolean isTesting) throws Exception {
        open(isTesting, Kind.CLASSIC.xaFactory(Guide.broker(Kind.CLASSIC).url));
        Consumer<JMSContext> schedule =
                jms -> jms.createProducer().setProperty(property, value).send(jms.createQueue(queue), "later");
        try (JMSContext outside = factory.createContext()) {
            schedule.accept(outside);
        }
        send(queue);
        assertThat(warnings).isEmpty();
        commit(schedule);
        commit(schedule);
        assertThat(warnings).singleElement().asString().contains(property, "outside of a transaction");
    }

    /** If a later version accepts the delay, the warning must cover it. */
    @Test
    void classicHasNoOtherWayToSchedule() throws Exception {
        open(false, Kind.CLASSIC.xaFactory(Guide.broker(Kind.CLASSIC).url));
        commit(jms -> assertThatThrownBy(
                () -> jms.createProducer().setDeliveryDelay(1).send(jms.createQueue(queue), "later"))
                .hasMessageContaining("delivery delay"));
    }

    @Test
    void warnsOnceOfEachQueueThatDeletesItself() throws Exception {
        open(false, Kind.ARTEMIS.xaFactory(artemis().url));
        send(queue, "configured", "kept.orders", queue);
        awaitAnswers();
        send(queue);
        commit(jms -> jms.createProducer().setProperty("AMQ_SCHEDULED_DELAY", 1)
                .send(jms.createTopic("news"), "text").send(jms.createTemporaryQueue(), "reply"));
        awaitAnswers();
        assertThat(warnings).singleElement().asString().contains('"' + queue + '"', "auto-delete-queues");
    }

    @Test
    void findsTheQueueOfAProducerThatIsBoundToIt() throws Exception {
        assent = Assent.open();
        factory = new AssentConnectionFactory(assent, resource, Kind.ARTEMIS.xaFactory(artemis().url),
                pool -> pool.setUseAnonymousProducers(false));
        assent.userTransaction().begin();
        try (Connection connection = factory.createConnection()) {
            Session session = connection.createSession();
            MessageProducer producer = session.createProducer(session.createQueue(queue + "::" + queue));
            producer.send(session.createMessage());
        }
        assent.userTransaction().commit();
        awaitAnswers();
        assertThat(warnings).singleElement().asString().contains(queue);
    }

    @Test
    void acceptsTheGuidesArtemis() throws Exception {
        open(false, Kind.ARTEMIS.xaFactory(Guide.broker(Kind.ARTEMIS).url));
        send(queue);
        awaitAnswers();
        assertThat(warnings).isEmpty();
    }

    /** Blocks the thread that asks, at its first warning. */
    @Test
    void aQuestionThatHangsHoldsUpNoSend() throws Exception {
        CompletableFuture<Void> hanging = new CompletableFuture<>();
        CompletableFuture<Void> end = new CompletableFuture<>();
        LOG.setFilter(line -> {
            if (line.getMessage().contains(queue)) {
                hanging.complete(null);
                end.join();
            }
            return false;
        });
        open(false, Kind.ARTEMIS.xaFactory(artemis().url));
        try {
            send(queue);
            hanging.join();
            send(queue + ".second");
            new JmsTemplate(factory).convertAndSend(queue + ".second", "on a new connection");
            artemis().assertHolds(queue + ".second", "order", "on a new connection");
        } finally {
            end.complete(null);
        }
    }

    @Tag("trial")
    @Test
    void asksAboutABoundedNumberOfQueues() throws Exception {
        open(false, Kind.ARTEMIS.xaFactory(artemis().url));
        for (String name : IntStream.range(0, 300).mapToObj(number -> queue + "." + number).toList()) {
            send(name);
        }
        Stage.eventually("256 queues are checked", () -> warnings.size() >= 256);
        Thread.sleep(3000); // Let further scans pass.
        assertThat(warnings).hasSize(256);
    }
}
