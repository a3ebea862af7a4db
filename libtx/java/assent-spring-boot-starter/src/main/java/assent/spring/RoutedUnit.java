package assent.spring;

import assent.internal.drivers.Lease;
import assent.internal.integrations.hibernate.SessionConnection;
import assent.internal.integrations.hibernate.SessionHook;
import assent.internal.integrations.hibernate.Sourcing;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import jakarta.transaction.Status;
import java.sql.Connection;
import java.util.ArrayList;
import java.util.Collection;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.BooleanSupplier;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.hibernate.SessionFactory;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.engine.spi.SharedSessionContractImplementor;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.orm.jpa.EntityManagerFactoryInfo;
import org.springframework.orm.jpa.EntityManagerFactoryUtils;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** A persistence unit with a router or tenants. {@code JpaTransactionManager} would lend its connection to JDBC. */
record RoutedUnit(EntityManagerFactory factory, Sourcing sourcing) {
    /** Returns each data source's unit. Of several units on one, the primary one lends its connection. */
    static Map<DataSource, RoutedUnit> findAll(ListableBeanFactory beans) {
        Collection<EntityManagerFactory> factories = beans.getBeansOfType(EntityManagerFactory.class).values();
        EntityManagerFactory primary = beans.getBeanProvider(EntityManagerFactory.class).getIfUnique();
        Map<DataSource, RoutedUnit> units = new IdentityHashMap<>();
        for (EntityManagerFactory factory : factories) {
            DataSource source = sourceOf(factory);
            List<EntityManagerFactory> rivals = factories.stream().filter(other -> sourceOf(other) == source).toList();
            if (source != null && EntityManagers.takesPart(factory) && (rivals.size() == 1 || factory == primary)) {
                SessionHook.findSourcing(factory.unwrap(SessionFactoryImplementor.class))
                        .ifPresent(sourcing -> units.put(source, new RoutedUnit(factory, sourcing)));
            }
        }
        return units;
    }

    private static DataSource sourceOf(EntityManagerFactory factory) {
        if (factory instanceof EntityManagerFactoryInfo info) {
            return info.getDataSource();
        }
        if (!(factory instanceof SessionFactoryImplementor own) || own.getSessionFactoryOptions().isJpaBootstrap()) {
            return null; // It may be a second bean for a unit.
        }
        return Stream.of("hibernate.connection.datasource", "jakarta.persistence.nonJtaDataSource")
                .map(factory.getProperties()::get)
                .filter(DataSource.class::isInstance).map(DataSource.class::cast)
                .findFirst().orElse(null);
    }

    /** Returns whether the factory is Hibernate's own, as that of {@code LocalSessionFactoryBean}. */
    private boolean isNative() {
        return !(factory instanceof EntityManagerFactoryInfo);
    }

    Lender newLender(boolean isNewTransaction) {
        return new Lender(isNewTransaction);
    }

    /**
     * The unit's session in one of Spring's scopes. With tenants, JDBC gets a spare session until JPA has opened its
     * own, because a session keeps the tenant from its opening.
     */
    final class Lender implements SessionConnection.Sharer {
        private final boolean isNewTransaction;
        private SharedSessionContractImplementor session;
        private SessionConnection state;
        private SharedSessionContractImplementor substitute; // lends its connection after the transaction
        private final List<SharedSessionContractImplementor> spares = new ArrayList<>(0);
        private BooleanSupplier hasChoiceOfBegin;
        private int sessions; // counts those of the unit that were opened in the scope
        private boolean isClosing;

        Lender(boolean isNewTransaction) {
            this.isNewTransaction = isNewTransaction;
        }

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

        void share(BooleanSupplier check) {
            hasChoiceOfBegin = check;
            SessionConnection.share(sourcing, this);
        }

        @Override
        public Object noteSession() {
            sessions++;
            return isClosing || spares.isEmpty() ? null : spares.get(0).getTenantIdentifierValue();
        }

        @Override
        public boolean keepsChoice(Object candidate) {
            return hasChoiceOfBegin.getAsBoolean() && findSession().filter(own -> own == candidate).isPresent();
        }

        /** Returns the lease of the session's first connection. Needs the transaction on the thread. */
        Optional<Lease> firstChoice() {
            return findMain()
                    .flatMap(own -> SessionConnection.find(own, sourcing))
                    .flatMap(SessionConnection::firstChoice);
        }

        /** Returns whether the thread's session has connected in this transaction, as in a service's earlier scope. */
        boolean hasConnected() {
            return findBound().map(entities -> entities.unwrap(SharedSessionContractImplementor.class))
                    .flatMap(own -> SessionConnection.find(own, sourcing)).isPresent();
        }

        /** Returns a connection for the session's tenant after the transaction, if there is a tenant. */
        Optional<Connection> borrowAfterEnd() {
            SessionFactory hibernate = factory.unwrap(SessionFactory.class);
            return findMain()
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
            findBound().filter(_ -> sourcing.isRouted()).ifPresent(EntityManagers::flush);
        }

        void keepSession() {
            findSession();
            isClosing = true;
        }

        void close() {
            spares.forEach(SharedSessionContractImplementor::close);
        }

        /** Returns the session for work without a tenant of its own. */
        private Optional<SharedSessionContractImplementor> findMain() {
            return Optional.ofNullable(session).or(() -> spares.stream().findFirst());
        }

        /** Finds the session without creating an entity manager. Hibernate may still create its current session. */
        private Optional<SharedSessionContractImplementor> findSession() {
            if (session == null) {
                findBound().or(this::openCurrent).ifPresent(this::adopt);
            }
            return Optional.ofNullable(session);
        }

        /**
         * Returns {@code getCurrentSession()}, which Spring does not bind to the thread under JTA. It skips that in a
         * service, because the session would pass this scope's tenant and flush mode on to the later scopes.
         */
        private Optional<EntityManager> openCurrent() {
            try {
                return isNative() && isNewTransaction && !isClosing
                        && (!sourcing.tenants().exist() || sessions > spares.size())
                        && sourcing.manager().getStatus() == Status.STATUS_ACTIVE
                        ? Optional.of(factory.unwrap(SessionFactory.class).getCurrentSession())
                        : Optional.empty();
            } catch (RuntimeException e) {
                return Optional.empty(); // There is no tenant, or the factory has no current sessions.
            }
        }

        private Optional<SessionConnection> open() {
            Optional<SharedSessionContractImplementor> chosen;
            try {
                chosen = isClosing ? findMain() : Optional.of(choose());
            } catch (RuntimeException e) {
                if (sourcing.isRouted() || sourcing.tenants().ask() != null) {
                    throw e;
                }
                return Optional.empty(); // There is no tenant, and so the data source decides.
            }
            return chosen.flatMap(own -> SessionConnection.open(own, sourcing));
        }

        private SharedSessionContractImplementor choose() {
            if (findSession().isEmpty() && !isNative() && !sourcing.tenants().exist()) {
                adopt(EntityManagerFactoryUtils.getTransactionalEntityManager(factory));
            }
            if (session != null && session.getPersistenceContextInternal().isFlushing()) {
                return session;
            }
            Object tenant = sourcing.tenants().ask();
            Optional<SharedSessionContractImplementor> found = sourcing.tenants().isExplicit(tenant)
                    ? Stream.concat(Stream.ofNullable(session), spares.stream())
                            .filter(own -> tenant.equals(own.getTenantIdentifierValue())).findFirst()
                    : findMain();
            return found.orElseGet(this::openSpare);
        }

        private SharedSessionContractImplementor openSpare() {
            // Use the builder, because Spring wraps the result of the factory's own openSession().
            spares.add((SharedSessionContractImplementor)
                    factory.unwrap(SessionFactory.class).withOptions().openSession());
            return spares.get(spares.size() - 1);
        }

        private void adopt(EntityManager entities) {
            session = entities.unwrap(SharedSessionContractImplementor.class);
        }

        private Optional<EntityManager> findBound() {
            try {
                return TransactionSynchronizationManager.getResource(factory) instanceof EntityManagerHolder holder
                        ? Optional.of(holder.getEntityManager())
                        : Optional.empty();
            } catch (IllegalStateException e) {
                return Optional.empty(); // The holder only has a stateless session.
            }
        }
    }
}
