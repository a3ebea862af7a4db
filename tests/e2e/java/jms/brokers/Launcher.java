package assent.brokers;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;

/**
 * {@code Launcher artemis|classic FOLDER PORT} runs a broker on 127.0.0.1 for the user "app" with the password
 * "secret", and prints "broker ready". It dies when its input ends. Each line of input is a command, which it answers
 * with "answer NUMBER: VALUE;". An empty line makes Artemis roll back all prepared branches.
 */
public final class Launcher {
    static final String USER = "app";
    static final String PASSWORD = "secret";

    /** If it is set, the broker requires TLS. */
    static final String KEY_STORE = System.getProperty("javax.net.ssl.keyStore");

    /** The port of a second broker with the same folder, or null. */
    static final String PARTNER = System.getProperty("partner");

    static final boolean IS_BACKUP = Boolean.getBoolean("backup");

    /** DEFAULTS for the broker's built-in settings, CAREFUL for those that keep more messages, or TESTS. */
    static final String SETTINGS = System.getProperty("settings", "TESTS");

    /** A running broker. */
    interface Operator {
        /** Runs a command on the named destination, and returns its answer. */
        Object run(String verb, String name) throws Exception;
    }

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
        Operator operator = kind.equals("artemis") ? Artemis.start(folder, port) : Classic.start(folder, port);
        System.out.println("broker ready");
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        int number = 0;
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            if (line.isEmpty()) {
                operator.run("roll-back", "");
                System.out.println("rolled back by hand");
            } else {
                String[] words = line.split(" ");
                Object answer = operator.run(words[0], words[words.length - 1]);
                System.out.println("answer " + ++number + ": " + answer + ";");
            }
        }
    }
}
