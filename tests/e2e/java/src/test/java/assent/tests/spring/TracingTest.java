package assent.tests.spring;

import static org.assertj.core.api.Assertions.assertThat;

import assent.Assent;
import assent.spring.AssentAutoConfiguration;
import assent.spring.AssentTracingAutoConfiguration;
import assent.tests.Spans;
import io.opentelemetry.api.GlobalOpenTelemetry;
import io.opentelemetry.api.OpenTelemetry;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.FilteredClassLoader;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.ApplicationContext;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Which instance of OpenTelemetry gets the spans. Spring Boot 3 has an API without GlobalOpenTelemetry.isSet(). */
class TracingTest {
    private final Spans spans = new Spans();
    private final ApplicationContextRunner runner = new ApplicationContextRunner().withConfiguration(
            AutoConfigurations.of(AssentAutoConfiguration.class, AssentTracingAutoConfiguration.class));

    @BeforeEach
    @AfterEach
    void unregister() {
        GlobalOpenTelemetry.resetForTest();
    }

    private void commitAndExpect(ApplicationContext context, int spanCount) {
        new TransactionTemplate(context.getBean(PlatformTransactionManager.class)).execute(status -> null);
        assertThat(spans.ofAssent()).hasSize(spanCount);
    }

    @Test
    void theBeanWinsOverTheGlobalInstance() {
        GlobalOpenTelemetry.set(new Spans().newSdk());
        runner.withBean(OpenTelemetry.class, () -> spans.newSdk()).run(context -> commitAndExpect(context, 1));
    }

    @Test
    void theBeanReachesTheApplicationsOwnClient() {
        runner.withBean(OpenTelemetry.class, () -> spans.newSdk()).withBean(Assent.class, () -> Assent.open())
                .run(context -> commitAndExpect(context, 1));
    }

    @Test
    void theGlobalInstanceCanBeSetAfterACommit() {
        runner.run(context -> {
            commitAndExpect(context, 0);
            GlobalOpenTelemetry.set(spans.newSdk());
            commitAndExpect(context, 1);
        });
    }

    @Test
    void theTestingClientIgnoresTheBean() {
        runner.withBean(OpenTelemetry.class, () -> spans.newSdk()).withPropertyValues("assent.testing=true")
                .run(context -> commitAndExpect(context, 0));
    }

    @Test
    void startsWithoutOpenTelemetry() {
        runner.withClassLoader(new FilteredClassLoader("io.opentelemetry"))
                .run(context -> assertThat(context).hasSingleBean(Assent.class).doesNotHaveBean("assentTracing"));
    }
}
