package assent.tests.jms;

import static assent.tests.jms.Applications.onceStarted;
import static org.assertj.core.api.Assertions.assertThat;

import assent.tests.Bank;
import assent.tests.Stage;
import java.io.IOException;
import javax.sql.DataSource;
import org.apache.camel.Exchange;
import org.apache.camel.builder.RouteBuilder;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.context.annotation.Import;
import org.springframework.jdbc.core.JdbcTemplate;

/** Runs the guide's route. */
class CamelTest {
    /** Counts each order in account 1. The first delivery of "flaky" fails. */
    @EnableAutoConfiguration
    @Import(Applications.Database.class)
    static class Route extends RouteBuilder {
        private final JdbcTemplate jdbc;
        private boolean hasFailed;

        Route(DataSource bank) {
            jdbc = new JdbcTemplate(bank);
        }

        @Override
        public void configure() {
            from("jms:orders").transacted().process(this::save).to("jms:shipping");
        }

        private void save(Exchange exchange) {
            jdbc.update("UPDATE accounts SET balance = balance + 1 WHERE id = 1");
            if (exchange.getIn().getBody().equals("flaky") && !hasFailed) {
                hasFailed = true;
                throw new IllegalArgumentException("this order fails once");
            }
        }
    }

    /** Uses those of the guide's properties that contain the text. */
    private static ApplicationContextRunner application(Broker broker, String text) throws IOException {
        Stage.A.reset();
        return new ApplicationContextRunner().withUserConfiguration(Route.class)
                .withPropertyValues(Applications.listProperties(broker.kind, broker.url))
                .withPropertyValues("assent.jms=" + broker.resource, "spring.autoconfigure.exclude="
                        + Applications.findConfiguration(broker.kind.choose(Kind.CLASSIC, Kind.ARTEMIS)).getName())
                .withPropertyValues(Guide.findBlock("properties", "camel.").lines()
                        .filter(line -> line.contains(text)).toArray(String[]::new));
    }

    @ParameterizedTest
    @EnumSource
    void aMessageCommitsWithItsRow(Kind kind) throws Exception {
        Broker broker = Guide.broker(kind);
        broker.send("orders", "first", "flaky", "last");
        application(broker, "camel.").run(onceStarted(() -> broker.assertHolds("shipping", "first", "flaky", "last")));
        broker.assertHolds("orders");
        assertThat(Stage.A.balance(1)).isEqualTo(Bank.OPENING_BALANCE + 3);
    }

    @Test
    @ExtendWith(OutputCaptureExtension.class)
    void withoutTheManagerTheRefusalNamesTheSetting(CapturedOutput log) throws Exception {
        Broker broker = Guide.broker(Kind.ARTEMIS);
        broker.send("orders", "lost");
        application(broker, "connection-factory")
                .withPropertyValues("camel.component.jms.expose-listener-session=true") // Older versions turn it off.
                .run(onceStarted(() -> Stage.eventually(
                        "the send is refused", () -> log.getAll().contains("opened outside of the transaction"))));
        assertThat(log.getAll()).contains("camel.component.jms.transaction-manager=#transactionManager");
        broker.assertHolds("orders");
        broker.assertHolds("shipping");
    }
}
