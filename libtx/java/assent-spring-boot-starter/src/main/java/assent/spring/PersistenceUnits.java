package assent.spring;

import assent.Assent;
import assent.hibernate.AssentJtaPlatform;
import assent.internal.integrations.hibernate.Container;
import assent.internal.integrations.hibernate.SettingsCheck;
import jakarta.persistence.EntityManagerFactory;
import java.util.Map;
import java.util.Objects;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.hibernate.cfg.AvailableSettings;
import org.springframework.beans.factory.BeanFactoryUtils;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.support.ResourceTransactionManager;

/**
 * Sets up the persistence units on Assent's data sources for JTA, and checks that every unit has exactly one
 * transaction manager. Under a manager that it does not know, a unit accepts changes and never writes them.
 */
final class PersistenceUnits implements BeanPostProcessor, SmartInitializingSingleton {
    private final ListableBeanFactory beans;

    PersistenceUnits(ListableBeanFactory beans) {
        this.beans = beans;
    }

    @Override
    public Object postProcessBeforeInitialization(Object bean, String name) {
        if (bean instanceof LocalContainerEntityManagerFactoryBean unit) {
            DataSource source = unit.getDataSource();
            if (source != null && enlists(source)) {
                unit.setJtaDataSource(source);
                Assent assent = beans.getBean(Assent.class);
                unit.getJpaPropertyMap().put(AvailableSettings.JTA_PLATFORM, new AssentJtaPlatform(assent));
                unit.getJpaPropertyMap().put(Container.SETTING, new SpringContainer(assent));
            }
        }
        return bean;
    }

    /** Returns whether the unit takes part. On a router without a default, it does unless a local manager may exist. */
    private boolean enlists(DataSource source) {
        return SettingsCheck.enlists(source) || SettingsCheck.isUndecided(source)
                && DataSourceGuard.leadsToWrappedPool(source) && !mayHaveLocalManager();
    }

    /** Looks only at the types, because a manager cannot be created before its unit. */
    private boolean mayHaveLocalManager() {
        return Stream.of(beans.getBeanNamesForType(TransactionManager.class, true, false))
                .map(name -> beans.getType(name, false))
                .filter(Objects::nonNull)
                .anyMatch(type -> type.isAssignableFrom(JpaTransactionManager.class)
                        || JpaTransactionManager.class.isAssignableFrom(type));
    }

    @Override
    public void afterSingletonsInstantiated() {
        Map<String, ResourceTransactionManager> managers = beans.getBeansOfType(ResourceTransactionManager.class);
        beans.getBeansOfType(EntityManagerFactory.class).forEach((name, factory) -> {
            String local = managers.entrySet().stream()
                    .filter(manager -> manager.getValue().getResourceFactory() == factory)
                    .map(Map.Entry::getKey)
                    .findFirst()
                    .orElse(null);
            check(BeanFactoryUtils.transformedBeanName(name), EntityManagers.takesPart(factory), local);
        });
    }

    private static void check(String unit, boolean takesPart, String localManager) {
        if (takesPart && localManager != null) {
            throw new IllegalStateException("the bean \"" + localManager + "\" is a local transaction manager for \""
                    + unit + "\", which takes part in Assent's transactions. Remove that bean, and each "
                    + "transactionManagerRef or @Transactional that names it");
        }
        if (!takesPart && localManager == null) {
            throw new IllegalStateException("the persistence unit \"" + unit + "\" takes no part in Assent's "
                    + "transactions, so its changes would never be flushed. Give it assent.dataSource(resource, pool), "
                    + "or a router with a wrapped default, or a JpaTransactionManager of its own");
        }
    }
}
