package assent.spring;

import assent.internal.integrations.hibernate.SettingsCheck;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.PersistenceException;
import jakarta.persistence.TransactionRequiredException;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.function.Predicate;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.springframework.dao.DataAccessException;
import org.springframework.dao.support.DataAccessUtils;
import org.springframework.dao.support.PersistenceExceptionTranslator;
import org.springframework.orm.jpa.EntityManagerFactoryInfo;
import org.springframework.orm.jpa.EntityManagerFactoryUtils;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.JpaSystemException;
import org.springframework.orm.jpa.vendor.HibernateJpaDialect;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.support.ResourceHolderSynchronization;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Makes the thread's entity managers behave as under {@code JpaTransactionManager}, where plain JTA differs. */
final class EntityManagers {
    private static final PersistenceExceptionTranslator TRANSLATOR = new HibernateJpaDialect();

    private EntityManagers() {}

    static boolean takesPart(EntityManagerFactory factory) {
        return unwrap(factory) instanceof SessionFactoryImplementor hibernate && SettingsCheck.takesPart(hibernate);
    }

    static boolean staysOutside(EntityManagerFactory factory) {
        return unwrap(factory) instanceof SessionFactoryImplementor && !takesPart(factory);
    }

    private static EntityManagerFactory unwrap(EntityManagerFactory factory) {
        return factory instanceof EntityManagerFactoryInfo info ? info.getNativeEntityManagerFactory() : factory;
    }

    /**
     * Joins the entity manager of open-in-view when Spring's outermost scope in a transaction has begun. Spring would
     * wait for its next use, so a change to an entity that the request has loaded earlier would be lost.
     */
    static void enterScope(TransactionStatus scope) {
        findBound(EntityManagers::takesPart).forEach((factory, holder) -> {
            if (!scope.isNewTransaction()) {
                joinForeign(factory, holder);
            } else if (holder.isSynchronizedWithTransaction() || holder.getEntityManager().isJoinedToTransaction()) {
                setAside(factory, holder);
            } else {
                EntityManagerFactoryUtils.getTransactionalEntityManager(factory); // joins it
            }
        });
    }

    /** Returns Spring's usual exception if a flush has caused the rollback, such as that for an optimistic lock. */
    static RuntimeException translate(UnexpectedRollbackException rollback) {
        for (Throwable cause = rollback; cause != null; cause = cause.getCause()) {
            if (cause instanceof PersistenceException failure) {
                DataAccessException translated = TRANSLATOR.translateExceptionIfPossible(failure);
                return translated == null || translated instanceof JpaSystemException ? rollback : translated;
            }
        }
        return rollback;
    }

    /**
     * Joins the entity manager of open-in-view to a transaction that Spring has not begun. Spring's own way would let a
     * read-only scope turn flushing off for the scopes after it, and fails if the request closes the entity manager
     * before the transaction ends, as in every service.
     */
    private static void joinForeign(EntityManagerFactory factory, EntityManagerHolder holder) {
        EntityManager entities = holder.getEntityManager();
        try {
            entities.joinTransaction();
        } catch (TransactionRequiredException e) {
            return; // The transaction can only roll back.
        }
        holder.setSynchronizedWithTransaction(true);
        TransactionSynchronizationManager.registerSynchronization(new ResourceHolderSynchronization<>(holder, factory) {
            @Override
            protected boolean shouldUnbindAtCompletion() {
                return false;
            }

            @Override
            protected void flushResource(EntityManagerHolder unused) {
                entities.flush();
            }

            @Override
            protected void cleanupResource(EntityManagerHolder unused, EntityManagerFactory key, boolean isCommitted) {
                if (!isCommitted && entities.isOpen()) {
                    entities.clear();
                }
            }
        });
    }

    /** Unbinds the entity manager of a suspended or ending transaction, because it would not flush for the new one. */
    private static void setAside(EntityManagerFactory factory, EntityManagerHolder holder) {
        TransactionSynchronizationManager.unbindResource(factory);
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCompletion(int status) {
                TransactionSynchronizationManager.bindResource(factory, holder);
            }
        });
    }

    /**
     * Flushes after a scope's hooks, in a transaction that Spring has not begun. There each scope gets its own entity
     * manager, and the next one would otherwise overwrite this one's changes.
     */
    static void flushAtEnd(Set<?> inView) {
        for (EntityManagerHolder holder : findBound(EntityManagers::takesPart).values()) {
            if (!inView.contains(holder)) {
                flushAndDetach(holder.getEntityManager());
            }
        }
    }

    private static void flushAndDetach(EntityManager entities) {
        if (flush(entities)) {
            entities.clear();
        }
    }

    /** Returns false if the entity manager has not joined the transaction. Throws Spring's usual exceptions. */
    static boolean flush(EntityManager entities) {
        try {
            boolean isJoined = entities.isJoinedToTransaction();
            if (isJoined) {
                entities.flush();
            }
            return isJoined;
        } catch (PersistenceException e) {
            throw DataAccessUtils.translateIfNecessary(e, TRANSLATOR);
        }
    }

    /** Keeps this lambda out of the callers. Spring cannot inspect a bean whose methods name a missing JPA type. */
    static Map<EntityManagerFactory, EntityManagerHolder> findAllBound() {
        return findBound(unit -> true);
    }

    static Map<EntityManagerFactory, EntityManagerHolder> findBound(Predicate<EntityManagerFactory> filter) {
        Map<EntityManagerFactory, EntityManagerHolder> bound = new HashMap<>();
        TransactionSynchronizationManager.getResourceMap().forEach((key, value) -> {
            if (key instanceof EntityManagerFactoryInfo
                    && key instanceof EntityManagerFactory factory
                    && value instanceof EntityManagerHolder holder
                    && filter.test(factory)) {
                bound.put(factory, holder);
            }
        });
        return bound;
    }
}
