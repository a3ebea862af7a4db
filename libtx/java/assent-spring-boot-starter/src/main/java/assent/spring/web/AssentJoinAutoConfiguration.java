package assent.spring.web;

import assent.Assent;
import assent.servlet.AssentFilter;
import assent.spring.AssentTransactionManager;
import jakarta.servlet.DispatcherType;
import jakarta.servlet.Filter;
import java.util.Set;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBooleanProperty;
import org.springframework.boot.autoconfigure.condition.ConditionalOnWebApplication;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.web.servlet.FilterRegistrationBean;
import org.springframework.context.annotation.Bean;

/** Registers an {@link AssentFilter} if {@code assent.join.enabled} is true. */
@AutoConfiguration
@ConditionalOnWebApplication(type = ConditionalOnWebApplication.Type.SERVLET)
@ConditionalOnBooleanProperty("assent.join.enabled")
@EnableConfigurationProperties(AssentWebProperties.class)
public final class AssentJoinAutoConfiguration {
    /** Puts the filter after Spring Security's (-100), so that a stranger's request never reaches the coordinators. */
    private static final int ORDER = -90;

    AssentJoinAutoConfiguration() {}

    @Bean
    FilterRegistrationBean<Filter> assentFilter(
            Assent assent, AssentTransactionManager manager, AssentWebProperties properties) {
        Filter join = createFilter(assent, properties.join().callers());
        Filter scope = new ScopeFilter(assent, manager);
        FilterRegistrationBean<Filter> registration = new FilterRegistrationBean<>((request, response, chain) ->
                join.doFilter(request, response, (joined, held) -> scope.doFilter(joined, held, chain)));
        registration.setDispatcherTypes(DispatcherType.REQUEST, DispatcherType.ERROR);
        registration.setOrder(ORDER);
        return registration;
    }

    private static Filter createFilter(Assent assent, Set<String> callers) {
        try {
            return callers == null ? new AssentFilter(assent) : new AssentFilter(assent, callers);
        } catch (IllegalArgumentException e) {
            throw new IllegalStateException("assent.join.callers: " + e.getMessage(), e);
        }
    }
}
