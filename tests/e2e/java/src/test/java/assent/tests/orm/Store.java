package assent.tests.orm;

import assent.Assent;
import assent.tests.Bank;
import assent.tests.Driver;
import assent.tests.Stage;
import java.util.Map;
import javax.sql.DataSource;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.ComponentScan.Filter;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.FilterType;
import org.springframework.context.annotation.Primary;
import org.springframework.data.jpa.repository.JpaRepository;
import org.springframework.data.jpa.repository.Modifying;
import org.springframework.data.jpa.repository.Query;
import org.springframework.data.jpa.repository.config.EnableJpaRepositories;
import org.springframework.data.repository.NoRepositoryBean;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import org.springframework.orm.jpa.persistenceunit.PersistenceManagedTypes;
import org.springframework.orm.jpa.vendor.HibernateJpaVendorAdapter;

/** An application with a persistence unit on bank_b, and one for each driver. None of them mentions JTA. */
@Configuration(proxyBeanMethods = false)
@EnableAutoConfiguration
class Store {
    @NoRepositoryBean
    interface Items extends JpaRepository<Item, Long> {
        @Modifying
        @Query("UPDATE Item SET amount = amount + :change")
        void addToAll(long change);

        default Item first() {
            return findById(1L).orElseThrow();
        }
    }

    interface PartnerItems extends Items {}

    interface PgjdbcItems extends Items {}

    interface ConnectorJItems extends Items {}

    interface MariadbItems extends Items {}

    static DataSource wrap(Assent assent, Bank bank) {
        return assent.dataSource(bank.resource(), bank.pool());
    }

    static LocalContainerEntityManagerFactoryBean unit(DataSource dataSource) {
        LocalContainerEntityManagerFactoryBean unit = new LocalContainerEntityManagerFactoryBean();
        unit.setDataSource(dataSource);
        unit.setJpaVendorAdapter(new HibernateJpaVendorAdapter());
        unit.setManagedTypes(PersistenceManagedTypes.of(
                Item.class.getName(), Ticket.class.getName(), Receipt.class.getName(), Note.class.getName()));
        unit.setJpaPropertyMap(Map.of("hibernate.hbm2ddl.auto", "update"));
        return unit;
    }

    @EnableJpaRepositories(entityManagerFactoryRef = "partnerUnit", considerNestedRepositories = true,
            includeFilters = @Filter(type = FilterType.ASSIGNABLE_TYPE, classes = PartnerItems.class))
    @Configuration
    static class Partner {
        @Bean
        @Primary
        DataSource partner(Assent assent) {
            return wrap(assent, Stage.B);
        }

        @Bean
        @Primary
        LocalContainerEntityManagerFactoryBean partnerUnit(DataSource partner) {
            return unit(partner);
        }
    }

    @EnableJpaRepositories(entityManagerFactoryRef = "pgjdbcUnit", considerNestedRepositories = true,
            includeFilters = @Filter(type = FilterType.ASSIGNABLE_TYPE, classes = PgjdbcItems.class))
    @Configuration
    static class Pgjdbc {
        @Bean
        DataSource pgjdbc(Assent assent) {
            return wrap(assent, Driver.PGJDBC.bank());
        }

        @Bean
        LocalContainerEntityManagerFactoryBean pgjdbcUnit(Assent assent) {
            return unit(pgjdbc(assent));
        }
    }

    @EnableJpaRepositories(entityManagerFactoryRef = "connectorJUnit", considerNestedRepositories = true,
            includeFilters = @Filter(type = FilterType.ASSIGNABLE_TYPE, classes = ConnectorJItems.class))
    @Configuration
    static class ConnectorJ {
        @Bean
        DataSource connectorJ(Assent assent) {
            return wrap(assent, Driver.CONNECTOR_J.bank());
        }

        @Bean
        LocalContainerEntityManagerFactoryBean connectorJUnit(Assent assent) {
            return unit(connectorJ(assent));
        }
    }

    @EnableJpaRepositories(entityManagerFactoryRef = "mariadbUnit", considerNestedRepositories = true,
            includeFilters = @Filter(type = FilterType.ASSIGNABLE_TYPE, classes = MariadbItems.class))
    @Configuration
    static class Mariadb {
        @Bean
        DataSource mariadb(Assent assent) {
            return wrap(assent, Driver.MARIADB.bank());
        }

        @Bean
        LocalContainerEntityManagerFactoryBean mariadbUnit(Assent assent) {
            return unit(mariadb(assent));
        }
    }
}
