package assent.tests.jms;

import static assent.tests.jms.Case.Result.DEAD_LETTER;
import static assent.tests.jms.Case.Result.KEPT;
import static assent.tests.jms.Case.Result.LOST;
import static assent.tests.jms.Case.Result.REFUSED;
import static assent.tests.jms.Case.Result.SURPLUS;
import static org.assertj.core.api.Assertions.assertThat;

import assent.tests.jms.Round.Moment;
import assent.tests.jms.Round.Settings;
import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import org.slf4j.LoggerFactory;

/** Restarts each broker around the commit, for every way to send and to receive. */
@Tag("matrix")
class MatrixTest {
    /** Both clients would print a stack trace for each branch whose broker has died. */
    @BeforeAll
    static void silenceClients() {
        ((Logger) LoggerFactory.getLogger("org.apache.activemq")).setLevel(Level.OFF);
    }

    static Stream<Arguments> artemis() {
        return Stream.of(Settings.values())
                .flatMap(settings -> Stream.of(Moment.values()).map(moment -> Arguments.of(settings, moment)));
    }

    static Stream<Arguments> classic() {
        return artemis().filter(round -> round.get()[1] != Moment.SWEPT);
    }

    /** The guide must list each case that is neither kept nor refused, under "What a broker can still lose". */
    private static Case.Result expect(Case c, Settings settings, Moment moment) {
        boolean isBareArtemis = c.broker.kind == Kind.ARTEMIS && settings == Settings.DEFAULTS;
        boolean isRefused = switch (c.way.name()) {
            case "send auto-created queue with a backlog",
                    "send auto-created queue with a consumer",
                    "send auto-created queue whose consumer leaves" -> isBareArtemis;
            case "send scheduled and due", "send scheduled for later" -> c.broker.kind == Kind.CLASSIC;
            case "receive non-durable subscription" -> true;
            default -> false;
        };
        if (isRefused) {
            return REFUSED;
        }
        return switch (c.toString()) {
            case "send non-persistent, commit",
                    "send non-persistent, durable subscription, commit",
                    "receive non-persistent, rollback",
                    "receive non-persistent, durable subscription, rollback",
                    "send non-durable subscription, commit",
                    "send temporary queue, commit" ->
                    moment.restarts() ? LOST : KEPT;
            case "send expires before the outcome, commit",
                    "send expires before it is read, commit",
                    "receive expires before the outcome, rollback" ->
                    isBareArtemis ? LOST : DEAD_LETTER;
            default -> KEPT;
        };
    }

    /** Artemis may deliver its last page again if it is killed while it removes that page. The guide says so. */
    private static boolean mayRepeat(Case c, Moment moment) {
        boolean isKilledAfterCommit =
                moment == Moment.ANSWERED || moment == Moment.ANSWER_LOST || moment == Moment.REPEATEDLY;
        return c.broker.kind == Kind.ARTEMIS && c.commits && c.way.name().startsWith("receive paged")
                && isKilledAfterCommit;
    }

    @ParameterizedTest
    @MethodSource
    void artemis(Settings settings, Moment moment) throws Exception {
        check(Kind.ARTEMIS, settings, moment);
    }

    @ParameterizedTest
    @MethodSource
    void classic(Settings settings, Moment moment) throws Exception {
        check(Kind.CLASSIC, settings, moment);
    }

    private static void check(Kind kind, Settings settings, Moment moment) throws Exception {
        List<String> differences = new ArrayList<>();
        new Round(new Broker(kind), settings, moment).play().forEach((c, result) -> {
            Case.Result expected = expect(c, settings, moment);
            if (result != expected && !(result == SURPLUS && mayRepeat(c, moment))) {
                differences.add(c + ": " + result + " instead of " + expected);
            }
        });
        assertThat(differences).isEmpty();
    }
}
