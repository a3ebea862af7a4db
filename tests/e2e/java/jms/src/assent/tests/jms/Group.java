package assent.tests.jms;

import static org.assertj.core.api.Assertions.assertThat;

import assent.tests.Stage;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;

/** The stage's three coordinators. */
final class Group {
    private static List<Stage.Pause> pauses = List.of();

    private Group() {}

    /** Stops the stage's coordinators until {@link #thaw}. The stage runs this JVM through timeout(1). */
    static void freeze() {
        pauses = ProcessHandle.current().parent().flatMap(ProcessHandle::parent).orElseThrow().children()
                .filter(child -> child.info().command().orElse("").endsWith("/txcoordd"))
                .map(child -> Stage.pause("" + child.pid()))
                .toList();
        assertThat(pauses).hasSize(3);
    }

    static void thaw() {
        pauses.forEach(Stage.Pause::close);
    }

    /** Has the stage kill coordinators, which it then starts again; see stage.c. */
    static void kill(String request) throws IOException {
        Path file = Path.of(Stage.variable("KILL_FILE"));
        Files.move(Files.writeString(file.resolveSibling("kill.new"), request), file);
        Stage.eventually("the stage has killed " + request, () -> !Files.exists(file));
    }

    static long countCrashes(String point) throws IOException {
        long count = 0;
        for (int id = 1; id <= 3; id++) {
            Path log = Path.of(Stage.variable("KILL_FILE")).resolveSibling("node_" + id + ".log");
            count += Files.readAllLines(log).stream().filter(line -> line.contains("crash point " + point)).count();
        }
        return count;
    }

    /** Waits until txadmin shows an instance of the resource as "up" or "down". */
    static void awaitResource(String resource, String state) {
        Stage.eventually(resource + " is " + state, () -> Stage.txadmin("resources").lines()
                .anyMatch(line -> line.startsWith(resource + " ") && line.contains(" " + state + " ")));
    }

    static String listTransactions() {
        return Stage.txadmin("--json", "transactions").replaceAll("\\s", "");
    }

    /** Waits until no transaction is unfinished. A hazard would stay in the list. */
    static void awaitNoTransactions() {
        try {
            Stage.eventually("no transaction is left", () -> listTransactions().contains("\"transactions\":[]"));
        } catch (AssertionError e) {
            throw new AssertionError(Stage.txadmin("transactions"), e);
        }
    }
}
