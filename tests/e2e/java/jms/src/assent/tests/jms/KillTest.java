package assent.tests.jms;

import static org.assertj.core.api.Assertions.assertThat;

import assent.Action;
import assent.tests.Stage;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.MethodSource;

/** Kills each part in the middle of a commit. No message may be lost or duplicated, and no hazard reported. */
class KillTest {
    static Stream<Arguments> steps() {
        return forEachKind("before_prepare", "one_prepared", "all_prepared", "commit_sent", "decided", "one_committed",
                "all_committed");
    }

    static Stream<Arguments> leadersSteps() {
        return forEachKind("commit_received", "applied", "answered");
    }

    private static Stream<Arguments> forEachKind(String... steps) {
        return Stream.of(Kind.values()).flatMap(kind -> Stream.of(steps).map(step -> Arguments.of(kind, step)));
    }

    @ParameterizedTest
    @CsvSource({"ARTEMIS, decided", "CLASSIC, all_prepared"})
    void aSurvivorRecovers(Kind kind, String step) throws Exception {
        new Trial(kind.broker()).killInstanceAt(step);
    }

    @Tag("trial")
    @ParameterizedTest
    @MethodSource("steps")
    void instance(Kind kind, String step) throws Exception {
        new Trial(kind.broker()).killInstanceAt(step);
    }

    @Tag("trial")
    @ParameterizedTest
    @MethodSource("steps")
    void broker(Kind kind, String step) throws Exception {
        Broker broker = kind.broker();
        interrupt(broker, step, broker.jvm::kill, broker::start);
    }

    @Tag("trial")
    @ParameterizedTest
    @MethodSource("steps")
    void leader(Kind kind, String step) throws Exception {
        interrupt(kind.broker(), step, () -> Group.kill("leader"), () -> { });
    }

    private static void interrupt(Broker broker, String step, Action<?> kill, Action<?> restart) throws Exception {
        Trial trial = new Trial(broker).send(10);
        try (Instance second = trial.open(); Jvm first = trial.runUntil(step)) {
            Stage.Pause pause = first.awaitPause();
            kill.run();
            pause.resume();
            restart.run();
            second.listen(1);
            trial.awaitEnd();
        }
        trial.assertExactlyOnce();
    }

    @Tag("trial")
    @ParameterizedTest
    @MethodSource("leadersSteps")
    void leaderAtItsOwnStep(Kind kind, String step) throws Exception {
        long crashes = Group.countCrashes("coord." + step);
        Group.kill("all ASSENT_CRASH=coord." + step + ":6=kill");
        Trial trial = new Trial(kind.broker()).send(16);
        try (Instance first = trial.open(); Instance second = trial.open()) {
            first.listen(2);
            second.listen(2);
            trial.awaitEnd();
        } finally {
            Group.kill("all");
        }
        assertThat(Group.countCrashes("coord." + step)).isGreaterThan(crashes);
        trial.assertExactlyOnce();
    }

    @Tag("trial")
    @ParameterizedTest
    @CsvSource({"ARTEMIS, all_prepared", "CLASSIC, decided"})
    void withMariadb(Kind kind, String step) throws Exception {
        new Trial(kind.broker(), Stage.M, Stage.M.url()).killInstanceAt(step);
    }

    @Tag("trial")
    @ParameterizedTest
    @CsvSource({"ARTEMIS, decided", "CLASSIC, all_prepared"})
    void behindPgbouncer(Kind kind, String step) throws Exception {
        String url = Stage.A.url().replaceFirst(":\\d+/", ":" + Stage.variable("PGBOUNCER_PORT") + "/");
        new Trial(kind.broker(), Stage.A, url + "&prepareThreshold=0").send(50).killInstanceAt(step);
    }
}
