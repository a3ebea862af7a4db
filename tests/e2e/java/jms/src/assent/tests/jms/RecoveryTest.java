package assent.tests.jms;

import static org.assertj.core.api.Assertions.assertThat;

import assent.Assent;
import assent.jms.AssentConnectionFactory;
import assent.tests.Stage;
import jakarta.jms.XAConnection;
import jakarta.jms.XASession;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.regex.Pattern;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.apache.activemq.artemis.core.transaction.impl.XidImpl;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.springframework.jms.core.JmsTemplate;

/** Recovery beside other managers, and with brokers that are wrong, silent or secured. */
@Tag("trial")
class RecoveryTest {
    private static Xid xid(int format, String global) {
        return new XidImpl("0000000000000001-0".getBytes(StandardCharsets.US_ASCII), format,
                global.getBytes(StandardCharsets.US_ASCII));
    }

    private static String find(String pattern, String text) {
        return Pattern.compile(pattern).matcher(text).results().findFirst()
                .orElseThrow(() -> new AssertionError(pattern + " is not in " + text)).group(1);
    }

    private static long countThreads(Broker broker) {
        return Thread.getAllStackTraces().keySet().stream()
                .filter(thread -> thread.getName().endsWith("-" + broker.resource)).count();
    }

    /** Also shows that the broker's own timeout spares a prepared branch. */
    @ParameterizedTest
    @EnumSource
    void leavesForeignBranchesAlone(Kind kind) throws Exception {
        Broker broker = kind.broker();
        String queue = Broker.newName("foreign");
        List<Xid> xids = List.of(xid(4711, "other"), xid(0x41534e54, "odd"), xid(0x41534e54, "00000000000000ff-1-1"));
        try (XAConnection connection = kind.xaFactory(broker.url).createXAConnection()) {
            XASession session = connection.createXASession();
            XAResource xa = session.getXAResource();
            xa.setTransactionTimeout(3);
            for (Xid xid : xids) {
                xa.start(xid, XAResource.TMNOFLAGS);
                session.createProducer(session.createQueue(queue)).send(session.createTextMessage("kept"));
                xa.end(xid, XAResource.TMSUCCESS);
                xa.prepare(xid);
            }
            try (Assent assent = Assent.open()) {
                broker.register(assent);
                Group.awaitResource(broker.resource, "up");
                Thread.sleep(6000); // Let the timeout, several scans and the silence_timeout pass.
                Group.awaitNoTransactions();
            }
            for (Xid xid : xids) {
                xa.commit(xid, false);
            }
        }
        broker.assertHolds(queue, "kept", "kept", "kept");
    }

    @ParameterizedTest
    @EnumSource
    void anInstanceOnTheWrongBrokerLosesNothing(Kind kind) throws Exception {
        Broker right = kind.broker();
        Trial trial = new Trial(right).send(5);
        trial.runUntil("decided").kill();
        try (Broker wrong = new Broker(kind).start(); Assent assent = Assent.open()) {
            String id = find("\"id\":\"([^\"]+)\"", Group.listTransactions());
            new AssentConnectionFactory(assent, right.resource, kind.xaFactory(wrong.url));
            if (kind == Kind.ARTEMIS) {
                Stage.eventually("the operator sees the cause",
                        () -> Stage.txadmin("--json", "show", id).contains("check its connection factory"));
            } else {
                Group.awaitNoTransactions(); // Classic shows no identity, so its "not found" is trusted.
            }
        }
        assertThat(right.countPrepared()).isOne();
        trial.finish();
    }

    @Test
    void reportsAHeuristicRollback() throws Exception {
        Broker broker = Kind.ARTEMIS.broker();
        Trial trial = new Trial(broker).send(5);
        trial.runUntil("decided").kill();
        broker.jvm.sendLine();
        broker.jvm.await("rolled back by hand");
        try (Assent assent = Assent.open()) {
            broker.register(assent);
            trial.awaitNothingPrepared(); // The broker lists the branch until Assent lets it forget the outcome.
            String id = find("\"id\":\"([^\"]+)\"", Group.listTransactions());
            assertThat(Stage.txadmin("show", id)).contains("heuristic rollback", "XA_HEURRB");
            Stage.txadmin("forget", "--yes", id);
            Group.awaitNoTransactions();
        }
    }

    @ParameterizedTest
    @EnumSource
    void aFrozenBrokerBlocksNeitherRecoveryNorTheClose(Kind kind) throws Exception {
        Broker broker = kind.broker();
        Assent assent = Assent.open();
        AssentConnectionFactory factory = broker.register(assent);
        new JmsTemplate(factory).convertAndSend(Broker.newName("queue"), "opens the pools");
        Group.awaitResource(broker.resource, "up");
        Stage.Pause pause = broker.jvm.pause();
        try (pause; assent; factory) {
            awaitError("the broker does not answer");
        }
        Stage.eventually("the threads end", () -> countThreads(broker) == 0);
    }

    @Test
    void anEndlessFailoverLeaksNoThreads() throws Exception {
        Broker broker = new Broker(Kind.CLASSIC);
        broker.url = "failover:" + broker.address();
        try (Assent assent = Assent.open()) {
            broker.register(assent);
            Group.awaitResource(broker.resource, "down");
            Thread.sleep(4000); // Let several scans pass.
            assertThat(countThreads(broker)).isEqualTo(2);
        }
        Stage.eventually("the threads end", () -> countThreads(broker) == 0);
    }

    private static void awaitError(String text) {
        Stage.eventually("the operator sees " + text, () -> Stage.txadmin("--json", "resources").contains(text));
    }

    @ParameterizedTest
    @EnumSource
    void showsAWrongPassword(Kind kind) throws Exception {
        try (Assent assent = Assent.open()) {
            new AssentConnectionFactory(assent, kind.broker().resource, kind.xaFactory(kind.broker().url, "wrong"));
            awaitError(kind.choose("Unable to validate user", "password is invalid"));
        }
    }

    @ParameterizedTest
    @EnumSource
    void recoversOverTlsWithAHostName(Kind kind) throws Exception {
        Path keys = Jvm.TEMPORARY.resolve("broker.p12");
        if (!Files.exists(keys)) {
            assertThat(new ProcessBuilder(Jvm.tool("keytool"), "-genkeypair", "-keyalg", "EC", "-dname", "CN=localhost",
                    "-ext", "san=dns:localhost", "-keystore", "" + keys, "-storepass", Kind.PASSWORD).start().waitFor())
                    .isZero();
        }
        // Classic's URL cannot name the trusted certificates.
        System.setProperty("javax.net.ssl.trustStore", "" + keys);
        System.setProperty("javax.net.ssl.trustStorePassword", Kind.PASSWORD);
        try (Broker broker = new Broker(kind)) {
            broker.start("-Djavax.net.ssl.keyStore=" + keys, "-Djavax.net.ssl.keyStorePassword=" + Kind.PASSWORD);
            broker.url = kind.choose("tcp://localhost:%d?sslEnabled=true", "ssl://localhost:%d").formatted(broker.port);
            new Trial(broker).killInstanceAt("decided");
        }
    }

    @ParameterizedTest
    @EnumSource
    void anIdleListenerCostsOnlyHeartbeats(Kind kind) throws Exception {
        try (Instance instance = new Trial(kind.broker()).open()) {
            instance.listen(4);
            Group.awaitResource(kind.broker().resource, "up");
            long decisions = readStatus("committed") + readStatus("aborted");
            // Try again after more entries, because the sessions of earlier tests may still expire.
            Stage.eventually("50 polls add only one heartbeat's acknowledgements to the log", () -> {
                long before = readStatus("last_index");
                long polls = instance.stats().committed();
                Stage.eventually("the listener polls", () -> instance.stats().committed() >= polls + 50);
                return readStatus("last_index") <= before + 1;
            });
            assertThat(readStatus("committed") + readStatus("aborted")).isEqualTo(decisions);
        }
    }

    private static long readStatus(String name) {
        return Long.parseLong(find("\"" + name + "\":\\s*(\\d+)", Stage.txadmin("--json", "status")));
    }
}
