import assent.Assent;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Arrays;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.IntConsumer;
import javax.sql.DataSource;

/** One run of the scripts that paths/worker.py describes. It uses JDBC and JTA without Spring. */
final class Replay implements IntConsumer {
    private static final Map<String, List<List<Step>>> SCRIPTS = new ConcurrentHashMap<>();

    private final Map<Integer, Iterator<List<Step>>> rests = new ConcurrentHashMap<>();
    private final Assent assent; // null in the variant "plain"
    private final List<Bank> banks;
    private final List<DataSource> pools;
    private final String workload;
    private final boolean usesAgents;

    private record Step(int index, String sql) {
        Step(String field) {
            this(field.charAt(0) - '0', field.substring(2));
        }
    }

    Replay(Setup setup, List<Bank> banks, List<DataSource> pools, String workload, String variant) {
        this.assent = setup instanceof AssentSetup ours ? ours.assent : null;
        this.banks = banks;
        this.pools = pools;
        this.workload = workload;
        this.usesAgents = variant.equals("agents");
    }

    private static List<List<Step>> readScript(String name) {
        try {
            return Files.readAllLines(Path.of(System.getenv("BENCH_FOLDER"), name)).stream()
                    .map(line -> Arrays.stream(line.split("\t")).map(Step::new).toList())
                    .toList();
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    /** Makes a client's next transaction. */
    @Override
    public void accept(int number) {
        List<List<Step>> script = SCRIPTS.computeIfAbsent(workload + "." + number, Replay::readScript);
        List<Step> steps = rests.computeIfAbsent(number, _ -> script.iterator()).next();
        try {
            if (assent == null) {
                execute(steps);
                return;
            }
            assent.userTransaction().begin();
            if (usesAgents) {
                steps.forEach(step -> assent.transaction().execute(banks.get(step.index).resource, step.sql));
            } else {
                execute(steps);
            }
            assent.userTransaction().commit();
        } catch (Exception e) {
            throw new IllegalStateException(e);
        }
    }

    private void execute(List<Step> steps) throws SQLException {
        Map<Integer, Connection> connections = new LinkedHashMap<>();
        for (Step step : steps) {
            if (!connections.containsKey(step.index)) {
                connections.put(step.index, pools.get(step.index).getConnection());
                if (assent == null) {
                    connections.get(step.index).setAutoCommit(false);
                }
            }
            try (Statement statement = connections.get(step.index).createStatement()) {
                ResultSet rows = statement.execute(step.sql) ? statement.getResultSet() : null;
                while (rows != null && rows.next()) {
                    rows.getString(1);
                }
            }
        }
        for (Connection connection : connections.values()) {
            if (assent == null) {
                connection.commit();
            }
            connection.close();
        }
    }
}
