import jakarta.jms.ConnectionFactory;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.management.ManagementFactory;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.EnumMap;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.function.IntConsumer;
import java.util.function.IntUnaryOperator;
import java.util.logging.Level;
import java.util.logging.Logger;
import javax.sql.DataSource;
import org.apache.activemq.artemis.jms.client.ActiveMQXAConnectionFactory;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.SpringVersion;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.support.TransactionTemplate;

/**
 * Java's worker, a Spring application. paths/worker.py describes its orders and answers. The JVM runs only one
 * variant, whose {@link Setup.Kind} is its argument.
 */
final class Application {
    private final Map<Bank, JdbcTemplate> templates = new EnumMap<>(Bank.class);
    /** By the first bank of a transaction, because a plain manager serves only one. */
    private final Map<Bank, Teller> tellers = new EnumMap<>(Bank.class);
    private final Map<String, Listener> listeners = new HashMap<>(); // by queue
    private final Executor threads = Executors.newCachedThreadPool();
    private final Setup setup;
    private ConnectionFactory broker; // null until a workload needs the broker

    @Configuration(proxyBeanMethods = false)
    @EnableTransactionManagement
    static class Transactions {}

    private record Client(Executor thread, IntConsumer transaction) {}

    private Application(Setup setup) throws Exception {
        this.setup = setup;
        for (Bank bank : Bank.listRunning()) {
            DataSource pool = setup.openPool(bank);
            AnnotationConfigApplicationContext context = new AnnotationConfigApplicationContext();
            context.registerBean(PlatformTransactionManager.class, () -> setup.transactionManager(pool));
            context.register(Transactions.class, Teller.class);
            context.refresh();
            templates.put(bank, new JdbcTemplate(pool));
            tellers.put(bank, context.getBean(Teller.class));
        }
    }

    public static void main(String[] args) throws Exception {
        PrintStream answers = System.out;
        System.setOut(System.err); // Atomikos prints a greeting.
        Logger.getLogger("").setLevel(Level.WARNING);
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });

        Application application = new Application(Setup.Kind.valueOf(args[0].toUpperCase(Locale.ROOT)).open());
        answers.println("\"Java " + Runtime.version().feature() + ", Spring " + SpringVersion.getVersion() + "\"");
        BufferedReader orders = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String order = orders.readLine(); order != null; order = orders.readLine()) {
            answers.println(application.run(order.split(" ")));
        }
        System.exit(0);
    }

    /** Opens the listener at its first use. The workload is {@code message} or {@code large_message}. */
    private Listener findListener(String workload, Bank bank, int account) {
        if (broker == null) {
            String url = "tcp://127.0.0.1:" + System.getenv("BENCH_PORT_broker");
            broker = setup.openBroker(new ActiveMQXAConnectionFactory(url));
        }
        return listeners.computeIfAbsent(workload + "-" + account, queue -> {
            Teller teller = tellers.get(bank);
            JdbcTemplate template = templates.get(bank);
            PlatformTransactionManager manager = setup.transactionManager(template.getDataSource());
            Listener listener = new Listener(broker, queue, () -> teller.write(template, account));
            new TransactionTemplate(manager)
                    .executeWithoutResult(_ -> listener.sendFirst(workload.equals("message") ? 100 : 1_000_000));
            setup.configure(listener, manager);
            listener.afterPropertiesSet();
            listener.start();
            return listener;
        });
    }

    private IntConsumer choose(String workload, String variant, Bank first, Bank last) {
        if (workload.endsWith(".script")) {
            List<DataSource> pools = List.of(templates.get(first).getDataSource(), templates.get(last).getDataSource());
            return new Replay(setup, List.of(first, last), pools, workload, variant);
        }
        Teller teller = tellers.get(first);
        JdbcTemplate source = templates.get(first);
        JdbcTemplate target = templates.get(last);
        return switch (workload) {
            case "write" -> account -> teller.write(source, account);
            case "read" -> account -> teller.read(source, account);
            case "read_only" -> account -> teller.readOnly(source, account);
            case "transfer" -> account -> teller.transfer(source, target, account, setup);
            default -> throw new IllegalArgumentException("there is no workload " + workload);
        };
    }

    private Client openClient(String[] words, int firstAccount) {
        if (!words[1].endsWith("message")) {
            Bank last = Bank.of(words[words.length - 1]);
            return new Client(threads, choose(words[1], words[2], Bank.of(words[7]), last));
        }
        Listener listener = findListener(words[1], Bank.of(words[7]), firstAccount);
        return new Client(listener, _ -> listener.handleNext());
    }

    private String run(String[] words) {
        int count = Integer.parseInt(words[5]);
        int clientCount = Integer.parseInt(words[3]);
        int accounts = Integer.parseInt(words[4]);
        List<Client> clients = new ArrayList<>();
        while (clients.size() < clientCount) {
            clients.add(openClient(words, clients.size() % accounts + 1));
        }
        double compiled = readCompilingSeconds();
        double start = now();
        double deadline = start + Double.parseDouble(words[6]);
        List<CompletableFuture<List<Double>>> runs = new ArrayList<>();
        for (Client client : clients) {
            int first = runs.size();
            IntUnaryOperator account = n -> (first + n * clientCount) % accounts + 1;
            runs.add(CompletableFuture.supplyAsync(
                    () -> repeat(client.transaction(), account, count, deadline), client.thread()));
        }
        List<List<Double>> latencies = runs.stream().map(CompletableFuture::join).toList();
        double seconds = now() - start;
        return "{\"seconds\": " + seconds + ", \"compiling\": " + (readCompilingSeconds() - compiled)
                + ", \"latencies\": " + latencies + "}";
    }

    private static double readCompilingSeconds() {
        return ManagementFactory.getCompilationMXBean().getTotalCompilationTime() / 1e3;
    }

    private static List<Double> repeat(IntConsumer transaction, IntUnaryOperator account, int count, double deadline) {
        List<Double> latencies = new ArrayList<>();
        for (double start = now(); start < deadline || latencies.size() < count; start = now()) {
            transaction.accept(account.applyAsInt(latencies.size()));
            latencies.add(now() - start);
        }
        return latencies;
    }

    private static double now() {
        return System.nanoTime() / 1e9;
    }
}
