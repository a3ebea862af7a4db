package assent.spring;

import assent.Assent;
import assent.internal.core.Manager;
import assent.internal.integrations.tracing.OpenTelemetryTracing;
import io.opentelemetry.api.OpenTelemetry;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.context.annotation.Bean;

/** Sends the commits' spans to the application's OpenTelemetry bean, which Spring Boot does not make the global one. */
@AutoConfiguration
@ConditionalOnClass(OpenTelemetry.class)
public final class AssentTracingAutoConfiguration {
    AssentTracingAutoConfiguration() {}

    /** Connects the tracing once all beans exist, which adds no dependency, and covers a program's own client too. */
    @Bean
    SmartInitializingSingleton assentTracing(ObjectProvider<Assent> clients, ObjectProvider<OpenTelemetry> instances) {
        return () -> clients.forEach(client -> {
            if (client.transactionManager() instanceof Manager manager
                    && manager.tracing() instanceof OpenTelemetryTracing tracing) {
                instances.ifUnique(tracing::use);
            }
        });
    }
}
