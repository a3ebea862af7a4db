package assent.spring;

import assent.internal.drivers.Lease;
import assent.internal.integrations.hibernate.SessionConnection;
import assent.internal.integrations.hibernate.Sourcing;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.PersistenceException;
import java.sql.Connection;
import java.util.Collection;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import javax.sql.DataSource;
import org.hibernate.SessionFactory;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.engine.spi.SharedSessionContractImplementor;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.dao.support.DataAccessUtils;
import org.springframework.orm.jpa.EntityManagerFactoryInfo;
import org.springframework.orm.jpa.EntityManagerFactoryUtils;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.vendor.HibernateJpaDialect;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** A persistence unit with a router or tenants. {@code JpaTransactionManager} would lend its connection to JDBC. */
record RoutedUnit(EntityManagerFactory factory, Sourcing sourcing) {
    /** Of several units on one data source, the primary one lends its connection. */
    static Map<DataSource, RoutedUnit> findAll(ListableBeanFactory beans) {
        Collection<EntityManagerFactory> factories = beans.getBeansOfType(EntityManagerFactory.class).values();
        EntityManagerFactory primary = beans.getBeanProvider(EntityManagerFactory.class).getIfUnique();
        Map<DataSource, RoutedUnit> units = new IdentityHashMap<>();
        for (EntityManagerFactory factory : factories) {
            DataSource source = sourceOf(factory);
            List<EntityManagerFactory> rivals = factories.stream().filter(other -> sourceOf(other) == source).toList();
            if (source != null && EntityManagers.takesPart(factory) && (rivals.size() == 1 || factory == primary)) {
                Sourcing.of(factory.unwrap(SessionFactoryImplementor.class))
                        .ifPresent(sourcing -> units.put(source, new RoutedUnit(factory, sourcing)));
            }
        }
        return units;
    }

    private static DataSource sourceOf(EntityManagerFactory factory) {
        return factory instanceof EntityManagerFactoryInfo info ? info.getDataSource() : null;
    }

    Lender newLender() {
        return new Lender();
    }

    /** The unit's session in one of Spring's scopes. */
    final class Lender {
        private SharedSessionContractImplementor session;
        private SessionConnection state;
        private SharedSessionContractImplementor substitute; // lends its connection after the transaction
        private boolean isClosing;

        /** Returns the session's connection, or nothing if it has no session or is just asking for one. */
        Optional<Connection> borrow() {
            Optional<SessionConnection> found = open();
            Optional<Connection> connection = found.map(SessionConnection::borrow);
            state = found.orElse(state);
            return connection;
        }

        void giveBack() {
            if (substitute == null) {
                state.giveBack();
            } else {
                substitute.close();
            }
        }

        /** Returns the same connection, without making a lazy proxy choose. */
        Optional<Connection> peek() {
            return open().map(SessionConnection::peek);
        }

        /** Needs the transaction on the thread. */
        Optional<Lease> firstChoice() {
            return Optional.ofNullable(session)
                    .flatMap(own -> SessionConnection.find(own, sourcing))
                    .flatMap(SessionConnection::firstChoice);
        }

        /** Returns a connection for the session's tenant after the transaction, if there is a tenant. */
        Optional<Connection> borrowAfterEnd() {
            SessionFactory hibernate = factory.unwrap(SessionFactory.class);
            return Optional.ofNullable(session)
                    .filter(own -> sourcing.hasProvider() || sourcing.hasMapper())
                    .map(SharedSessionContractImplementor::getTenantIdentifierValue)
                    .map(tenant -> {
                        substitute = (SharedSessionContractImplementor)
                                hibernate.withOptions().tenantIdentifier(tenant).openSession();
                        return substitute.getJdbcCoordinator().getLogicalConnection().getPhysicalConnection();
                    });
        }

        /** Flushes while the router's choice is in force, because a service's transaction outlasts the scope. */
        void flush() {
            try {
                findBound().filter(entities -> sourcing.isRouted() && entities.isJoinedToTransaction())
                        .ifPresent(EntityManager::flush);
            } catch (PersistenceException e) {
                throw DataAccessUtils.translateIfNecessary(e, new HibernateJpaDialect());
            }
        }

        void keepSession() {
            if (session == null) {
                findBound().ifPresent(this::adopt);
            }
            isClosing = true;
        }

        private Optional<SessionConnection> open() {
            if (session == null && !isClosing) {
                try {
                    adopt(EntityManagerFactoryUtils.getTransactionalEntityManager(factory));
                } catch (RuntimeException e) {
                    if (sourcing.isRouted()) {
                        throw e;
                    }
                    return Optional.empty(); // There is no tenant, and so the data source decides.
                }
            }
            return Optional.ofNullable(session).flatMap(own -> SessionConnection.open(own, sourcing));
        }

        private void adopt(EntityManager entities) {
            session = entities.unwrap(SharedSessionContractImplementor.class);
        }

        private Optional<EntityManager> findBound() {
            return TransactionSynchronizationManager.getResource(factory) instanceof EntityManagerHolder holder
                    ? Optional.of(holder.getEntityManager())
                    : Optional.empty();
        }
    }
}
