package assent.tests.jms;

import static org.assertj.core.api.Assertions.assertThat;

import assent.Assent;
import assent.jms.AssentConnectionFactory;
import assent.tests.Stage;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.jms.JMSContext;
import jakarta.jms.XAConnectionFactory;
import jakarta.transaction.UserTransaction;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import javax.sql.DataSource;
import javax.tools.ToolProvider;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.jdbc.core.JdbcTemplate;

/** Runs the guide's examples. */
class ExampleTest {
    private static final String SOURCES = "examples/spring-jms/src/main/";

    /** The example does not depend on Camel, or on Classic, which Spring Boot would prefer. */
    private static final Pattern UNUSED = Pattern.compile("/(camel|spring-boot-activemq|activemq-(client|broker))-");

    @Test
    void theGuideShowsTestedCode() throws IOException {
        StringBuilder tested = new StringBuilder(Files.readString(Path.of(SOURCES, "java/orders/Listeners.java")));
        for (String test : List.of("ExampleTest", "RecipeTest", "CamelTest")) {
            tested.append(Files.readString(Path.of("tests/e2e/java/jms/src/assent/tests/jms", test + ".java")));
        }
        assertThat(Guide.listBlocks("java"))
                .isNotEmpty()
                .allSatisfy(block -> assertThat(tested).containsIgnoringWhitespaces(block));
    }

    @Test
    void withoutSpring() throws Exception {
        Broker server = Kind.ARTEMIS.broker();
        XAConnectionFactory xaFactory = server.kind.xaFactory(server.url);
        Stage.A.reset();
        try (Assent assent = Assent.open(); HikariDataSource pool = Stage.A.pool()) {
            DataSource orders = assent.dataSource("bank_a", pool);
            AssentConnectionFactory broker = new AssentConnectionFactory(assent, "events", xaFactory);

            UserTransaction transaction = assent.userTransaction();
            transaction.begin();
            try (JMSContext jms = broker.createContext()) {
                placeOrder(orders);
                jms.createProducer().send(jms.createQueue("shipping"), "tea");
            } catch (Throwable e) {
                transaction.rollback();
                throw e;
            }
            transaction.commit();
            broker.close();
        }
        server.assertHolds("shipping", "tea");
        assertThat(Stage.A.balance(1)).isOne();
    }

    private static void placeOrder(DataSource orders) {
        new JdbcTemplate(orders).update("UPDATE accounts SET balance = 1 WHERE id = 1");
    }

    @Tag("trial")
    @Test
    void withSpringBoot(@TempDir Path classes) throws IOException {
        String all = System.getProperty("java.class.path") + ":" + System.getenv("BROKERS_CLASS_PATH");
        String libraries = Stream.of(all.split(":")).distinct()
                .filter(entry -> entry.endsWith(".jar") && !UNUSED.matcher(entry).find())
                .collect(Collectors.joining(":"));
        assertThat(ToolProvider.getSystemJavaCompiler().run(null, null, null, "-parameters", "-proc:none",
                "-classpath", libraries, "-d", "" + classes, SOURCES + "java/orders/EmbeddedBroker.java",
                SOURCES + "java/orders/Listeners.java", SOURCES + "java/orders/OrdersApplication.java")).isZero();
        try (Jvm example = new Jvm(classes + ":" + SOURCES + "resources:" + libraries,
                Map.of("ORDERS_URL", Stage.A.url()),
                List.of("orders.OrdersApplication", "--orders.deliveries=3", "tea", "unicorn"))) {
            example.await("shipped: tea");
            example.await("dead letter: unicorn");
            example.stop();
            assertThat(example.output()).doesNotContain("shipped: unicorn");
        }
        assertThat(Stage.A.ask("SELECT count(*) FROM ordered_items")).isOne();
    }
}
