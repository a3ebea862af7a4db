package assent.adapter;

import assent.Assent;
import assent.AssentException;
import assent.AssentException.Code;
import assent.Options;
import assent.internal.core.Client;
import assent.internal.libtx.LibtxBackend;
import assent.testing.TestingAssent;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.transaction.RollbackException;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import javax.sql.DataSource;

/**
 * Runs the commands of tests/e2e/drivers/README.md with the driver that the argument names. With the ending "_testing"
 * it uses {@link TestingAssent}.
 */
public final class Adapter {
    private static final int ANSWER_LENGTH = 200;

    private final String name;
    private final Stray stray = new Stray();
    private final Map<String, HikariDataSource> pools = new HashMap<>();
    private final Map<String, DataSource> banks = new HashMap<>();
    private Assent assent;

    private Adapter(String name) {
        this.name = name;
    }

    public static void main(String[] arguments) throws Exception {
        Adapter adapter = new Adapter(arguments[0]);
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); !line.equals("quit"); line = input.readLine()) {
            System.out.println(adapter.answer(line.split(" ")[0], line));
        }
    }

    private String answer(String command, String line) throws Exception {
        try {
            return "0 " + execute(command, line);
        } catch (Exception e) {
            String text = e.toString().replaceAll("\\s+", " ");
            return codeOf(command, e).number() + " " + text.substring(0, Math.min(text.length(), ANSWER_LENGTH));
        }
    }

    /** Throws every exception that Jakarta Transactions or JDBC does not prescribe, and so ends the program. */
    private static Code codeOf(String command, Exception failure) throws Exception {
        Code code = failure.getCause() instanceof AssentException cause ? cause.code() : null;
        if (failure instanceof RollbackException && code != null) {
            return code == Code.DEADLOCK ? code : Code.ROLLED_BACK;
        }
        if (failure instanceof SQLException && command.equals("sql")) {
            return code == Code.DEADLOCK ? code : Code.STATEMENT;
        }
        if (code == null && failure instanceof SQLException own && String.valueOf(own.getSQLState()).startsWith("08")) {
            return Code.IO; // The driver has lost its connection before the branch could begin.
        }
        if (failure instanceof RuntimeException || code == null) {
            throw failure;
        }
        return code;
    }

    private String execute(String command, String line) throws Exception {
        String[] words = line.split(" ");
        switch (command) {
            case "open" -> open(Long.parseLong(words[1]), Long.parseLong(words[2]));
            case "close" -> close();
            case "connect" -> connect(words[1], words[2]);
            case "plan" -> { }
            case "begin" -> {
                assent.userTransaction().begin();
                enlist(words);
            }
            case "enlist" -> enlist(words);
            case "sql" -> run(words[1], line.split(" ", 3)[2]);
            case "last" -> assent.transaction().commitLast(words[1]);
            case "id" -> {
                return assent.transaction().id();
            }
            case "commit" -> {
                if (words.length > 1) {
                    assent.transaction().returnWhenLogged();
                }
                assent.userTransaction().commit();
            }
            case "rollback" -> assent.userTransaction().rollback();
            case "stray" -> stray.plan(words[1], Integer.parseInt(words[2]), line.split(" ", 4)[3],
                    banks.get(words[1]).getConnection().createStatement());
            case "strayed" -> {
                return stray.finish() ? "yes" : "no";
            }
            default -> throw new IllegalArgumentException("unknown command: " + line);
        }
        return "";
    }

    private void open(long sessionTimeoutMs, long connectTimeoutMs) {
        Options options = Options.builder().sessionTimeout(Duration.ofMillis(sessionTimeoutMs))
                .connectTimeout(Duration.ofMillis(connectTimeoutMs)).build();
        assent = name.endsWith("_testing") ? new TestingAssent() : new Client(stray.wrap(LibtxBackend.open(options)));
    }

    private void close() {
        pools.values().forEach(HikariDataSource::close);
        pools.clear();
        banks.clear();
        assent.close();
    }

    private void connect(String resource, String port) throws SQLException {
        HikariDataSource pool = new HikariDataSource();
        pool.setJdbcUrl(url("://127.0.0.1:" + port + "/bank?user=app"));
        // A connection that the pool opens by itself would take the fault that is meant for a transaction.
        pool.setMinimumIdle(0);
        pool.setMaximumPoolSize(1);
        pool.setInitializationFailTimeout(-1);
        HikariDataSource previous = pools.put(resource, pool);
        if (previous != null) {
            previous.close();
        }
        pool.getConnection().close();
        banks.put(resource, assent.dataSource(resource, pool));
    }

    private String url(String address) {
        return switch (name.replace("_testing", "")) {
            case "pgjdbc" -> "jdbc:postgresql" + address + "&sslmode=disable";
            case "connector_j" -> "jdbc:mysql" + address + "&sslMode=DISABLED";
            case "mariadb_j" -> "jdbc:mariadb" + address + "&sslMode=disable";
            default -> throw new IllegalArgumentException("unknown driver: " + name);
        };
    }

    private void enlist(String[] words) throws SQLException {
        for (int i = 1; i < words.length; i++) {
            banks.get(words[i]).getConnection().close();
        }
    }

    private void run(String resource, String sql) throws SQLException {
        try (Connection connection = banks.get(resource).getConnection();
                Statement statement = connection.createStatement()) {
            statement.execute(sql);
        }
    }
}
