package assent.tests.jms;

import assent.Assent;
import assent.Options;
import assent.internal.xa.BranchId;
import assent.jms.AssentConnectionFactory;
import assent.tests.Stage;
import jakarta.jms.MessageProducer;
import jakarta.jms.XAConnection;
import jakarta.jms.XASession;
import java.time.Duration;
import java.util.Set;
import java.util.concurrent.atomic.AtomicInteger;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;

/** Recovery from a broker that is slow, or has many prepared branches. */
@Tag("trial")
class BacklogTest {
    private static final long SLOW_MS = 2500; // longer than recovery waits for an answer

    private final String queue = Broker.newName("backlog");
    private final AtomicInteger lists = new AtomicInteger();
    private final AtomicInteger rollbacks = new AtomicInteger();

    /** Prepares branches in the client's name, for which it never requests a commit. */
    private void prepare(Broker broker, Assent assent, int count) throws Exception {
        assent.userTransaction().begin();
        String[] id = assent.transaction().id().split("-");
        assent.userTransaction().rollback();
        try (XAConnection connection = broker.kind.xaFactory(broker.url).createXAConnection()) {
            XASession session = connection.createXASession();
            XAResource xa = session.getXAResource();
            MessageProducer producer = session.createProducer(session.createQueue(queue));
            for (int i = 1; i <= count; i++) {
                Xid xid = new BranchId(id[0] + "-" + id[1] + "-" + (Long.parseLong(id[2]) + i), id[3] + "-1");
                xa.start(xid, XAResource.TMNOFLAGS);
                producer.send(session.createTextMessage("undone"));
                xa.end(xid, XAResource.TMSUCCESS);
                xa.prepare(xid);
            }
        }
    }

    /** Returns the seconds from an instance's start until it has rolled back all branches. */
    private double recover(Kind kind, int count, Set<String> slowCalls) throws Exception {
        Options hasty = Options.builder().transactionTimeout(Duration.ofMillis(500)).build();
        try (Broker broker = new Broker(kind).start(); Assent assent = Assent.open(hasty)) {
            prepare(broker, assent, count);
            long startNs = System.nanoTime();
            new AssentConnectionFactory(assent, broker.resource, Hook.wrap(broker, (method, call) -> {
                Object result = call.call();
                lists.addAndGet(method.equals("recover") ? 1 : 0);
                rollbacks.addAndGet(method.equals("rollback") ? 1 : 0);
                Thread.sleep(slowCalls.contains(method) ? SLOW_MS : 0);
                return result;
            }));
            Stage.eventually("all branches are rolled back", () -> rollbacks.get() >= count);
            double seconds = (System.nanoTime() - startNs) / 1e9;
            Group.awaitNoTransactions();
            broker.assertHolds(queue);
            return seconds;
        }
    }

    @ParameterizedTest
    @CsvSource({"ARTEMIS, recover rollback", "CLASSIC, recover", "CLASSIC, rollback"})
    void aSlowBrokerIsRecovered(Kind kind, String slowCalls) throws Exception {
        recover(kind, 3, Set.of(slowCalls.split(" ")));
    }

    @ParameterizedTest
    @EnumSource
    void tenThousandBranchesAreRecovered(Kind kind) throws Exception {
        double seconds = recover(kind, 10_000, Set.of());
        System.out.printf("%s: 10,000 branches are recovered after %.1f s and %d lists%n", kind, seconds, lists.get());
    }
}
