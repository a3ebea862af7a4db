package assent.tests.orm;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.Assent;
import assent.AssentException;
import assent.spring.AssentAutoConfiguration;
import assent.spring.AssentJpaAutoConfiguration;
import assent.spring.AssentTransactionManager;
import assent.tests.Stage;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.util.function.Consumer;
import java.util.function.Supplier;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.annotation.Bean;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;

/** The starter's set-up of persistence units, and the mistakes that stop an application. */
class UnitsTest {
    private final ApplicationContextRunner starter = new ApplicationContextRunner().withConfiguration(
            AutoConfigurations.of(AssentAutoConfiguration.class, AssentJpaAutoConfiguration.class));

    @EnableAutoConfiguration
    static class Automatic {}

    static class Wrapped {
        @Bean
        DataSource source(Assent assent) {
            return Store.wrap(assent, Stage.A);
        }
    }

    static class Unwrapped {
        @Bean
        DataSource source() {
            return Stage.A.pool();
        }
    }

    static class Unit {
        @Bean
        LocalContainerEntityManagerFactoryBean unit(DataSource source) {
            return Store.unit(source);
        }
    }

    static class LocalManager {
        @Bean
        JpaTransactionManager local(EntityManagerFactory unit) {
            return new JpaTransactionManager(unit);
        }
    }

    @Test
    void springBootsOwnUnitTakesPart() {
        automatic(Wrapped.class).run(context -> {
            persist(context.getBean(PlatformTransactionManager.class), context.getBean(EntityManagerFactory.class));
            assertThat(context.getBean(Assent.class).stats().committed()).isOne();
        });
    }

    @Test
    void refusesSpringBootsOwnUnitOnAPoolThatIsNotWrapped() {
        assertRefused("each statement would commit by itself",
                automatic(Unwrapped.class).withPropertyValues("assent.outside=source"));
    }

    @Test
    void refusesAUnitWithoutAManager() {
        assertRefused("its changes would never be flushed",
                starter.withUserConfiguration(Unwrapped.class, Unit.class).withPropertyValues("assent.outside=source"));
    }

    @Test
    void refusesALocalManagerForAUnitThatTakesPart() {
        assertRefused("\"local\" is a local transaction manager for \"unit\"", starter
                .withUserConfiguration(Wrapped.class, Unit.class, LocalManager.class)
                .withPropertyValues("assent.outside=local"));
    }

    @Test
    void unitMayStayOutsideWithItsOwnManager() {
        outside().run(context -> {
            JpaTransactionManager local = context.getBean(JpaTransactionManager.class);
            EntityManagerFactory unit = context.getBean(EntityManagerFactory.class);
            EntityManager entities = SharedEntityManagerCreator.createSharedEntityManager(unit);
            TransactionTemplate assents = new TransactionTemplate(context.getBean(AssentTransactionManager.class));
            assents.executeWithoutResult(status -> {
                persist(local, unit);
                assertThat(entities.find(Item.class, 2L).amount).isEqualTo(7);
            });
            new TransactionTemplate(local).executeWithoutResult(outer ->
                    assents.executeWithoutResult(inner -> entities.persist(new Item(3, 5))));
            assertThat(Stage.A.ask("SELECT sum(amount) FROM orm_items")).isEqualTo(12);
        });
    }

    @Test
    void refusesToCommitWithoutTheNewEntitiesOfAUnitThatStaysOutside() {
        outside().run(context -> assertThatThrownBy(() -> persist(
                context.getBean(AssentTransactionManager.class), context.getBean(EntityManagerFactory.class)))
                .isInstanceOf(AssentException.class).hasMessageContaining("transactionManagerRef"));
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void refusesToCommitWithoutTheChangesOfAUnitThatStaysOutside(boolean changesCollection) {
        outside().run(context -> {
            EntityManager entities =
                    SharedEntityManagerCreator.createSharedEntityManager(context.getBean(EntityManagerFactory.class));
            TransactionTemplate local = new TransactionTemplate(context.getBean(JpaTransactionManager.class));
            TransactionTemplate assents = new TransactionTemplate(context.getBean(AssentTransactionManager.class));
            Note.reset(Stage.A);
            TransactionTemplate reader = new TransactionTemplate(assents.getTransactionManager());
            reader.setReadOnly(true);
            Consumer<Note> change = changesCollection ? note -> note.tags.add("a") : note -> note.amount++;
            Supplier<Note> changed = () -> {
                Note note = entities.find(Note.class, 1L);
                change.accept(note);
                return note;
            };
            assertThatThrownBy(() -> assents.execute(status -> changed.get())).isInstanceOf(AssentException.class)
                    .hasMessageContaining(changesCollection ? "Note.tags would be lost" : "Note would be lost");
            reader.execute(status -> changed.get());
            assents.executeWithoutResult(status -> entities.detach(changed.get()));
            assents.executeWithoutResult(status -> {
                Note saved = changed.get();
                local.execute(own -> entities.merge(saved));
            });
            assertThat(Stage.A.ask("SELECT amount + (SELECT count(*) FROM orm_tags) FROM orm_notes")).isOne();
        });
    }

    private ApplicationContextRunner outside() {
        return starter.withUserConfiguration(Unwrapped.class, Unit.class, LocalManager.class)
                .withPropertyValues("assent.outside=source,local");
    }

    private static ApplicationContextRunner automatic(Class<?> source) {
        return new ApplicationContextRunner().withUserConfiguration(source, Automatic.class)
                .withPropertyValues("spring.jpa.hibernate.ddl-auto=update");
    }

    private static void persist(PlatformTransactionManager manager, EntityManagerFactory unit) {
        Stage.A.execute("DELETE FROM orm_items");
        EntityManager entities = SharedEntityManagerCreator.createSharedEntityManager(unit);
        new TransactionTemplate(manager).executeWithoutResult(status -> entities.persist(new Item(2, 7)));
        assertThat(Stage.A.ask("SELECT sum(amount) FROM orm_items")).isEqualTo(7);
    }

    private static void assertRefused(String reason, ApplicationContextRunner application) {
        application.run(context -> assertThat(context).getFailure().hasStackTraceContaining(reason));
    }
}
