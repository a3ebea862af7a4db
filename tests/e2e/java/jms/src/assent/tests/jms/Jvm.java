package assent.tests.jms;

import static org.assertj.core.api.Assertions.assertThat;

import assent.tests.Stage;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;

/** Another Java process, whose output goes to a file. */
final class Jvm implements AutoCloseable {
    static final Path TEMPORARY = Path.of(System.getenv("TMPDIR"));

    private final Path log = Files.createTempFile(TEMPORARY, "jvm", ".log");
    private final Process process;
    private int commands;

    Jvm(String classPath, Map<String, String> environment, List<String> arguments) throws IOException {
        ProcessBuilder java = new ProcessBuilder(tool("java"), "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
                "-XX:-UsePerfData", "-Xmx512m", "--enable-native-access=ALL-UNNAMED", "-Djava.io.tmpdir=" + TEMPORARY,
                "--sun-misc-unsafe-memory-access=allow", // Artemis cannot read its pages without it.
                "-classpath", classPath);
        System.getProperties().stringPropertyNames().stream().filter(name -> name.startsWith("javax.net.ssl."))
                .forEach(name -> java.command().add("-D" + name + "=" + System.getProperty(name)));
        java.command().addAll(arguments);
        java.environment().putAll(environment);
        process = java.redirectErrorStream(true).redirectOutput(log.toFile()).start();
    }

    static String tool(String name) {
        return Path.of(System.getProperty("java.home"), "bin", name).toString();
    }

    String output() throws IOException {
        return Files.readString(log, StandardCharsets.ISO_8859_1);
    }

    void await(String text) throws IOException {
        Stage.eventually(log + " has " + text, () -> !process.isAlive() || output().contains(text));
        assertThat(output()).contains(text);
    }

    void sendLine() throws IOException {
        process.getOutputStream().write('\n');
        process.getOutputStream().flush();
    }

    /** Gives a broker's launcher a command, and returns the answer. */
    String ask(String command) throws IOException {
        process.getOutputStream().write(command.getBytes(StandardCharsets.UTF_8));
        sendLine();
        String label = "answer " + ++commands + ": ";
        await(label);
        return output().split(label)[1].split(";")[0];
    }

    Stage.Pause pause() {
        return Stage.pause(Long.toString(process.pid()));
    }

    /** Waits until the process has stopped itself. */
    Stage.Pause awaitPause() {
        return Stage.awaitPause(Long.toString(process.pid()));
    }

    /** Sends SIGTERM, and waits. */
    void stop() {
        process.toHandle().destroy();
        process.onExit().join();
    }

    void kill() {
        process.destroyForcibly().onExit().join();
    }

    @Override
    public void close() {
        kill();
    }
}
