package assent.tests.jms;

import static org.assertj.core.api.Assertions.assertThat;

import assent.Assent;
import assent.spring.AssentAutoConfiguration;
import assent.spring.AssentJmsAutoConfiguration;
import assent.tests.Stage;
import assent.tests.spring.Boot;
import com.zaxxer.hikari.HikariDataSource;
import javax.sql.DataSource;
import org.junit.jupiter.api.function.Executable;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.assertj.AssertableApplicationContext;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.boot.test.context.runner.ContextConsumer;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Primary;

/** Applications with Spring Boot's own connection factory. */
final class Applications {
    private Applications() {}

    @Configuration(proxyBeanMethods = false)
    static class Database {
        @Bean
        HikariDataSource pool() {
            return Stage.A.pool();
        }

        @Bean
        @Primary
        DataSource bank(Assent assent, HikariDataSource pool) {
            return assent.dataSource("bank_a", pool);
        }
    }

    /** Fails at once if the application has not started, where the work would wait in vain. */
    static ContextConsumer<AssertableApplicationContext> onceStarted(Executable work) {
        return beans -> {
            assertThat(beans).hasNotFailed();
            work.execute();
        };
    }

    static String prefix(Kind kind) {
        return kind.choose("spring.artemis.", "spring.activemq.");
    }

    /** Returns an application whose broker takes part. */
    static ApplicationContextRunner of(Broker broker, String url) {
        return withoutAssentJms(broker.kind, url).withPropertyValues("assent.jms=" + broker.resource);
    }

    static ApplicationContextRunner withoutAssentJms(Kind kind, String url) {
        Class<?> jms = Boot.choose("autoconfigure.jms.JmsAutoConfiguration", "jms.autoconfigure.JmsAutoConfiguration");
        return new ApplicationContextRunner()
                .withConfiguration(AutoConfigurations.of(
                        AssentAutoConfiguration.class, AssentJmsAutoConfiguration.class, findConfiguration(kind), jms))
                .withPropertyValues(listProperties(kind, url));
    }

    static Class<?> findConfiguration(Kind kind) {
        String name = kind.choose("artemis.%sArtemisAutoConfiguration", "activemq.%sActiveMQAutoConfiguration");
        return Boot.choose("autoconfigure.jms." + name.formatted(""), name.formatted("autoconfigure."));
    }

    static String[] listProperties(Kind kind, String url) {
        return new String[] {prefix(kind) + "broker-url=" + url, prefix(kind) + "user=" + Kind.USER,
            prefix(kind) + "password=" + Kind.PASSWORD, "spring.jms.listener.receive-timeout=200ms"};
    }
}
