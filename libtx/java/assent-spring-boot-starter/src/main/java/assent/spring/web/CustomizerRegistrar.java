package assent.spring.web;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.util.List;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.context.annotation.ImportBeanDefinitionRegistrar;
import org.springframework.core.type.AnnotationMetadata;
import org.springframework.util.ClassUtils;
import org.springframework.web.client.RestClient;
import org.springframework.web.client.RestTemplate;

/**
 * Registers the customizers that add the interceptor to each {@code RestClient} and {@code RestTemplate}, and its check
 * to each {@code WebClient}. They are proxies, because Spring Boot 4 has moved their interfaces.
 */
final class CustomizerRegistrar implements ImportBeanDefinitionRegistrar {
    private static final List<String> INTERFACES = List.of(
            "org.springframework.boot.restclient.RestClientCustomizer",
            "org.springframework.boot.restclient.RestTemplateCustomizer",
            "org.springframework.boot.web.client.RestClientCustomizer",
            "org.springframework.boot.web.client.RestTemplateCustomizer",
            "org.springframework.boot.webclient.WebClientCustomizer",
            "org.springframework.boot.web.reactive.function.client.WebClientCustomizer");
    private static final String WEB_CLIENT = "org.springframework.web.reactive.function.client.WebClient";

    private final BeanFactory beans;
    private final ClassLoader loader;

    CustomizerRegistrar(BeanFactory beans, ClassLoader loader) {
        this.beans = beans;
        this.loader = loader;
    }

    @Override
    public void registerBeanDefinitions(AnnotationMetadata metadata, BeanDefinitionRegistry registry) {
        for (String name : INTERFACES) {
            // Spring Boot 3 has WebClient's customizer even without WebClient.
            boolean hasClient = !name.endsWith("WebClientCustomizer") || ClassUtils.isPresent(WEB_CLIENT, loader);
            if (hasClient && ClassUtils.isPresent(name, loader)) {
                register(registry, ClassUtils.resolveClassName(name, loader));
            }
        }
    }

    private <T> void register(BeanDefinitionRegistry registry, Class<T> type) {
        registry.registerBeanDefinition(
                "assent" + type.getSimpleName(), new RootBeanDefinition(type, () -> type.cast(implement(type))));
    }

    private Object implement(Class<?> type) {
        AssentInterceptor interceptor = beans.getBean(AssentInterceptor.class);
        InvocationHandler handler = (proxy, method, arguments) -> switch (method.getName()) {
            case "customize" -> {
                customize(arguments[0], interceptor);
                yield null;
            }
            case "equals" -> proxy == arguments[0];
            default -> method.invoke(type, arguments); // hashCode() and toString()
        };
        return Proxy.newProxyInstance(loader, new Class<?>[] {type}, handler);
    }

    /** Adds the interceptor as the first, so that it sees a URL before a load balancer rewrites it. */
    @SuppressWarnings("removal") // RestTemplate
    private static void customize(Object client, AssentInterceptor interceptor) {
        if (client instanceof RestClient.Builder builder) {
            builder.requestInterceptors(interceptors -> interceptors.add(0, interceptor));
        } else if (client instanceof RestTemplate template) {
            template.getInterceptors().add(0, interceptor);
        } else {
            WebClientCheck.addTo(client, interceptor);
        }
    }
}
