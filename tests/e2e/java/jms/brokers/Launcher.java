package assent.brokers;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.Objects;
import java.util.concurrent.Callable;

/**
 * {@code Launcher artemis|classic FOLDER PORT} runs a broker on 127.0.0.1 for the user "app" with the password
 * "secret", and prints "broker ready". It dies when its input ends. A line of input makes Artemis roll back all
 * prepared branches.
 */
public final class Launcher {
    static final String USER = "app";
    static final String PASSWORD = "secret";

    /** If it is set, the broker requires TLS. */
    static final String KEY_STORE = System.getProperty("javax.net.ssl.keyStore");

    /** The port of a second broker with the same folder, or null. */
    static final String PARTNER = System.getProperty("partner");

    static final boolean IS_BACKUP = Boolean.getBoolean("backup");

    private Launcher() {}

    public static void main(String[] arguments) {
        try {
            serve(arguments[0], Path.of(arguments[1]), Integer.parseInt(arguments[2]));
        } catch (Exception | Error e) {
            e.printStackTrace();
        }
        Runtime.getRuntime().halt(0);
    }

    private static void serve(String kind, Path folder, int port) throws Exception {
        Callable<?> rollBack = null;
        if (kind.equals("artemis")) {
            rollBack = Artemis.start(folder, port);
        } else {
            Classic.start(folder, port);
        }
        System.out.println("broker ready");
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        while (input.readLine() != null) {
            Objects.requireNonNull(rollBack, "only Artemis takes commands").call();
            System.out.println("rolled back by hand");
        }
    }
}
