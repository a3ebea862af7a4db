package assent.tests.orm;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.junit.jupiter.api.Named.named;

import assent.Assent;
import assent.tests.Stage;
import jakarta.persistence.CacheStoreMode;
import jakarta.persistence.LockModeType;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.hibernate.CacheMode;
import org.hibernate.SessionFactory;
import org.hibernate.Version;
import org.hibernate.jpa.HibernateHints;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Named;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Hibernate's shared caches in a service. Notes and their tags are cached, and items are not. */
@TestInstance(TestInstance.Lifecycle.PER_CLASS)
class ServiceCacheTest {
    private final Assent assent = Assent.open();
    private final Twin app = new Twin(Stage.A, assent, true);

    @BeforeEach
    void reset() {
        app.reset();
    }

    @AfterAll
    void close() {
        app.close();
        assent.close();
    }

    Stream<Named<Runnable>> changes() {
        Stream<Named<Runnable>> all = Stream.of(
                named("update", () -> app.note().amount += 100),
                named("update that only gets", () -> update(CacheMode.GET)),
                named("update that ignores the cache", () -> update(CacheMode.IGNORE)),
                named("update that bypasses the cache", () -> {
                    app.entities.setProperty("jakarta.persistence.cache.storeMode", CacheStoreMode.BYPASS);
                    app.note().amount += 100;
                }),
                named("delete", () -> app.entities.remove(app.entities.getReference(Note.class, 1L))),
                named("collection", () -> app.note().tags.add("new")),
                named("bulk", () -> app.entities.createQuery("UPDATE Note SET amount = 100").executeUpdate()),
                named("native",
                        () -> app.entities.createNativeQuery("UPDATE orm_notes SET amount = 100").executeUpdate()),
                named("native that names a cached table", () -> app.entities
                        .createNativeQuery("UPDATE orm_notes SET amount = 100")
                        .setHint(HibernateHints.HINT_NATIVE_SPACES, "orm_notes").executeUpdate()),
                named("stateless", () -> app.factory.unwrap(SessionFactory.class)
                        .inStatelessSession(session -> session.delete(session.get(Note.class, 1L)))));
        // Hibernate 6's stateless sessions ignore the cache, also in a local transaction.
        return all.filter(way -> !way.getName().equals("stateless") || !Version.getVersionString().startsWith("6"));
    }

    private void update(CacheMode mode) {
        app.session().setCacheMode(mode);
        app.note().amount += 100;
    }

    @ParameterizedTest
    @MethodSource("changes")
    void refusesAChangeToCachedRows(Runnable change) {
        assertThatThrownBy(() -> serve(change, () -> app.note().tags.size()))
                .hasMessageContaining("second-level cache").hasMessageContaining(Note.class.getName());
        app.run(() -> app.note().amount++);
        assertThat(app.stored()).isOne();
        assertThat(Stage.A.ask("SELECT count(*) FROM orm_tags")).isZero();
    }

    @Test
    void mayReadLockAndInsertCachedRows() {
        serve(() -> {
            app.entities.refresh(app.note());
            app.entities.lock(app.note(), LockModeType.PESSIMISTIC_WRITE);
            Note note = new Note();
            note.id = 2;
            note.amount = 10;
            note.tags.add("new");
            app.entities.persist(note);
            app.item().amount++;
            app.entities.createNativeQuery("UPDATE orm_items SET amount = amount + 100")
                    .setHint(HibernateHints.HINT_NATIVE_SPACES, "orm_items").executeUpdate();
        }, () -> app.entities.find(Note.class, 2L));
        assertThat(app.stored()).isEqualTo(111);
        app.run(() -> assertThat(app.entities.find(Note.class, 2L).tags).containsExactly("new"));
    }

    @Test
    void queryCacheKeepsNoResultFromBeforeTheCallersCommit() {
        String sum = "SELECT sum(amount) FROM Item";
        serve(() -> app.item().amount += 100, () -> query(sum));
        assertThat(app.stored()).isEqualTo(100);
        assertThat(query(sum)).isEqualTo(100);
    }

    @Test
    void queryCacheStillAnswersForOtherTables() {
        Stage.A.execute("DELETE FROM orm_tickets");
        serve(() -> app.item().amount++, () -> query("SELECT count(*) FROM Ticket"));
        Stage.A.execute("INSERT INTO orm_tickets (id) VALUES (0)");
        assertThat(query("SELECT count(*) FROM Ticket")).isZero();
    }

    private long query(String text) {
        return app.entities.createQuery(text, Long.class)
                .setHint(HibernateHints.HINT_CACHEABLE, true).getSingleResult();
    }

    /** Lets another request read between the service's vote and the caller's commit. */
    private void serve(Runnable handler, Supplier<?> read) {
        app.run(() -> {
            app.call(() -> app.run(handler));
            long vote = System.currentTimeMillis();
            Stage.eventually("the cache's clock has moved on", () -> System.currentTimeMillis() > vote + 1);
            CompletableFuture.runAsync(() -> app.run(read::get)).join();
        });
    }
}
