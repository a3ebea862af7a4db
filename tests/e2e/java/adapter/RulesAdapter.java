package assent.adapter;

import assent.Assent;
import assent.AssentException;
import assent.Call;
import assent.LockMode;
import assent.NamedLock;
import assent.Vote;
import assent.testing.TestingAssent;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.transaction.Transaction;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.function.BiFunction;
import javax.sql.DataSource;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;
import tools.jackson.databind.node.ObjectNode;

/** Runs the programs of tests/e2e/rules with the driver that the argument names. */
public final class RulesAdapter {
    private static final JsonMapper JSON = new JsonMapper();
    private static final int POOL_SIZE = 16;
    private static final int MEETING_PATIENCE_S = 45; // longer than HikariCP waits, and shorter than the test does

    private final Assent assent;
    private final Library library;
    private final Set<JsonNode> reached = Collections.newSetFromMap(new IdentityHashMap<>());
    private final List<String> seen = new ArrayList<>();
    private final List<Exception> caught = Collections.synchronizedList(new ArrayList<>());
    private String value = "";
    private int runs;
    private CyclicBarrier meeting;

    /** The error of the step "fail". */
    private static final class ProgramError extends Exception {
        private static final long serialVersionUID = 1;
    }

    RulesAdapter(Library library) {
        this.assent = library.assent;
        this.library = library;
    }

    public static void main(String[] arguments) throws Exception {
        serve(arguments[0], Library::new);
    }

    /** Answers each line of the input. */
    static void serve(String driver, BiFunction<Assent, Map<String, DataSource>, Library> open) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        JsonNode setup = JSON.readTree(input.readLine());
        try (Assent assent = setup.get("testing").asBoolean() ? new TestingAssent() : Assent.open()) {
            Map<String, DataSource> banks = new HashMap<>();
            int poolSize = setup.path("pool_size").asInt(POOL_SIZE);
            setup.get("ports").forEachEntry((resource, port) ->
                    banks.put(resource, assent.dataSource(resource, openPool(driver, port.asInt(), poolSize))));
            banks.remove("jobs"); // Java integrates no queue.
            Library library = open.apply(assent, banks);
            System.out.println(JSON.valueToTree(library.start(setup)).toString());
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                System.out.println(new RulesAdapter(library).answer(JSON.readTree(line)));
            }
        }
    }

    private static DataSource openPool(String driver, int port, int size) {
        String address = "://127.0.0.1:" + port + "/bank?user=app";
        HikariDataSource pool = new HikariDataSource();
        pool.setJdbcUrl(switch (driver) {
            case "pgjdbc" -> "jdbc:postgresql" + address + "&sslmode=disable";
            case "connectorj" -> "jdbc:mysql" + address + "&sslMode=DISABLED&allowMultiQueries=true";
            case "mariadb" -> "jdbc:mariadb" + address + "&sslMode=disable&allowMultiQueries=true";
            default -> throw new IllegalArgumentException("unknown driver: " + driver);
        });
        pool.setMinimumIdle(0);
        pool.setMaximumPoolSize(size);
        return pool;
    }

    private ObjectNode answer(JsonNode program) {
        ObjectNode answer = JSON.createObjectNode().putNull("error").put("message", "");
        try {
            runAll(program);
        } catch (Exception e) {
            answer.put("error", classify(e)).put("message", e.toString());
        }
        seen.forEach(answer.put("runs", runs).putArray("seen")::add);
        return answer;
    }

    private static String classify(Exception failure) {
        for (Throwable cause = failure; cause != null; cause = cause.getCause()) {
            if (cause instanceof AssentException own) {
                return own.mayBeCommitted() ? "unknown" : "assent";
            }
        }
        if (failure instanceof IllegalStateException) { // from retry() inside a transaction
            return "assent";
        }
        return failure instanceof ProgramError ? "program" : "database";
    }

    Void runAll(JsonNode steps) throws Exception {
        for (JsonNode step : steps) {
            run(step);
        }
        return null;
    }

    private void run(JsonNode step) throws Exception {
        JsonNode last = step.get(step.size() - 1);
        switch (step.get(0).asString()) {
            case "transaction" -> library.runTransaction(() -> attempt(last));
            case "inner" -> library.runInnerTransaction(() -> attempt(last));
            case "retry" -> assent.retry(step.get(1).asInt(), () -> {
                runs++;
                runAll(last);
            });
            case "try" -> attempt(last);
            case "once" -> {
                if (reached.add(step)) {
                    runAll(last);
                }
            }
            case "fail" -> throw new ProgramError();
            case "sql" -> library.execute(step.get(1).asString(), fillIn(last));
            case "alone" -> executeAlone(step.get(1).asString(), last.asString());
            case "read" -> read(step.get(1).asString(), fillIn(last));
            case "save" -> library.save(step.get(1).asString(), step.get(2).asInt(), last.asString());
            case "remote" -> assent.transaction().execute(step.get(1).asString(), fillIn(last));
            case "nested" -> runNested(step.get(1).asString(), last);
            case "lock" -> runLocked(step.get(1).asString(), last);
            case "probe" -> seen.add(asStranger(() -> probe(last.asString())));
            case "together" -> runEach(last);
            case "apart" -> runApart(last);
            case "meet" -> meeting.await(MEETING_PATIENCE_S, TimeUnit.SECONDS);
            case "call" -> callService(last);
            default -> library.runStep(step, seen);
        }
    }

    private void executeAlone(String resource, String text) throws Exception {
        Transaction outer = assent.transactionManager().suspend();
        try {
            library.execute(resource, text);
        } finally {
            assent.transactionManager().resume(outer);
        }
    }

    /** Returns the error of the steps, or null. */
    private Exception attempt(JsonNode steps) {
        try {
            runAll(steps);
            return null;
        } catch (Exception e) {
            caught.add(e);
            return e;
        }
    }

    private String fillIn(JsonNode text) {
        return text.asString().replace("{value}", value);
    }

    private void read(String resource, String sql) throws SQLException {
        value = Long.toString(library.read(resource, sql));
        seen.add(value);
    }

    private void runNested(String resource, JsonNode steps) throws Exception {
        try (Connection connection = library.banks.get(resource).getConnection()) {
            Savepoint savepoint = connection.setSavepoint();
            Exception failure = attempt(steps);
            if (failure != null) {
                try {
                    connection.rollback(savepoint);
                    connection.releaseSavepoint(savepoint);
                } catch (SQLException e) {
                    failure.addSuppressed(e);
                }
                throw failure;
            }
            connection.releaseSavepoint(savepoint);
        }
    }

    private void runLocked(String name, JsonNode steps) throws Exception {
        NamedLock lock = assent.lock(name);
        try (lock) {
            runAll(steps);
        }
    }

    private String probe(String name) {
        try {
            assent.lock(name, LockMode.EXCLUSIVE, Duration.ZERO).close();
            return "free";
        } catch (AssentException e) {
            if (e.code() != AssentException.Code.LOCKED) {
                throw e;
            }
            return "locked";
        }
    }

    /** Runs the lists one after the other, because a transaction belongs to one thread. */
    private void runEach(JsonNode lists) throws Exception {
        String inherited = value;
        Exception first = null;
        for (JsonNode steps : lists) {
            Exception failure = attempt(steps);
            first = first == null ? failure : first;
            value = inherited;
        }
        if (first != null) {
            throw first;
        }
    }

    /** Opens connections one by one, because HikariCP may open too few for threads that ask at the same time. */
    private static void fill(DataSource pool, int count) throws SQLException {
        if (count > 0) {
            Connection held = pool.getConnection();
            try (held) {
                fill(pool, count - 1);
            }
        }
    }

    private void runApart(JsonNode lists) throws Exception {
        for (DataSource bank : library.banks.values()) {
            fill(bank.unwrap(HikariDataSource.class), lists.size());
        }
        meeting = new CyclicBarrier(lists.size());
        List<FutureTask<Exception>> tasks = new ArrayList<>();
        for (JsonNode steps : lists) {
            tasks.add(startStranger(() -> attempt(steps)));
        }
        Exception first = null;
        for (FutureTask<Exception> task : tasks) {
            Exception failure = task.get();
            first = first == null ? failure : first;
        }
        if (meeting.isBroken()) {
            caught.forEach(Exception::printStackTrace);
            throw new Exception("a thread has missed a meeting, after these errors: " + caught);
        }
        if (first != null) {
            throw first;
        }
    }

    private void callService(JsonNode steps) throws Exception {
        String own = value;
        Call call = assent.transaction().call("service");
        Vote vote = asStranger(() -> assent.join(call.context(), Set.of(), () -> runAll(steps)));
        value = own;
        call.accept(vote.text().orElse(null));
    }

    /** Runs the work in a thread that inherits nothing, and waits for it. */
    private static <T> T asStranger(Callable<T> work) throws Exception {
        return startStranger(work).get();
    }

    private static <T> FutureTask<T> startStranger(Callable<T> work) {
        FutureTask<T> task = new FutureTask<>(work);
        new Thread(null, task, "stranger", 0, false).start();
        return task;
    }
}
