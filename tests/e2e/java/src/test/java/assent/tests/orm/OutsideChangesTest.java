package assent.tests.orm;

import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.junit.jupiter.api.Named.named;

import assent.Assent;
import assent.spring.AssentTransactionManager;
import assent.tests.Stage;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.persistence.EntityManager;
import java.math.BigDecimal;
import java.time.Instant;
import java.util.Collections;
import java.util.HashSet;
import java.util.Set;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Named;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.orm.jpa.persistenceunit.PersistenceManagedTypes;
import org.springframework.transaction.support.TransactionTemplate;

/** Which changes to an entity of a unit that takes no part keep Assent's transaction from committing. */
@TestInstance(TestInstance.Lifecycle.PER_CLASS)
class OutsideChangesTest {
    private final Assent assent = Assent.open();
    private final HikariDataSource pool = Stage.A.pool();
    private final LocalContainerEntityManagerFactoryBean unit = Store.unit(pool);
    private final EntityManager entities;
    private final TransactionTemplate local;
    private final TransactionTemplate assents;

    OutsideChangesTest() {
        unit.setManagedTypes(PersistenceManagedTypes.of(Parcel.class.getName(), Parcel.Piece.class.getName()));
        unit.getJpaPropertyMap().put("hibernate.hbm2ddl.auto", "create-drop");
        unit.afterPropertiesSet();
        entities = SharedEntityManagerCreator.createSharedEntityManager(unit.getObject());
        local = new TransactionTemplate(new JpaTransactionManager(unit.getObject()));
        AssentTransactionManager manager = new AssentTransactionManager(assent);
        manager.leaveOutside(pool);
        assents = new TransactionTemplate(manager);
    }

    @BeforeEach
    void reset() {
        save(new Parcel());
    }

    @AfterAll
    void close() {
        unit.destroy();
        pool.close();
        assent.close();
    }

    Stream<Named<Consumer<Parcel>>> changes() {
        return Stream.of(
                named("array", parcel -> parcel.code[0]++),
                named("date", parcel -> parcel.sent.setTime(100)),
                named("embeddable", parcel -> parcel.target.town = "Chur"),
                named("rounded time", parcel -> parcel.seen = Instant.ofEpochSecond(9, 999_999_999)),
                named("rounded number", parcel -> parcel.price = new BigDecimal("2.345")),
                named("replaced element", parcel -> parcel.steps.set(0, "c")),
                named("replaced value", parcel -> parcel.labels.put("a", "c")),
                named("order", parcel -> Collections.reverse(parcel.steps)),
                named("embeddable element", parcel -> parcel.stops.getFirst().town = "Chur"),
                named("replaced collection", parcel -> parcel.marks = new HashSet<>(Set.of("b"))),
                named("dropped collection", parcel -> parcel.marks = null),
                named("added entity", parcel -> parcel.pieces.add(new Parcel.Piece())),
                named("replaced entity", parcel -> parcel.pieces.set(0, new Parcel.Piece())));
    }

    @ParameterizedTest
    @MethodSource("changes")
    void refusesAnUnsavedChange(Consumer<Parcel> change) {
        assertThatThrownBy(() -> run(change)).hasMessageContaining("would be lost");
    }

    @ParameterizedTest
    @MethodSource("changes")
    void acceptsASavedChange(Consumer<Parcel> change) {
        run(change.andThen(this::save));
    }

    @Test
    void refusesASecondChangeAfterTheSave() {
        Consumer<Parcel> weigh = parcel -> parcel.weight++;
        assertThatThrownBy(() -> run(weigh.andThen(this::save).andThen(weigh))).hasMessageContaining("would be lost");
        Consumer<Parcel> step = parcel -> parcel.steps.add("c");
        assertThatThrownBy(() -> run(step.andThen(this::save).andThen(step))).hasMessageContaining("would be lost");
    }

    @Test
    void acceptsChangesThatAreUndone() {
        run(parcel -> {
            parcel.weight++;
            parcel.weight--;
            parcel.code = parcel.code.clone();
            parcel.target = new Parcel.Place();
            parcel.steps.add("c");
            parcel.steps.remove("c");
            parcel.stops.set(0, new Parcel.Place());
            parcel.marks = new HashSet<>(Set.of("a"));
        });
    }

    private void run(Consumer<Parcel> work) {
        assents.executeWithoutResult(status -> work.accept(entities.find(Parcel.class, 1L)));
    }

    private void save(Parcel parcel) {
        local.execute(status -> entities.merge(parcel));
    }
}
