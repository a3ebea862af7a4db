package assent.tests.jms;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import assent.Action;
import assent.Assent;
import assent.Call;
import assent.Options;
import assent.jms.AssentConnectionFactory;
import assent.testing.TestingAssent;
import assent.tests.Bank;
import assent.tests.Stage;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.jms.Connection;
import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.JMSRuntimeException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.XAConnection;
import jakarta.jms.XAConnectionFactory;
import jakarta.transaction.RollbackException;
import jakarta.transaction.SystemException;
import jakarta.transaction.Transaction;
import jakarta.transaction.TransactionManager;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jms.JmsException;
import org.springframework.jms.core.JmsTemplate;

/** Brokers without Spring's transactions, on the real client and on the testing client. */
class PlainTest {
    private final HikariDataSource pool = Stage.A.pool();
    private final String in = Broker.newName("in");
    private final String out = Broker.newName("out");
    private Assent assent;
    private Broker broker;
    private AssentConnectionFactory factory;
    private TransactionManager manager;

    static Stream<Arguments> clients() {
        return Stream.of(Kind.values()).flatMap(k -> Stream.of(Arguments.of(k, false), Arguments.of(k, true)));
    }

    private void open(Kind kind, boolean isTesting) throws IOException {
        open(kind, isTesting ? new TestingAssent() : Assent.open());
    }

    private void open(Kind kind, Assent client) throws IOException {
        Stage.A.reset();
        assent = client;
        manager = assent.transactionManager();
        broker = kind.broker();
        factory = broker.register(assent);
    }

    @AfterEach
    void close() throws SystemException {
        if (manager.getTransaction() != null) {
            manager.rollback();
        }
        factory.close();
        assent.close();
        pool.close();
    }

    private void write() {
        new JdbcTemplate(assent.dataSource("bank_a", pool)).update("UPDATE accounts SET balance = 1 WHERE id = 1");
    }

    private void send(String text) {
        new JmsTemplate(factory).convertAndSend(out, text);
    }

    private String receive(JMSContext context) throws JMSException {
        Message message = context.createConsumer(context.createQueue(in)).receive(Stage.PATIENCE.toMillis());
        return message.getBody(String.class);
    }

    @ParameterizedTest
    @MethodSource("clients")
    void twoBrokersAndARowEndTogether(Kind kind, boolean isTesting) throws Exception {
        open(kind, isTesting);
        Broker other = kind.choose(Kind.CLASSIC, Kind.ARTEMIS).broker();
        broker.send(in, "order");
        try (AssentConnectionFactory second = other.register(assent)) {
            for (Action<?> end : List.<Action<Exception>>of(manager::rollback, manager::commit)) {
                manager.begin();
                try (JMSContext from = factory.createContext(); JMSContext to = second.createContext()) {
                    to.createProducer().send(to.createQueue(out), receive(from));
                }
                send("from a second session");
                write();
                assertThat(Stage.A.balance(1)).isEqualTo(Bank.OPENING_BALANCE);
                end.run();
            }
        }
        assertThat(Stage.A.settledBalance(1)).isOne();
        other.assertHolds(out, "order");
        broker.assertHolds(out, "from a second session");
        broker.assertHolds(in);
    }

    @ParameterizedTest
    @EnumSource
    void eachSendFollowsItsOwnTransaction(Kind kind) throws Exception {
        open(kind, false);
        manager.begin();
        send("outer");
        Transaction outer = manager.suspend();
        send("outside");
        manager.begin();
        send("inner");
        manager.commit();
        manager.resume(outer);
        manager.setRollbackOnly();
        assertThatThrownBy(() -> send("doomed")).hasMessageContaining("can only roll back");
        manager.rollback();
        broker.assertHolds(out, "outside", "inner");
    }

    @ParameterizedTest
    @EnumSource
    void refusesASessionFromOutsideOrFromAnEarlierTransaction(Kind kind) throws Exception {
        open(kind, false);
        broker.send(in, "first", "second");
        try (JMSContext cached = factory.createContext()) {
            assertThat(receive(cached)).isEqualTo("first");
            manager.begin();
            try (JMSContext enlisted = factory.createContext()) {
                assertThatThrownBy(() -> cached.createProducer().send(cached.createQueue(out), "early"))
                        .hasMessageContaining("opened outside of the transaction");
                assertThatThrownBy(() -> receive(cached)).hasMessageContaining("opened outside of the transaction");
                assertThatThrownBy(manager::commit).isInstanceOf(RollbackException.class);
                assertThatThrownBy(() -> enlisted.createProducer().send(cached.createQueue(out), "late"))
                        .isInstanceOf(JMSRuntimeException.class);
            }
        }
        broker.assertHolds(in, "second");
        broker.assertHolds(out);
    }

    @ParameterizedTest
    @EnumSource
    void aLocalTransactionWorks(Kind kind) throws Exception {
        open(kind, false);
        try (Connection connection = factory.createConnection()) {
            Session session = connection.createSession(Session.SESSION_TRANSACTED);
            session.createProducer(session.createQueue(out)).send(session.createTextMessage("undone"));
            session.rollback();
            session.createProducer(session.createQueue(out)).send(session.createTextMessage("done"));
            session.commit();
        }
        broker.assertHolds(out, "done");
    }

    @Test
    void aSubclassOfClassicsFactoryHasOnlyAutoAcknowledgeOutside() throws Exception {
        open(Kind.CLASSIC, true);
        factory.close();
        factory = new AssentConnectionFactory(assent, broker.resource,
                new org.apache.activemq.ActiveMQXAConnectionFactory(Kind.USER, Kind.PASSWORD, broker.url) {
                    private static final long serialVersionUID = 1;
                });
        try (Connection connection = factory.createConnection()) {
            for (int mode : List.of(Session.SESSION_TRANSACTED, Session.CLIENT_ACKNOWLEDGE)) {
                assertThatThrownBy(() -> connection.createSession(mode)).hasMessageContaining("AUTO_ACKNOWLEDGE");
            }
        }
        send("alone");
        broker.assertHolds(out, "alone");
    }

    @Test
    void aContextsRefusedRollbackPreventsTheCommit() throws Exception {
        open(Kind.ARTEMIS, false);
        manager.begin();
        try (JMSContext context = factory.createContext()) {
            context.createProducer().send(context.createQueue(out), "undone");
            assertThatThrownBy(context::rollback).isInstanceOf(JMSRuntimeException.class);
        }
        assertThatThrownBy(manager::commit).isInstanceOf(RollbackException.class);
        broker.assertHolds(out);
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void reportsWhyArtemisRefusesADuplicate(boolean hasRow) throws Exception {
        open(Kind.ARTEMIS, false);
        broker.send(in, "first", "second");
        Action<Exception> forward = () -> {
            manager.begin();
            try (JMSContext jms = factory.createContext()) {
                jms.createProducer().setProperty("_AMQ_DUPL_ID", "order-1").send(jms.createQueue(out), receive(jms));
            }
            if (hasRow) {
                write();
            }
            manager.commit();
        };
        forward.run();
        manager.begin();
        send("bystander");
        Transaction bystander = manager.suspend();
        assertThatThrownBy(forward::run).isInstanceOf(RollbackException.class)
                .hasMessageContaining(": Duplicate message detected").hasMessageNotContaining("XAER_RMFAIL");
        broker.assertHolds(in, "second");
        manager.resume(bystander);
        manager.commit();
        broker.assertHolds(out, "first", "bystander");
    }

    @ParameterizedTest
    @EnumSource
    void aTimeoutFreesTheMessageAndStopsLaterSends(Kind kind) throws Exception {
        open(kind, false);
        broker.send(in, "order");
        try (Connection connection = factory.createConnection()) {
            connection.start();
            manager.setTransactionTimeout(2);
            manager.begin();
            assertThatThrownBy(() -> {
                Session session = connection.createSession();
                Message order = session.createConsumer(session.createQueue(in)).receive();
                MessageProducer producer = session.createProducer(session.createQueue(out));
                while (true) {
                    producer.send(order);
                    Thread.sleep(1);
                }
            }).isInstanceOf(JMSException.class);
            broker.assertHolds(in, "order");
            assertThatThrownBy(() -> send("late")).hasMessageContaining("timeout");
            assertThatThrownBy(manager::commit).hasMessageContaining("timeout");
        }
        assertNextCommits();
    }

    @Tag("trial")
    @ParameterizedTest
    @MethodSource("clients")
    void aTimeoutEndsAWaitForAMessage(Kind kind, boolean isTesting) throws Exception {
        open(kind, isTesting);
        broker.send(in, "order");
        manager.setTransactionTimeout(3);
        manager.begin();
        try (JMSContext context = factory.createContext()) {
            JMSConsumer consumer = context.createConsumer(context.createQueue(in));
            assertThat(consumer.receive()).isNotNull();
            catchThrowable(consumer::receive); // The client may also return null.
        }
        assertThatThrownBy(manager::commit).hasMessageContaining("timeout");
        broker.assertHolds(in, "order");
        assertNextCommits();
    }

    private void assertNextCommits() throws Exception {
        Stage.eventually("the aborted session is closed", () -> Thread.getAllStackTraces().keySet().stream()
                .noneMatch(thread -> thread.getName().startsWith("assent-abort-")));
        manager.setTransactionTimeout(0);
        manager.begin();
        send("next");
        manager.commit();
        broker.assertHolds(out, "next");
    }

    @ParameterizedTest
    @EnumSource
    void aDurableSubscriberGetsOnlyCommittedMessages(Kind kind) throws Exception {
        open(kind, false);
        JmsTemplate topics = new JmsTemplate(factory);
        topics.setPubSubDomain(true);
        try (Connection connection = factory.createConnection()) {
            connection.setClientID(in);
            connection.start();
            Callable<MessageConsumer> subscribe = () -> {
                manager.begin();
                Session session = connection.createSession();
                return session.createDurableSubscriber(session.createTopic(out), "subscription");
            };
            subscribe.call();
            topics.convertAndSend(out, "first");
            manager.commit();
            assertThat(subscribe.call().receive().getBody(String.class)).isEqualTo("first");
            topics.convertAndSend(out, "undone");
            manager.rollback();
            assertThat(subscribe.call().receive().getBody(String.class)).isEqualTo("first");
            topics.convertAndSend(out, "second");
            write();
            manager.commit();
            assertThat(subscribe.call().receive().getBody(String.class)).isEqualTo("second");
            manager.commit();
        }
    }

    @Test
    void aKeyWithoutTheRightCommitsNothing() throws Exception {
        open(Kind.ARTEMIS, Assent.open(Options.builder().identity(Path.of(Stage.variable("CLIENT_KEY"))).build()));
        factory.close();
        // Delay recovery's connection, so that the first send precedes the leader's refusal.
        XAConnectionFactory slow = new org.apache.activemq.artemis.jms.client.ActiveMQXAConnectionFactory(
                broker.url, Kind.USER, Kind.PASSWORD) {
            private static final long serialVersionUID = 1;

            @Override
            public XAConnection createXAConnection() throws JMSException {
                if (assent.findTransaction().isEmpty()) {
                    LockSupport.parkNanos(TimeUnit.SECONDS.toNanos(1));
                }
                return super.createXAConnection();
            }
        };
        factory = new AssentConnectionFactory(assent, broker.resource, slow);
        manager.begin();
        write();
        catchThrowable(() -> send("first")); // It fails only if the leader has answered by now.
        assertThatThrownBy(manager::commit).isInstanceOf(RollbackException.class).hasMessageContaining("key add");
        manager.begin();
        assertThatThrownBy(() -> send("second")).hasMessageContainingAll("key add", "client,agent", broker.resource);
        manager.rollback();
        manager.begin();
        assertThatThrownBy(factory::createContext).hasMessageContaining("key add");
        assertThat(Stage.A.settledBalance(1)).isEqualTo(Bank.OPENING_BALANCE);
        broker.assertHolds(out);
    }

    @ParameterizedTest
    @ValueSource(strings = {"failover:%s", "failover://(%s?soTimeout=0)", "failover:(%s)?maxReconnectAttempts=-1"})
    void classicsFailoverOnlyChoosesABroker(String url) throws Exception {
        open(Kind.CLASSIC, true);
        factory.close();
        factory = new AssentConnectionFactory(assent, "up", broker.kind.xaFactory(url.formatted(broker.address())));
        assertNextCommits();
        factory.close();
        String down = new Broker(Kind.CLASSIC).address();
        factory = new AssentConnectionFactory(assent, "down", broker.kind.xaFactory(url.formatted(down)));
        manager.begin();
        assertThatThrownBy(() -> send("nowhere")).isInstanceOf(JmsException.class);
    }

    @Test
    void aLoneSessionNeedsNoCoordinator() throws Exception {
        try (ServerSocket silent = new ServerSocket(0, 50, InetAddress.getLoopbackAddress())) {
            open(Kind.ARTEMIS, Assent.open(Options.builder().coordinators("tcp://127.0.0.1:" + silent.getLocalPort())
                    .connectTimeout(Duration.ofMillis(300)).build()));
            assertNextCommits();
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void refusesAServiceAndASecondRegistration(boolean isTesting) throws Exception {
        open(Kind.ARTEMIS, isTesting);
        assertThatThrownBy(() -> broker.register(assent)).hasMessageContaining("already has a broker with this name");
        manager.begin();
        Call call = assent.transaction().call("stock");
        Transaction caller = manager.suspend();
        List<Throwable> errors = new ArrayList<>();
        assent.join(call.context(), Set.of(), () -> errors.add(catchThrowable(() -> send("joined"))));
        manager.resume(caller);
        assertThat(errors.get(0)).hasMessageContainingAll("cannot use", "broker", "caller");
        broker.assertHolds(out);
    }
}
