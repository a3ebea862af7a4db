package assent.tests;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.Callable;

/** The servers and daemons of tests/e2e/stage. All tests share them, and run one at a time. */
public final class Stage {
    /** A limit for waits that must end. */
    public static final Duration PATIENCE = Duration.ofMinutes(3);

    /** PostgreSQL. */
    public static final Bank A = Driver.PGJDBC.bank();

    /** Another PostgreSQL. */
    public static final Bank B = new Bank("bank_b", Driver.PGJDBC);

    /** MariaDB or MySQL, with Connector/J. */
    public static final Bank M = Driver.CONNECTOR_J.bank();

    /** A stopped daemon. */
    public interface Pause extends AutoCloseable {
        /** Lets it run on. A second call does no harm. */
        void resume();

        @Override
        default void close() {
            resume();
        }
    }

    private Stage() {}

    /** Returns the variable STAGE_{@code name}. */
    public static String variable(String name) {
        return Objects.requireNonNull(System.getenv("STAGE_" + name), "STAGE_" + name + " is unset");
    }

    /** Returns whether MySQL stands in for MariaDB. */
    public static boolean isMySql() {
        return variable("BANK_M_KIND").equals("mysql");
    }

    /** Resets the accounts of all banks. */
    public static void reset() {
        List.of(A, B, M).forEach(Bank::reset);
    }

    /** Waits until a condition holds. {@code what} completes the sentence "Waited in vain until". */
    public static void eventually(String what, Callable<Boolean> condition) {
        long deadline = System.nanoTime() + PATIENCE.toNanos();
        try {
            for (long pauseMs = 5; !condition.call(); pauseMs = Math.min(2 * pauseMs, 200)) {
                if (System.nanoTime() - deadline > 0) {
                    throw new AssertionError("Waited in vain until " + what);
                }
                Thread.sleep(pauseMs);
            }
        } catch (Exception e) {
            throw new AssertionError("Failed while waiting until " + what, e);
        }
    }

    /** Stops the coordinator. */
    public static Pause pauseCoordinator() {
        return pause(variable("COORDINATOR_PID"));
    }

    /** Stops the banks' agent. */
    public static Pause pauseAgent() {
        return pause(variable("AGENT_PID"));
    }

    /** Runs txadmin as the operator, and returns its output, even if it fails. */
    public static String txadmin(String... arguments) {
        List<String> command = new ArrayList<>(List.of(System.getenv("ASSENT_BUILD") + "/txadmin"));
        command.addAll(List.of(arguments));
        ProcessBuilder txadmin = new ProcessBuilder(command);
        txadmin.environment().put("ASSENT_IDENTITY", variable("OPERATOR_KEY"));
        return outputOf(txadmin);
    }

    static void awaitResources() {
        int resources = Integer.parseInt(variable("RESOURCES"));
        eventually("the resources are up", () -> txadmin("resources").split(" up ", -1).length > resources);
    }

    /** Stops a process. */
    public static Pause pause(String pid) {
        signal("STOP", pid);
        return awaitPause(pid);
    }

    /** Waits until a process is stopped. */
    public static Pause awaitPause(String pid) {
        eventually("the daemon stops", () -> Files.readString(Path.of("/proc", pid, "stat")).contains(") T "));
        return () -> signal("CONT", pid);
    }

    private static void signal(String name, String pid) {
        outputOf(new ProcessBuilder("sh", "-c", "kill -" + name + " " + pid));
    }

    private static String outputOf(ProcessBuilder command) {
        try {
            Process process = command.redirectErrorStream(true).start();
            String output = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
            process.onExit().join();
            return output;
        } catch (IOException e) {
            throw new AssertionError("Cannot run " + command.command(), e);
        }
    }
}
