package assent.spring;

import assent.jms.AssentConnectionFactory;
import java.util.Map;
import java.util.Set;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.MapPropertySource;

/**
 * Gives Camel's JMS component the transaction manager if its broker takes part. Otherwise Camel would acknowledge each
 * message before its transaction begins. {@link Listeners} cannot see Camel's containers, because they are no beans.
 */
record CamelDefaults(ConfigurableEnvironment environment) implements BeanFactoryPostProcessor {
    private static final String FACTORY = "camel.component.jms.connection-factory";
    private static final String MANAGER = "camel.component.jms.transaction-manager";
    private static final String BOOT_FACTORY = "jmsConnectionFactory";

    @Override
    public void postProcessBeanFactory(ConfigurableListableBeanFactory beans) {
        String reference = Binder.get(environment).bind(FACTORY, String.class).orElse(null);
        if (reference == null && beans.containsBean("jms") && isComponent(beans.getType("jms", false))) {
            return; // The application's own component has its own factory.
        }
        String name = reference == null ? BOOT_FACTORY : reference.replaceFirst("^#(bean:)?", "");
        if (takesPart(beans, name)) {
            environment.getPropertySources().addLast(new MapPropertySource("assentCamelDefaults",
                    Map.of(FACTORY, "#" + name, MANAGER, "#" + AssentAutoConfiguration.MANAGER_NAME)));
        }
    }

    private static boolean isComponent(Class<?> type) {
        return type != null && type.getName().startsWith("org.apache.camel.");
    }

    /** Knows Spring Boot's factory by its name, because its declared type is only ConnectionFactory. */
    private boolean takesPart(ConfigurableListableBeanFactory beans, String name) {
        if (!beans.containsBean(name)) {
            return false;
        }
        boolean isBoots = Set.of(BOOT_FACTORY, "xaJmsConnectionFactory").contains(name)
                && !environment.getProperty("assent.jms", "false").equalsIgnoreCase("false");
        return isBoots || beans.getType(name, false) == AssentConnectionFactory.class;
    }
}
