import jakarta.jms.JMSException;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.management.ManagementFactory;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.EnumMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.function.IntConsumer;
import java.util.function.IntUnaryOperator;
import java.util.logging.Level;
import java.util.logging.Logger;
import javax.sql.DataSource;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.SpringVersion;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.annotation.EnableTransactionManagement;

/**
 * Java's worker, a Spring application. paths/worker.py describes its orders and answers. The JVM runs only one
 * variant, whose {@link Setup.Kind} is its argument.
 */
final class Application {
    private final Map<Bank, JdbcTemplate> templates = new EnumMap<>(Bank.class);
    /** By the first bank of a transaction, because a plain manager serves only one. */
    private final Map<Bank, Teller> tellers = new EnumMap<>(Bank.class);
    private final ExecutorService threads = Executors.newCachedThreadPool();
    private final Setup setup;
    private Queues queues; // null until a workload needs the broker

    @Configuration(proxyBeanMethods = false)
    @EnableTransactionManagement
    static class Transactions {}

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

    private IntConsumer handleMessages(Bank bank) throws JMSException {
        JdbcTemplate template = templates.get(bank);
        if (queues == null) {
            queues = new Queues(setup);
        }
        return account -> tellers.get(bank).handle(queues, template, account);
    }

    private IntConsumer choose(String workload, Bank first, Bank last) {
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

    private String run(String[] words) throws Exception {
        IntConsumer transaction = words[1].equals("message")
                ? handleMessages(Bank.of(words[7]))
                : choose(words[1], Bank.of(words[7]), Bank.of(words[words.length - 1]));
        int count = Integer.parseInt(words[5]);
        int clientCount = Integer.parseInt(words[3]);
        int accounts = Integer.parseInt(words[4]);
        double compiled = readCompilingSeconds();
        double start = now();
        double deadline = start + Double.parseDouble(words[6]);
        List<Callable<List<Double>>> clients = new ArrayList<>();
        while (clients.size() < clientCount) {
            int client = clients.size();
            clients.add(() -> repeat(transaction, n -> (client + n * clientCount) % accounts + 1, count, deadline));
        }
        List<List<Double>> latencies = new ArrayList<>();
        for (Future<List<Double>> client : threads.invokeAll(clients)) {
            latencies.add(client.get());
        }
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
