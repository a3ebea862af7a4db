package assent.tests.orm;

import assent.Assent;
import assent.Call;
import assent.Vote;
import assent.hibernate.AssentJtaPlatform;
import assent.spring.AssentTransactionManager;
import assent.tests.Bank;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import javax.sql.DataSource;
import org.hibernate.Session;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.event.service.spi.EventListenerRegistry;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.PostCommitDeleteEventListener;
import org.hibernate.event.spi.PostCommitInsertEventListener;
import org.hibernate.event.spi.PostCommitUpdateEventListener;
import org.hibernate.event.spi.PostDeleteEvent;
import org.hibernate.event.spi.PostInsertEvent;
import org.hibernate.event.spi.PostUpdateEvent;
import org.hibernate.persister.entity.EntityPersister;
import org.springframework.context.PayloadApplicationEvent;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.mock.web.MockHttpServletRequest;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.orm.jpa.support.OpenEntityManagerInViewInterceptor;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalApplicationListenerAdapter;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.context.request.ServletWebRequest;

/** A persistence unit with batches and caches, under Assent's manager or under Spring's own. */
final class Twin implements AutoCloseable {
    final List<Object> seen = new ArrayList<>();
    final DataSource source;
    final JdbcTemplate jdbc;
    final EntityManagerFactory factory;
    final EntityManager entities;
    final PlatformTransactionManager manager;
    boolean followsCommits; // whether Hibernate's post-commit listeners wait for the items
    private final Bank bank;
    private final Assent assent;
    private final HikariDataSource pool;

    /** {@code assent} is null for Spring's own manager. */
    Twin(Bank bank, Assent assent, boolean cachesNotes) {
        this.bank = bank;
        this.assent = assent;
        pool = bank.pool();
        source = assent == null ? pool : assent.dataSource(bank.resource(), pool);
        jdbc = new JdbcTemplate(source);
        LocalContainerEntityManagerFactoryBean unit = Store.unit(source);
        unit.getJpaPropertyMap().putAll(Map.of(
                "hibernate.jdbc.batch_size", 2,
                "hibernate.order_inserts", true,
                "hibernate.cache.use_second_level_cache", cachesNotes,
                "hibernate.cache.use_query_cache", true,
                "hibernate.cache.region.factory_class", new MemoryCache()));
        if (assent != null) {
            unit.setJtaDataSource(source);
            unit.getJpaPropertyMap().put("hibernate.transaction.jta.platform", new AssentJtaPlatform(assent));
        }
        unit.afterPropertiesSet();
        factory = unit.getObject();
        entities = SharedEntityManagerCreator.createSharedEntityManager(factory);
        manager = assent == null ? new JpaTransactionManager(factory) : new AssentTransactionManager(assent);
        EventListenerRegistry events = factory.unwrap(SessionFactoryImplementor.class).getServiceRegistry()
                .requireService(EventListenerRegistry.class);
        events.getEventListenerGroup(EventType.POST_COMMIT_INSERT).appendListener(new PostCommit());
        events.getEventListenerGroup(EventType.POST_COMMIT_UPDATE).appendListener(new PostCommit());
        events.getEventListenerGroup(EventType.POST_COMMIT_DELETE).appendListener(new PostCommit());
    }

    /** Leaves only item 1 and note 1. */
    Twin reset() {
        bank.execute("DELETE FROM orm_items", "INSERT INTO orm_items (id, version, amount) VALUES (1, 0, 0)");
        Note.reset(bank);
        factory.getCache().evictAll();
        seen.clear();
        followsCommits = false;
        return this;
    }

    /** Returns the sum of the committed amounts. */
    long stored() {
        return bank.ask("SELECT (SELECT coalesce(sum(amount), 0) FROM orm_items) + sum(amount) FROM orm_notes");
    }

    int borrowed() {
        return pool.getHikariPoolMXBean().getActiveConnections();
    }

    Item item() {
        return entities.find(Item.class, 1L);
    }

    Note note() {
        return entities.find(Note.class, 1L);
    }

    Session session() {
        return entities.unwrap(Session.class);
    }

    /** Adds 1 to note 1, whose callback then runs in the flush. */
    void changeNote(Runnable callback) {
        note().amount++;
        note().afterUpdate = callback;
    }

    void insertWithJdbc(long amount) {
        jdbc.update("INSERT INTO orm_items (id, version, amount) VALUES (?, 0, ?)", 100 + amount, amount);
    }

    void readWithJdbc() {
        seen.add(jdbc.queryForObject("SELECT sum(amount) FROM orm_items", Long.class));
    }

    void run(Runnable work) {
        run(Propagation.REQUIRED, work);
    }

    void run(Propagation propagation, Runnable work) {
        runWith(template -> template.setPropagationBehavior(propagation.value()), work);
    }

    void runWith(Consumer<TransactionTemplate> settings, Runnable work) {
        TransactionTemplate template = new TransactionTemplate(manager);
        settings.accept(template);
        template.executeWithoutResult(status -> work.run());
    }

    /** Runs work in a transaction that then fails, and notes the exception. */
    void runAndFail(Runnable work) {
        attempt(() -> run(() -> {
            work.run();
            throw new ArithmeticException();
        }));
    }

    void attempt(Runnable work) {
        try {
            work.run();
        } catch (RuntimeException e) {
            seen.add(e.getClass().getSimpleName());
        }
    }

    /** Runs a handler on another thread, as a service that joins this thread's transaction. */
    Vote call(Runnable handler) {
        Call call = assent.transaction().call("notes");
        Vote vote = CompletableFuture.supplyAsync(() -> assent.join(call.context(), Set.of(), () -> {
            handler.run();
            return null;
        })).join();
        call.accept(vote.text().orElseThrow());
        return vote;
    }

    /** Keeps an entity manager open, as Spring Boot does for a web request. */
    static void inView(EntityManagerFactory factory, Runnable work) {
        OpenEntityManagerInViewInterceptor view = new OpenEntityManagerInViewInterceptor();
        view.setEntityManagerFactory(factory);
        ServletWebRequest request = new ServletWebRequest(new MockHttpServletRequest());
        view.preHandle(request);
        try {
            work.run();
        } finally {
            view.afterCompletion(request, null);
        }
    }

    /** Publishes an event to a transactional listener that comes first. */
    void on(TransactionPhase phase, Runnable work) {
        var listener = new TransactionalApplicationListenerAdapter<PayloadApplicationEvent<String>>(
                event -> attempt(work));
        listener.setTransactionPhase(phase);
        listener.setOrder(0);
        listener.onApplicationEvent(new PayloadApplicationEvent<>(this, "event"));
    }

    void afterCommit(Runnable work) {
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCommit() {
                work.run();
            }
        });
    }

    @Override
    public void close() {
        factory.close();
        pool.close();
    }

    private final class PostCommit
            implements PostCommitInsertEventListener, PostCommitUpdateEventListener, PostCommitDeleteEventListener {
        @Override
        public boolean requiresPostCommitHandling(EntityPersister persister) {
            return followsCommits && persister.getMappedClass() == Item.class;
        }

        @Override
        public void onPostInsert(PostInsertEvent event) {
            note("inserted");
        }

        @Override
        public void onPostUpdate(PostUpdateEvent event) {
            note("updated");
        }

        @Override
        public void onPostDelete(PostDeleteEvent event) {
            note("deleted");
        }

        @Override
        public void onPostInsertCommitFailed(PostInsertEvent event) {
            note("not inserted");
        }

        @Override
        public void onPostUpdateCommitFailed(PostUpdateEvent event) {
            note("not updated");
        }

        @Override
        public void onPostDeleteCommitFailed(PostDeleteEvent event) {
            note("not deleted");
        }

        private void note(String what) {
            if (followsCommits) {
                seen.add(what + " at " + stored());
            }
        }
    }
}
