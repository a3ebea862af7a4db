package assent.tests.jms;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import assent.Assent;
import assent.jms.AssentConnectionFactory;
import assent.spring.AssentTransactionManager;
import assent.tests.Stage;
import jakarta.jms.Connection;
import jakarta.jms.XAConnectionFactory;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.atomic.AtomicBoolean;
import javax.transaction.xa.XAException;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;
import org.springframework.jms.connection.SingleConnectionFactory;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.util.FileSystemUtils;

/** A broker is down or dies at an awkward moment, and the program goes on when it is back. */
@Tag("trial")
class OutageTest {
    private final String queue = Broker.newName("outage");

    private static void transact(Assent assent, Runnable work) {
        new TransactionTemplate(new AssentTransactionManager(assent)).executeWithoutResult(status -> work.run());
    }

    /** The second outage begins while the listeners are idle, and the third while they are at work. */
    @ParameterizedTest
    @CsvSource(delimiter = '|', value = {
        "CLASSIC | %s?" + Broker.REDELIVERY,
        "CLASSIC | failover:(%s)?" + Broker.REDELIVERY,
        "ARTEMIS | %s",
        "ARTEMIS | (%s)?ha=true&reconnectAttempts=-1&retryInterval=200&callTimeout=10000"})
    void listenersOutlastOutages(Kind kind, String url) throws Exception {
        try (Broker broker = new Broker(kind)) {
            broker.url = url.formatted(broker.address());
            Trial trial = new Trial(broker);
            try (Instance instance = trial.open()) {
                instance.listen(2);
                restartLater(broker);
                trial.send(5).awaitEnd();
                broker.jvm.kill();
                restartLater(broker);
                trial.send(100).awaitRows(20);
                broker.jvm.kill();
                restartLater(broker);
                trial.awaitEnd();
            }
            trial.assertExactlyOnce();
        }
    }

    private static void restartLater(Broker broker) throws Exception {
        Group.awaitResource(broker.resource, "down");
        Thread.sleep(1500); // Let the listeners try new connections.
        broker.start();
    }

    /** The client then reports the failure to no ExceptionListener. */
    @ParameterizedTest
    @CsvSource({"ARTEMIS, true", "ARTEMIS, false", "CLASSIC, true", "CLASSIC, false"})
    void aPoolDropsAConnectionThatFailsAsItOpens(Kind kind, boolean isInTransaction) throws Exception {
        Thread program = Thread.currentThread();
        String opening = isInTransaction ? "createXAConnection" : "createConnection";
        AtomicBoolean isFirst = new AtomicBoolean(true);
        try (Broker broker = new Broker(kind).start(); Assent assent = Assent.open()) {
            XAConnectionFactory factory = Hook.wrap(broker, (method, call) -> {
                Object result = call.call();
                if (Thread.currentThread() == program && method.equals(opening) && isFirst.getAndSet(false)) {
                    broker.jvm.kill();
                    broker.start();
                }
                return result;
            });
            JmsTemplate jms = new JmsTemplate(new AssentConnectionFactory(assent, broker.resource, factory));
            Runnable send = () -> jms.convertAndSend(queue, "sent");
            Runnable work = isInTransaction ? () -> transact(assent, send) : send;
            if (catchThrowable(work::run) != null) {
                work.run();
            }
            assertThat(isFirst).isFalse();
            broker.assertHolds(queue, "sent");
        }
    }

    @Test
    void aHeldConnectionOutlastsTheLimitOnSessions() throws Exception {
        try (Broker broker = new Broker(Kind.ARTEMIS).start("-DmaxSessions=10"); Assent assent = Assent.open()) {
            AssentConnectionFactory factory = broker.register(assent);
            try (Connection held = factory.createConnection()) {
                JmsTemplate jms = new JmsTemplate(new SingleConnectionFactory(held));
                Runnable send = () -> transact(assent, () -> jms.convertAndSend(queue, "sent"));
                try (Connection other = broker.kind.plainFactory(broker.url).createConnection()) {
                    assertThatThrownBy(() -> {
                        while (true) {
                            other.createSession();
                        }
                    }).hasMessageContaining("Too many sessions");
                    assertThatThrownBy(send::run).hasStackTraceContaining("Too many sessions");
                }
                factory.createConnection().close(); // The pool checks the connection now.
                send.run();
            }
            broker.assertHolds(queue, "sent");
        }
    }

    /** Acts out a hung disk: the broker stops listing the branch, gives no answer, and restarts without the commit. */
    @ParameterizedTest
    @EnumSource
    void aCommitThatTheBrokerHasNotStoredIsRepeated(Kind kind) throws Exception {
        Path copy = Files.createTempDirectory(Jvm.TEMPORARY, "prepared");
        AtomicBoolean isFirst = new AtomicBoolean(true);
        try (Broker broker = new Broker(kind).start(); Assent assent = Assent.open()) {
            broker.send(queue, "earlier");
            XAConnectionFactory factory = Hook.wrap(broker, (method, call) -> {
                if (!method.equals("commit") || !isFirst.getAndSet(false)) {
                    return call.call();
                }
                FileSystemUtils.copyRecursively(broker.folder, copy);
                call.call();
                throw new XAException(XAException.XAER_RMFAIL);
            });
            JmsTemplate jms = new JmsTemplate(new AssentConnectionFactory(assent, broker.resource, factory));
            transact(assent, () -> {
                assent.transaction().id();
                jms.convertAndSend(queue, "committed");
            });
            Group.awaitNoTransactions();
            Thread.sleep(3000); // Let scans miss the branch.
            broker.jvm.kill();
            FileSystemUtils.deleteRecursively(broker.folder);
            Files.move(copy, broker.folder);
            broker.start();
            Stage.eventually("nothing is prepared", () -> broker.countPrepared() == 0);
            broker.assertHolds(queue, "earlier", "committed");
        }
    }
}
