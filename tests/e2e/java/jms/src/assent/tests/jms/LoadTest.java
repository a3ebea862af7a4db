package assent.tests.jms;

import assent.Action;
import assent.tests.Stage;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Disturbs two instances while several consumers in each are at work. */
@Tag("trial")
class LoadTest {
    private static final int MESSAGES = 400;

    private static void run(Trial trial, Action<?> disturbance) throws Exception {
        trial.send(MESSAGES);
        try (Instance first = trial.open(); Instance second = trial.open()) {
            first.listen(3);
            second.listen(3);
            trial.awaitRows(20);
            disturbance.run();
            trial.awaitEnd();
        }
        trial.assertExactlyOnce();
    }

    @ParameterizedTest
    @EnumSource
    void snapshots(Kind kind) throws Exception {
        Trial trial = new Trial(kind.broker());
        run(trial, () -> {
            for (int i = 0; i < 10; i++) {
                trial.send(20);
                Stage.eventually("a snapshot opens", () -> Stage.txadmin(
                        "snapshot", "--without", "bank_m", "--", "echo", "read {resource}").contains("read bank_a"));
            }
        });
    }

    @ParameterizedTest
    @EnumSource
    void theBrokerRestarts(Kind kind) throws Exception {
        Broker broker = kind.broker();
        run(new Trial(broker), () -> {
            broker.jvm.kill();
            broker.start();
        });
    }

    @ParameterizedTest
    @EnumSource
    void theBrokerFailsOver(Kind kind) throws Exception {
        try (Broker primary = new Broker(kind); Broker backup = new Broker(kind, primary.folder)) {
            primary.start("-Dpartner=" + backup.port);
            backup.launch("-Dpartner=" + primary.port, "-Dbackup=true");
            if (kind == Kind.ARTEMIS) {
                backup.jvm.await("broker ready");
            }
            String both = "(" + primary.address() + "," + backup.address() + ")";
            primary.url = kind.choose(both + "?ha=true&reconnectAttempts=-1&retryInterval=200&callTimeout=10000",
                    "failover:" + both + "?maxReconnectDelay=200&" + Broker.REDELIVERY);
            run(new Trial(primary), primary.jvm::kill);
        }
    }
}
