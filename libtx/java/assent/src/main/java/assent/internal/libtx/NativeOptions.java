package assent.internal.libtx;

import assent.Options;
import java.time.Duration;
import java.util.Optional;

/** Passes the options to libtx. */
final class NativeOptions {
    private static final int NAME_LIMIT = 63;

    private NativeOptions() {}

    static long createClient(Options options) throws Failure {
        // make generate: java_arguments, from libtx/client/options.toml
        byte[][] texts = new byte[16][];
        int[] numbers = new int[16];
        texts[0] = textOption("coordinators", options.coordinators());
        texts[1] = textOption("applicationName", options.applicationName().or(NativeOptions::findProgramName));
        numbers[2] = timeoutOption(Optional.of(options.connectTimeout()));
        numbers[3] = timeoutOption(Optional.of(options.sessionTimeout()));
        numbers[4] = timeoutOption(Optional.of(options.transactionTimeout()));
        numbers[5] = timeoutOption(Optional.of(options.commitTimeout()));
        texts[6] = textOption("identity", options.identity());
        texts[7] = textOption("keys", options.keys());
        numbers[8] = flagOption(options.insecure());
        numbers[9] = switchOption(options.parallelCommit());
        texts[10] = textOption("outage", options.outage());
        numbers[11] = switchOption(options.readOnlySelects());
        texts[12] = textOption("tls", options.tls());
        texts[13] = textOption("tlsCa", options.tlsCa());
        texts[14] = textOption("tlsCert", options.tlsCert());
        texts[15] = textOption("tlsKey", options.tlsKey());
        // end
        return Libtx.clientCreate(texts, numbers);
    }

    private static byte[] textOption(String name, Optional<?> value) {
        return value.map(text -> Utf8.encode(name, text.toString())).orElse(null);
    }

    private static int timeoutOption(Optional<Duration> value) {
        return value.map(time -> (int) time.toMillis()).orElse(0);
    }

    private static int flagOption(boolean isOn) {
        return isOn ? 1 : 0;
    }

    private static int switchOption(Optional<Boolean> value) {
        return value.map(isOn -> isOn ? 1 : -1).orElse(0);
    }

    /** Returns the name of the jar or main class. libtx's own default would be "java" for every program. */
    private static Optional<String> findProgramName() {
        String command = System.getProperty("sun.java.command", "");
        String classPath = System.getProperty("java.class.path", "");
        // Leave out the arguments, which follow after a blank and may hold secrets.
        boolean runsJar = classPath.endsWith(".jar") && command.startsWith(classPath);
        String main = runsJar ? classPath : command.split(" ", 2)[0];
        main = main.substring(main.lastIndexOf('/') + 1);
        int dot = main.lastIndexOf('.');
        String name = main.endsWith(".jar") || main.endsWith(".war") ? main.substring(0, dot) : main.substring(dot + 1);
        name = name.replaceAll("[^A-Za-z0-9_.-]", "_");
        return name.isEmpty() ? Optional.empty() : Optional.of(name.substring(0, Math.min(name.length(), NAME_LIMIT)));
    }
}
