package assent.tests.jms;

import assent.Action;
import assent.tests.Stage;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;

/** Disturbs two instances while several consumers in each are at work. */
@Tag("trial")
class LoadTest {
    private static final int MESSAGES = 200;
    private static final int RESTARTS = 12;

    private static String reconnectingUrl(Kind kind, String addresses) {
        return kind.choose("(%s)?ha=true&reconnectAttempts=-1&retryInterval=200&callTimeout=10000",
                "failover:(%s)?maxReconnectDelay=200&" + Broker.REDELIVERY).formatted(addresses);
    }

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
                        "snapshot", "--without", "bank_m", "--", "echo", "read {resource} {snapshot}")
                        .contains("read bank_a"));
            }
        });
    }

    @ParameterizedTest
    @CsvSource({"CLASSIC, true", "CLASSIC, false", "ARTEMIS, true", "ARTEMIS, false"})
    @Timeout(value = 10, unit = TimeUnit.MINUTES)
    void theBrokerRestartsOften(Kind kind, boolean reconnects) throws Exception {
        try (Broker broker = new Broker(kind).start()) {
            if (reconnects) {
                broker.url = reconnectingUrl(kind, broker.address());
            }
            Trial trial = new Trial(broker);
            run(trial, () -> {
                for (int i = 0; i < RESTARTS; i++) {
                    broker.jvm.kill();
                    broker.start();
                    trial.send(100);
                    trial.awaitRows(MESSAGES + 100 * i);
                }
            });
        }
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
            primary.url = reconnectingUrl(kind, primary.address() + "," + backup.address());
            run(new Trial(primary), primary.jvm::kill);
        }
    }
}
