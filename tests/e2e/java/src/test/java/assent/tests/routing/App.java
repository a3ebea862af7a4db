package assent.tests.routing;

import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.Assent;
import assent.Call;
import assent.Vote;
import assent.internal.spring.RequestScope;
import assent.spring.AssentAutoConfiguration;
import assent.spring.AssentJpaAutoConfiguration;
import assent.tests.Bank;
import assent.tests.Driver;
import assent.tests.Stage;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import javax.sql.DataSource;
import org.hibernate.SessionFactory;
import org.springframework.beans.factory.config.BeanDefinitionCustomizer;
import org.springframework.beans.factory.support.BeanDefinitionBuilder;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.core.env.MapPropertySource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.orm.jpa.persistenceunit.PersistenceManagedTypes;
import org.springframework.orm.jpa.vendor.HibernateJpaVendorAdapter;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.util.ClassUtils;

/** An application with one data source. It runs under Assent, or under Spring's own manager for comparison. */
final class App implements AutoCloseable {
    enum Manager { SPRING, ASSENT }

    final Assent assent = Assent.open();
    final Map<String, Object> settings = new HashMap<>();
    EntityManagerFactory factory;
    EntityManager entities;
    JdbcTemplate jdbc;

    private final Manager kind;
    private final AnnotationConfigApplicationContext beans = new AnnotationConfigApplicationContext();
    private final List<HikariDataSource> pools = new ArrayList<>();

    App(Manager kind) {
        this.kind = kind;
        Stage.reset();
    }

    /** Returns an application whose statements follow the router's key under Assent. */
    static App following(Manager kind) {
        App app = new App(kind);
        app.setProperty("assent.shard-change", "follow");
        return app;
    }

    HikariDataSource pool(Bank bank, int limit) {
        HikariDataSource pool = bank.pool();
        pool.setMaximumPoolSize(limit);
        pools.add(pool);
        return pool;
    }

    DataSource wrap(Bank bank, DataSource pool) {
        return kind == Manager.ASSENT ? assent.dataSource(bank.resource(), pool) : pool;
    }

    DataSource open(Bank bank) {
        return wrap(bank, pool(bank, 3));
    }

    void setProperty(String name, String value) {
        beans.getEnvironment().getPropertySources().addFirst(new MapPropertySource(name, Map.of(name, value)));
    }

    <T> void addBean(Class<T> type, T bean) {
        beans.registerBean(type, () -> bean);
    }

    /** Adds a persistence unit. Hibernate asks the database nothing at the start, when no shard is chosen. */
    void addUnit(String name, Driver driver, DataSource source, Map<String, Object> own) {
        BeanDefinitionCustomizer rank = definition -> definition.setPrimary(name.equals("unit"));
        beans.registerBean(name, LocalContainerEntityManagerFactoryBean.class, () -> {
            LocalContainerEntityManagerFactoryBean unit = new LocalContainerEntityManagerFactoryBean();
            unit.setDataSource(source);
            unit.setJpaVendorAdapter(new HibernateJpaVendorAdapter());
            unit.setManagedTypes(PersistenceManagedTypes.of(Account.class.getName(), Customer.class.getName(),
                    Basket.class.getName(), Basket.Line.class.getName(), Contract.class.getName()));
            unit.setJpaPropertyMap(own);
            unit.setJpaPropertyMap(Map.of("hibernate.boot.allow_jdbc_metadata_access", "false",
                    "jakarta.persistence.database-product-name", driver.choose("PostgreSQL", "MySQL")));
            return unit;
        }, rank);
    }

    EntityManagerFactory unit(String name) {
        return beans.getBean(name, EntityManagerFactory.class);
    }

    void start(Driver driver, DataSource source) {
        addUnit("unit", driver, source, settings);
        startWithoutJpa(source);
        factory = unit("unit");
        entities = SharedEntityManagerCreator.createSharedEntityManager(factory);
    }

    /** Starts with a JpaTransactionManager beside Assent's, and returns it. */
    PlatformTransactionManager startWithLocalManager(DataSource source) {
        setProperty("assent.outside", "local");
        beans.registerBean("local", PlatformTransactionManager.class, () -> new JpaTransactionManager(unit("unit")));
        start(Driver.PGJDBC, source);
        return beans.getBean("local", PlatformTransactionManager.class);
    }

    /** Starts with LocalSessionFactoryBean, whose package depends on Spring's version. */
    SessionFactory startNative(DataSource source) {
        String home = "org.springframework.orm.jpa.hibernate.";
        if (!ClassUtils.isPresent(home + "LocalSessionFactoryBean", null)) {
            home = "org.springframework.orm.hibernate5.";
        }
        Properties properties = new Properties();
        properties.putAll(settings);
        BeanDefinitionBuilder unit = BeanDefinitionBuilder.genericBeanDefinition(home + "LocalSessionFactoryBean")
                .addPropertyValue("dataSource", source)
                .addPropertyValue("annotatedClasses", Account.class)
                .addPropertyValue("hibernateProperties", properties);
        if (kind == Manager.ASSENT) {
            unit.addPropertyValue("jtaTransactionManager", assent.transactionManager());
        } else {
            beans.registerBeanDefinition("manager", BeanDefinitionBuilder
                    .genericBeanDefinition(home + "HibernateTransactionManager")
                    .addConstructorArgReference("unit").getBeanDefinition());
        }
        beans.registerBeanDefinition("unit", unit.getBeanDefinition());
        startWithoutJpa(source);
        return beans.getBean("unit", SessionFactory.class);
    }

    void startWithoutJpa(DataSource source) {
        beans.registerBean("source", DataSource.class, () -> source);
        if (kind == Manager.ASSENT) {
            beans.registerBean(Assent.class, () -> assent);
            beans.register(AssentAutoConfiguration.class, AssentJpaAutoConfiguration.class);
        } else if (!beans.containsBean("manager")) {
            beans.registerBean(PlatformTransactionManager.class, () -> beans.containsBean("unit")
                    ? new JpaTransactionManager(unit("unit"))
                    : new JdbcTransactionManager(source));
        }
        beans.refresh();
        jdbc = new JdbcTemplate(source);
    }

    Account find(int id) {
        return entities.find(Account.class, id);
    }

    void credit(int id) {
        jdbc.update("UPDATE accounts SET balance = balance + 1 WHERE id = " + id);
    }

    long balance(int id) {
        return jdbc.queryForObject("SELECT balance FROM accounts WHERE id = " + id, Long.class);
    }

    void run(Runnable work) {
        run(template -> {}, work);
    }

    void run(Consumer<TransactionTemplate> attributes, Runnable work) {
        TransactionTemplate template = new TransactionTemplate(beans.getBean(PlatformTransactionManager.class));
        attributes.accept(template);
        template.executeWithoutResult(status -> work.run());
    }

    void runNew(Runnable work) {
        run(template -> template.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW), work);
    }

    void runAndFail(Runnable work) {
        RuntimeException failure = new RuntimeException("out of stock");
        assertThatThrownBy(() -> run(() -> {
            work.run();
            throw failure;
        })).isSameAs(failure);
    }

    /** Adds a hook, which Spring runs when it runs the listeners for the phase AFTER_COMMIT. */
    static void afterEnd(Runnable hook) {
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCompletion(int status) {
                hook.run();
            }
        });
    }

    /** Does what open-in-view does around a request. */
    void inView(Runnable work) {
        try (EntityManager view = factory.createEntityManager()) {
            TransactionSynchronizationManager.bindResource(factory, new EntityManagerHolder(view));
            work.run();
        } finally {
            TransactionSynchronizationManager.unbindResource(factory);
        }
    }

    /** Under Assent, runs a request's handler as a service that has joined its caller. */
    void serve(Runnable handler) {
        if (kind == Manager.SPRING) {
            handler.run();
            return;
        }
        run(() -> {
            Call call = assent.transaction().call("shop");
            Vote vote = CompletableFuture.supplyAsync(() -> assent.join(call.context(), Set.of(), () -> {
                handler.run();
                return null;
            })).join();
            vote.failure().ifPresent(failure -> {
                throw new AssertionError(failure);
            });
            call.accept(vote.text().orElseThrow());
        });
    }

    /** Like {@link #serve}, in the scope that the starter's filter opens around a request. */
    void serveRequest(Runnable handler) {
        PlatformTransactionManager manager = beans.getBean(PlatformTransactionManager.class);
        serve(() -> {
            TransactionStatus request = manager.getTransaction(new RequestScope(false));
            handler.run();
            manager.commit(request);
        });
    }

    @Override
    public void close() {
        try (assent; beans) {
            pools.forEach(HikariDataSource::close);
        }
    }
}
