package assent.spring;

import assent.internal.integrations.hibernate.Container;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.EntityManagerProxy;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Shows Hibernate's sessions what Spring has bound to the thread. */
final class SpringContainer implements Container {
    @Override
    public boolean isInTransaction() {
        return TransactionSynchronizationManager.isActualTransactionActive();
    }

    @Override
    public boolean shares(Object session) {
        return EntityManagers.findAllBound().values().stream().map(EntityManagerHolder::getEntityManager)
                .anyMatch(entities -> session == (entities instanceof EntityManagerProxy proxy
                        ? proxy.getTargetEntityManager()
                        : entities));
    }
}
