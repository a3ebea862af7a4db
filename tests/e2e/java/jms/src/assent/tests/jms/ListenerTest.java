package assent.tests.jms;

import static assent.tests.jms.Applications.onceStarted;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchThrowable;

import assent.Assent;
import assent.LockMode;
import assent.jms.AssentConnectionFactory;
import assent.spring.AssentTransactionManager;
import assent.tests.Stage;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageListener;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import java.util.stream.IntStream;
import javax.sql.DataSource;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.aop.target.SingletonTargetSource;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.boot.test.context.FilteredClassLoader;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Lazy;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.config.DefaultJmsListenerContainerFactory;
import org.springframework.jms.config.JmsListenerEndpointRegistry;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;

/** Listeners keep their consumers, and pause instead of using up a message's deliveries. */
class ListenerTest {
    private static final List<String> TEXTS = IntStream.range(0, 50).mapToObj(String::valueOf).toList();
    private static final String TOUCH = "UPDATE accounts SET balance = balance + 1 WHERE id = 2";

    private final String name = Broker.newName("listened");
    private final String queue = "poison." + name; // Artemis gives up after three deliveries.
    private final String out = name + ".out";
    private final List<String> deliveries = new CopyOnWriteArrayList<>();
    private final List<JMSException> failures = new CopyOnWriteArrayList<>(); // Each one closes a consumer.
    private volatile BeanFactory beans;
    private volatile Consumer<String> work = text -> { };

    class Listener {
        @JmsListener(destination = "${destination}")
        public String handle(Message message) throws JMSException {
            String text = message.getBody(String.class);
            deliveries.add(text);
            write(text);
            work.accept(text);
            return message.getJMSReplyTo() == null ? null : text;
        }
    }

    @BeforeEach
    void createTable() {
        Stage.A.execute("CREATE TABLE " + name + " (v text UNIQUE DEFERRABLE INITIALLY DEFERRED)",
                "GRANT ALL ON " + name + " TO app");
    }

    private JdbcTemplate jdbc() {
        return new JdbcTemplate(beans.getBean(DataSource.class));
    }

    private void write(String text) {
        jdbc().update("INSERT INTO " + name + " VALUES (?)", text);
    }

    private List<String> listRows() {
        return jdbc().queryForList("SELECT v FROM " + name, String.class);
    }

    private void awaitRow(String text) {
        Stage.eventually(text + " has its row", () -> listRows().contains(text));
    }

    private long countDeliveries(String text) {
        return deliveries.stream().filter(text::equals).count();
    }

    private void send(String destination, String text) {
        beans.getBean(JmsTemplate.class).convertAndSend(destination, text);
    }

    private void runApart(Runnable apart) {
        TransactionTemplate fresh = new TransactionTemplate(beans.getBean(AssentTransactionManager.class));
        fresh.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
        fresh.executeWithoutResult(status -> apart.run());
    }

    private ApplicationContextRunner listen(ApplicationContextRunner application, String destination) {
        return application.withInitializer(context -> beans = context).withBean(Listener.class, Listener::new)
                .withUserConfiguration(Applications.Database.class).withPropertyValues("destination=" + destination);
    }

    private ApplicationContextRunner listen(Broker broker) {
        return listen(Applications.of(broker, broker.url), queue);
    }

    private static ApplicationContextRunner application(Broker broker, String url, boolean takesPart) {
        return takesPart
                ? Applications.of(broker, url)
                : Applications.withoutAssentJms(broker.kind, url)
                        .withPropertyValues("assent.outside=jmsConnectionFactory")
                        .withClassLoader(new FilteredClassLoader("org.messaginghub"));
    }

    private DefaultMessageListenerContainer container() {
        return (DefaultMessageListenerContainer)
                beans.getBean(JmsListenerEndpointRegistry.class).getListenerContainers().iterator().next();
    }

    private void awaitSubscription() {
        assertThat(container().getCacheLevel()).isEqualTo(DefaultMessageListenerContainer.CACHE_CONSUMER);
        Stage.eventually("the listener has subscribed", container()::isRegisteredWithDestination);
    }

    @ParameterizedTest
    @CsvSource({"ARTEMIS, true", "CLASSIC, true", "ARTEMIS, false", "CLASSIC, false"})
    void allMessagesOfATopicArriveInSpiteOfFailures(Kind kind, boolean takesPart) throws Exception {
        work = text -> {
            if (text.equals("10") && countDeliveries(text) == 1) {
                throw new IllegalArgumentException("the listener fails once");
            }
            if (text.equals("20") && countDeliveries(text) == 1) {
                write(text); // The commit fails.
            }
        };
        listen(application(kind.broker(), kind.broker().url, takesPart), name)
                .withPropertyValues("spring.jms.pub-sub-domain=true").run(onceStarted(() -> {
                    awaitSubscription();
                    TEXTS.forEach(text -> send(name, text));
                    Stage.eventually("all messages have rows", () -> listRows().size() == TEXTS.size());
                    assertThat(listRows()).containsExactlyInAnyOrderElementsOf(TEXTS);
                }));
        assertThat(deliveries).hasSize(TEXTS.size() + 2);
    }

    /** A redelivery that waits for an hour holds back the next message too. */
    @ParameterizedTest
    @CsvSource({"true", "false"})
    void classicsRedeliveryDelayHolds(boolean takesPart) throws Exception {
        Broker broker = Kind.CLASSIC.broker();
        work = text -> {
            throw new IllegalArgumentException("the listener always fails");
        };
        broker.send(queue, "order");
        String url = broker.address() + "?jms.redeliveryPolicy.initialRedeliveryDelay=3600000";
        listen(application(broker, url, takesPart), queue).run(onceStarted(() -> {
            Stage.eventually("the message is delivered", () -> !deliveries.isEmpty());
            Thread.sleep(3000); // Let further receives pass.
        }));
        assertThat(deliveries).hasSize(1);
        broker.assertHolds(queue, "order");
    }

    @ParameterizedTest
    @EnumSource
    void aGroupStaysWithItsConsumer(Kind kind) throws Exception {
        List<Thread> threads = new CopyOnWriteArrayList<>();
        work = text -> threads.add(Thread.currentThread());
        listen(kind.broker()).withPropertyValues("spring.jms.listener.min-concurrency=3").run(onceStarted(() -> {
            for (String text : TEXTS) {
                beans.getBean(JmsTemplate.class).convertAndSend(queue, text, message -> {
                    message.setStringProperty("JMSXGroupID", "group");
                    return message;
                });
            }
            Stage.eventually("all messages have rows", () -> listRows().size() == TEXTS.size());
        }));
        assertThat(deliveries).isEqualTo(TEXTS);
        assertThat(threads).containsOnly(threads.getFirst());
    }

    @ParameterizedTest
    @EnumSource
    void theTemplateSharesTheListenersBranchButNotInANewTransaction(Kind kind) throws Exception {
        Broker broker = kind.broker();
        AtomicInteger prepares = new AtomicInteger();
        Hook counter = (method, call) -> {
            prepares.addAndGet(method.equals("prepare") ? 1 : 0);
            return call.call();
        };
        work = text -> {
            send(out, "shared");
            if (countDeliveries(text) == 1) {
                runApart(() -> send(out, "apart"));
                throw new IllegalArgumentException("the listener fails once");
            }
        };
        broker.send(queue, "order");
        listen(Applications.withoutAssentJms(kind, broker.url), queue)
                .withBean(ConnectionFactory.class, () -> new AssentConnectionFactory(
                        beans.getBean(Assent.class), broker.resource, Hook.wrap(broker, counter)))
                .run(onceStarted(() -> broker.assertHolds(out, "apart", "shared")));
        assertThat(prepares).hasValue(1);
    }

    /** Without Spring's cache, the template has the container's own factory, and so finds its session. */
    @ParameterizedTest
    @EnumSource
    void aNewTransactionSuspendsTheSessionOfAnOutsideBroker(Kind kind) throws Exception {
        Broker broker = kind.broker();
        work = text -> {
            if (countDeliveries(text) == 1) {
                runApart(() -> send(out, "apart"));
                send(out, "undone");
                throw new IllegalArgumentException("the listener fails once");
            }
            send(out, "shared");
        };
        broker.send(queue, "order");
        listen(application(broker, broker.url, false), queue).withPropertyValues("spring.jms.cache.enabled=false")
                .run(onceStarted(() -> broker.assertHolds(out, "apart", "shared")));
    }

    @ParameterizedTest
    @CsvSource({"true", "false"})
    void aListenerThatIsSetLaterHasATransaction(boolean takesPart) throws Exception {
        Broker broker = Kind.ARTEMIS.broker();
        broker.send(queue, "order");
        CompletableFuture<Boolean> hasTransaction = new CompletableFuture<>();
        listen(application(broker, broker.url, takesPart), queue)
                .withPropertyValues("spring.jms.listener.auto-startup=false").run(onceStarted(() -> {
                    container().setMessageListener((MessageListener) message ->
                            hasTransaction.complete(beans.getBean(Assent.class).findTransaction().isPresent()));
                    container().start();
                    assertThat(hasTransaction.get()).isTrue();
                }));
    }

    @ParameterizedTest
    @CsvSource({"true", "false"})
    void aListenerThatIsReplacedDuringAReceiveWritesOnlyInATransaction(boolean takesPart) throws Exception {
        Broker broker = Kind.ARTEMIS.broker();
        CompletableFuture<Boolean> hasTransaction = new CompletableFuture<>();
        listen(application(broker, broker.url, takesPart), queue)
                .withPropertyValues("spring.jms.listener.receive-timeout=3s").run(onceStarted(() -> {
                    awaitSubscription();
                    Thread.sleep(300); // Let the first receive begin.
                    container().setMessageListener((MessageListener) message -> {
                        write("order");
                        hasTransaction.complete(beans.getBean(Assent.class).findTransaction().isPresent());
                    });
                    broker.send(queue, "order");
                    awaitRow("order");
                    assertThat(hasTransaction.get()).isTrue();
                }));
    }

    static class LazyManager {
        @Bean
        DefaultJmsListenerContainerFactory jmsListenerContainerFactory(
                ConnectionFactory broker, @Lazy PlatformTransactionManager manager) {
            DefaultJmsListenerContainerFactory containers = new DefaultJmsListenerContainerFactory();
            containers.setConnectionFactory(broker);
            containers.setTransactionManager(manager);
            containers.setSessionTransacted(true);
            return containers;
        }
    }

    @ParameterizedTest
    @CsvSource({"true", "false"})
    void aContainerMayHaveAProxyOfTheManager(boolean takesPart) throws Exception {
        Broker broker = Kind.ARTEMIS.broker();
        broker.send(queue, "order");
        work = text -> beans.getBean(Assent.class).transaction();
        listen(application(broker, broker.url, takesPart), queue).withUserConfiguration(LazyManager.class)
                .run(onceStarted(() -> {
                    awaitSubscription();
                    awaitRow("order");
                }));
    }

    @ParameterizedTest
    @EnumSource
    void aDurableSubscriptionWithoutAClientIdLearnsWhereToSetIt(Kind kind) throws Exception {
        listen(Applications.of(kind.broker(), kind.broker().url), name)
                .withPropertyValues("spring.jms.pub-sub-domain=true", "spring.jms.subscription-durable=true",
                        "spring.jms.listener.auto-startup=false")
                .run(onceStarted(() -> {
                    container().setExceptionListener(failures::add);
                    container().setRecoveryInterval(100);
                    container().start();
                    Stage.eventually("the subscription has failed", () -> !failures.isEmpty());
                    assertThat(failures.getFirst()).hasMessageContaining("set it on the listener's container");
                }));
    }

    @ParameterizedTest
    @EnumSource
    void aDurableSubscriptionHasItsClientId(Kind kind) throws Exception {
        ApplicationContextRunner application = listen(Applications.of(kind.broker(), kind.broker().url), name)
                .withPropertyValues("spring.jms.client-id=" + name, "spring.jms.pub-sub-domain=true",
                        "spring.jms.subscription-durable=true");
        application.run(onceStarted(() -> {
            awaitSubscription();
            container().shutdown();
            send(name, "meanwhile");
        }));
        application.run(onceStarted(() -> awaitRow("meanwhile")));
    }

    @Test
    void refusesAContainerWithoutManagerAndCache() throws Exception {
        listen(Kind.ARTEMIS.broker()).withBean(DefaultMessageListenerContainer.class, () -> {
            DefaultMessageListenerContainer container = new DefaultMessageListenerContainer();
            container.setConnectionFactory(beans.getBean(ConnectionFactory.class));
            container.setCacheLevel(DefaultMessageListenerContainer.CACHE_NONE);
            container.setDestinationName(out);
            return container;
        }).run(context -> assertThat(context).getFailure().rootCause().hasMessageContainingAll(out, "manager"));
    }

    // Pauses

    /** Either the commit fails, or the listener's lock. */
    @ParameterizedTest
    @CsvSource({"true, false", "true, true", "false, true"})
    @SuppressWarnings("try")
    void waitsForALeader(boolean takesPart, boolean locks) throws Exception {
        Broker broker = Kind.ARTEMIS.broker();
        if (locks) {
            work = text -> beans.getBean(Assent.class).transaction().lock(name, LockMode.EXCLUSIVE, Stage.PATIENCE);
        }
        listen(application(broker, broker.url, takesPart), queue)
                .withPropertyValues("assent.connect-timeout=500ms", "spring.jms.listener.auto-startup=false")
                .withInitializer(context -> Group.freeze()).run(onceStarted(() -> {
                    try (AutoCloseable frozen = Group::thaw) {
                        broker.send(queue, "order");
                        container().setExceptionListener(failures::add);
                        container().start();
                        Stage.eventually("the message is delivered", () -> !deliveries.isEmpty());
                        Thread.sleep(4000); // Let further receives pass.
                        assertThat(deliveries).hasSize(1);
                    }
                    awaitRow("order");
                    assertThat(failures).isEmpty();
                }));
    }

    /** The coordinators answer only after the first delivery, so the refusal comes at that one's prepare. */
    @Test
    @SuppressWarnings("try")
    void keepsItsConsumerWhileItsKeyIsRefused() throws Exception {
        Broker broker = Kind.ARTEMIS.broker();
        broker.send(queue, "order");
        CompletableFuture<Void> refused = new CompletableFuture<>();
        work = text -> refused.join();
        listen(Applications.withoutAssentJms(broker.kind, broker.url), queue).withBean(ConnectionFactory.class, () -> {
            Assent assent = beans.getBean(Assent.class);
            assent.lock(name, LockMode.SHARED, Stage.PATIENCE).close(); // Open the client's session first.
            Group.freeze();
            return new AssentConnectionFactory(assent, broker.resource, Hook.wrap(broker, (any, call) -> call.call()));
        }).withPropertyValues("assent.identity=" + Stage.variable("CLIENT_KEY"),
                "spring.jms.listener.auto-startup=false")
                .run(onceStarted(() -> {
                    try (AutoCloseable frozen = Group::thaw) {
                        container().setExceptionListener(failures::add);
                        container().start();
                        Stage.eventually("the message is delivered", () -> !deliveries.isEmpty());
                    }
                    TransactionTemplate probe = new TransactionTemplate(beans.getBean(AssentTransactionManager.class));
                    Stage.eventually("the key is refused",
                            () -> catchThrowable(() -> probe.executeWithoutResult(status -> send(out, "x"))) != null);
                    refused.complete(null);
                    Thread.sleep(4000); // Let further receives pass.
                    assertThat(failures).isEmpty();
                }));
        assertThat(deliveries).hasSize(1);
        broker.assertHolds(queue, "order");
    }

    /** Only a restart can mend this setup, or here the test. The message would be dead after three deliveries. */
    @ParameterizedTest
    @CsvSource({"true", "false"})
    void aRefusedSetupSparesTheMessage(boolean takesPart) throws Exception {
        Broker broker = Kind.ARTEMIS.broker();
        try (HikariDataSource unwrapped = Stage.M.pool()) {
            work = text -> new JdbcTemplate(unwrapped).update(TOUCH);
            listen(application(broker, broker.url, takesPart), queue).run(onceStarted(() -> {
                assertOneDelivery(broker);
                work = text -> { };
                awaitRow("order");
            }));
        }
    }

    @ParameterizedTest
    @CsvSource({"true, true", "true, false", "false, true", "false, false"})
    @SuppressWarnings("try")
    void waitsForADrainedDatabase(boolean takesPart, boolean isRemote) throws Exception {
        Broker broker = Kind.ARTEMIS.broker();
        try (HikariDataSource pool = Stage.M.pool()) {
            listen(application(broker, broker.url, takesPart), queue).run(onceStarted(() -> {
                Assent assent = beans.getBean(Assent.class);
                JdbcTemplate direct = new JdbcTemplate(assent.dataSource("bank_m", pool));
                work = isRemote ? text -> assent.transaction().execute("bank_m", TOUCH) : text -> direct.update(TOUCH);
                try (AutoCloseable drained = () -> Stage.txadmin("resource", "resume", "bank_m")) {
                    Stage.txadmin("resource", "drain", "bank_m");
                    assertOneDelivery(broker);
                }
                awaitRow("order");
            }));
        }
    }

    /** This agent refuses all SQL, so the check must not need any. */
    @Test
    @SuppressWarnings("try")
    void waitsForAnAgentWithNamedStatements(@TempDir Path folder) throws Exception {
        Broker broker = Kind.ARTEMIS.broker();
        Process agent = new ProcessBuilder(System.getenv("ASSENT_BUILD") + "/txagentd", "--config=/dev/null",
                "--coordinators=" + System.getenv("ASSENT_COORDINATORS"), "--name=named",
                "--listen=ipc://" + folder.resolve("socket"), "--resource.named=postgresql " + Stage.variable("BANK_A"),
                "--identity=" + System.getenv("ASSENT_IDENTITY"), "--keys=" + System.getenv("ASSENT_KEYS"),
                "--statements=" + Files.writeString(folder.resolve("statements"), "look = SELECT $1\n"))
                .inheritIO().start();
        try (AutoCloseable removal = () -> {
            agent.destroy();
            agent.waitFor();
            Stage.txadmin("resource", "remove", "named", "--yes");
        }) {
            Stage.eventually("the agent is up", () -> Stage.txadmin("resources").matches("(?s).*named[^\n]* up .*"));
            listen(application(broker, broker.url, true), queue).run(onceStarted(() -> {
                work = text -> beans.getBean(Assent.class).transaction().execute("named", "@look", text);
                Stage.txadmin("resource", "drain", "named");
                assertOneDelivery(broker);
                Stage.txadmin("resource", "resume", "named");
                awaitRow("order");
            }));
        }
    }

    private void assertOneDelivery(Broker broker) throws Exception {
        broker.send(queue, "order");
        Stage.eventually("the message is delivered", () -> !deliveries.isEmpty());
        Thread.sleep(3000); // Let further receives pass.
        assertThat(deliveries).hasSize(1);
    }

    @Test
    void aRefusalThatTheListenerSurvivesIsNoPause() throws Exception {
        work = text -> assertThat(catchThrowable(
                () -> runApart(() -> beans.getBean(Assent.class).transaction().execute(name, "SELECT 2")))).isNotNull();
        listen(Kind.ARTEMIS.broker()).run(onceStarted(() -> {
            send(queue, "first");
            send(queue, "second");
            awaitRow("second");
        }));
    }

    /** The container must take the message in the transaction, or a crash after the commit would repeat it. */
    @Test
    void aListenerOnAProxyOfTheFactoryStaysInItsTransaction() throws Exception {
        Broker broker = Kind.ARTEMIS.broker();
        broker.send(queue, "order");
        listen(Applications.withoutAssentJms(broker.kind, broker.url), queue)
                .withBean(ConnectionFactory.class, () -> ProxyFactory.getProxy(ConnectionFactory.class,
                        new SingletonTargetSource(new AssentConnectionFactory(
                                beans.getBean(Assent.class), broker.resource, Hook.wrap(broker, (method, call) -> {
                                    deliveries.add(method);
                                    return call.call();
                                })))))
                .run(onceStarted(() -> awaitRow("order")));
        assertThat(deliveries).contains("prepare");
    }

    @Test
    void onlyTheRefusedListenerWaitsUntilItsQueueLasts() throws Exception {
        Broker broker = Kind.ARTEMIS.broker();
        broker.jvm.ask("create-auto-delete " + out);
        work = text -> send(out, text);
        List<Message> others = new CopyOnWriteArrayList<>();
        listen(broker).withBean(DefaultMessageListenerContainer.class, () -> {
            DefaultMessageListenerContainer other = new DefaultMessageListenerContainer();
            other.setConnectionFactory(beans.getBean(ConnectionFactory.class));
            other.setTransactionManager(beans.getBean(AssentTransactionManager.class));
            other.setDestinationName(name);
            other.setMessageListener((MessageListener) others::add);
            return other;
        }).withPropertyValues("spring.jms.listener.min-concurrency=5").run(onceStarted(() -> {
            awaitSubscription();
            send(queue, "order");
            Stage.eventually("the message is delivered", () -> !deliveries.isEmpty());
            Thread.sleep(1500); // Let further receives pass.
            send(name, "other");
            Stage.eventually("the other listener works", () -> !others.isEmpty());
            assertThat(listRows()).isEmpty();
            assertThat(deliveries).hasSizeLessThan(3);
            broker.jvm.ask("delete " + out);
            awaitRow("order");
        }));
        broker.assertHolds(out, "order");
    }

    @ParameterizedTest
    @EnumSource
    void aRequestOutsideOfATransactionGetsItsReply(Kind kind) throws Exception {
        listen(kind.broker()).run(onceStarted(() -> {
            JmsTemplate jms = beans.getBean(JmsTemplate.class);
            jms.setReceiveTimeout(Stage.PATIENCE.toMillis());
            Message reply = jms.sendAndReceive(queue, session -> session.createTextMessage("request"));
            assertThat(reply.getBody(String.class)).isEqualTo("request");
        }));
    }

    @Test
    void aRefusedReplyCountsAsTheListenersFailure() throws Exception {
        Broker broker = Kind.ARTEMIS.broker();
        broker.jvm.ask("create-auto-delete " + out);
        listen(broker).run(onceStarted(() -> {
            beans.getBean(JmsTemplate.class).send(queue, session -> {
                Message request = session.createTextMessage("request");
                request.setJMSReplyTo(session.createQueue(out));
                return request;
            });
            Stage.eventually("the message is delivered", () -> !deliveries.isEmpty());
            send(queue, "next");
            awaitRow("next");
            assertThat(listRows()).containsOnly("next");
            broker.assertHolds("ActiveMQ.DLQ", "request");
        }));
    }
}
