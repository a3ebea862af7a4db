package assent.tests.jms;

import assent.tests.Stage;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;

/** The stage's three coordinators. */
final class Group {
    private Group() {}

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
