package assent.adapter;

import assent.Assent;
import assent.hibernate.AssentJtaPlatform;
import jakarta.persistence.Entity;
import jakarta.persistence.EntityManager;
import jakarta.persistence.Id;
import java.sql.SQLException;
import java.util.HashMap;
import java.util.Map;
import javax.sql.DataSource;
import org.hibernate.SessionFactory;
import org.hibernate.cfg.Configuration;
import org.jooq.DSLContext;
import org.jooq.SQLDialect;
import org.jooq.impl.DSL;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.orm.jpa.persistenceunit.PersistenceManagedTypes;
import org.springframework.orm.jpa.vendor.HibernateJpaVendorAdapter;

/** Runs the checks for integrations with the driver and the library that the arguments name. */
public final class Integrations {
    private static final String PLATFORM = "hibernate.transaction.jta.platform";

    private Integrations() {}

    public static void main(String[] arguments) throws Exception {
        RulesAdapter.serve(arguments[0], (assent, banks) -> switch (arguments[1]) {
            case "jdbc-template" -> new Spring(assent, banks);
            case "jpa" -> new Jpa(assent, banks);
            case "hibernate" -> new Hibernate(assent, banks);
            case "jooq" -> new Jooq(assent, banks, arguments[0].equals("pgjdbc"));
            default -> throw new IllegalArgumentException("unknown library: " + arguments[1]);
        });
    }

    /** A session holds only one program's rows, so the mark is key enough. */
    @Entity(name = "marks")
    static class Mark {
        int program;
        @Id String mark;

        Mark() {}

        Mark(int program, String mark) {
            this.program = program;
            this.mark = mark;
        }
    }

    private static final class Jpa extends Spring {
        private final Map<String, EntityManager> units = new HashMap<>();

        Jpa(Assent assent, Map<String, DataSource> banks) {
            super(assent, banks);
            banks.forEach((resource, source) -> {
                LocalContainerEntityManagerFactoryBean unit = new LocalContainerEntityManagerFactoryBean();
                unit.setJtaDataSource(source);
                unit.setJpaVendorAdapter(new HibernateJpaVendorAdapter());
                unit.setManagedTypes(PersistenceManagedTypes.of(Mark.class.getName()));
                unit.getJpaPropertyMap().put(PLATFORM, new AssentJtaPlatform(assent));
                unit.afterPropertiesSet();
                units.put(resource, SharedEntityManagerCreator.createSharedEntityManager(unit.getObject()));
            });
        }

        /** JPA writes only in a transaction. */
        @Override
        void execute(String resource, String sql) {
            if (assent.findTransaction().isPresent()) {
                units.get(resource).createNativeQuery(sql).executeUpdate();
            } else {
                super.execute(resource, sql);
            }
        }

        @Override
        long read(String resource, String sql) {
            return ((Number) units.get(resource).createNativeQuery(sql).getSingleResult()).longValue();
        }

        @Override
        void save(String resource, int program, String mark) {
            units.get(resource).persist(new Mark(program, mark));
        }
    }

    private static final class Hibernate extends Library {
        private final Map<String, SessionFactory> factories = new HashMap<>();

        Hibernate(Assent assent, Map<String, DataSource> banks) {
            super(assent, banks);
            banks.forEach((resource, source) -> {
                Configuration settings = new Configuration().addAnnotatedClass(Mark.class);
                settings.getProperties().putAll(Map.of(
                        "hibernate.connection.datasource", source,
                        "hibernate.transaction.coordinator_class", "jta",
                        PLATFORM, new AssentJtaPlatform(assent)));
                factories.put(resource, settings.buildSessionFactory());
            });
        }

        /** Hibernate writes only in a transaction. */
        @Override
        void execute(String resource, String sql) throws SQLException {
            if (assent.findTransaction().isPresent()) {
                factories.get(resource).getCurrentSession().createNativeMutationQuery(sql).executeUpdate();
            } else {
                super.execute(resource, sql);
            }
        }

        @Override
        long read(String resource, String sql) {
            return factories.get(resource)
                    .fromSession(session -> session.createNativeQuery(sql, Long.class).getSingleResult());
        }

        @Override
        void save(String resource, int program, String mark) {
            factories.get(resource).getCurrentSession().persist(new Mark(program, mark));
        }
    }

    /** Takes its connections through Spring, as in Spring Boot. */
    private static final class Jooq extends Spring {
        private final Map<String, DSLContext> contexts = new HashMap<>();

        Jooq(Assent assent, Map<String, DataSource> banks, boolean isPostgresql) {
            super(assent, banks);
            banks.forEach((resource, source) -> contexts.put(resource, DSL.using(
                    new TransactionAwareDataSourceProxy(source),
                    isPostgresql ? SQLDialect.POSTGRES : SQLDialect.MARIADB)));
        }

        @Override
        void execute(String resource, String sql) {
            contexts.get(resource).execute(sql);
        }

        @Override
        long read(String resource, String sql) {
            return contexts.get(resource).fetchSingle(sql).get(0, Long.class);
        }

        @Override
        void save(String resource, int program, String mark) {
            contexts.get(resource).insertInto(DSL.table("marks")).values(program, mark).execute();
        }
    }
}
