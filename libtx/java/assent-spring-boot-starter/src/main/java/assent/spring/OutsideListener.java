package assent.spring;

import assent.AssentException;
import assent.internal.core.Manager;
import assent.internal.patches.Patches;
import assent.internal.rules.Causes;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageListener;
import jakarta.jms.Session;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import org.apache.commons.logging.LogFactory;
import org.springframework.jms.listener.AbstractPollingMessageListenerContainer;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.jms.listener.SessionAwareMessageListener;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.util.ReflectionUtils;

/**
 * Runs a listener in a transaction, in place of a container whose broker takes no part. So the databases commit first.
 * The container would commit a session that it keeps before its transaction manager.
 */
final class OutsideListener implements SessionAwareMessageListener<Message> {
    private static final long RECHECK_NS = TimeUnit.SECONDS.toNanos(1);

    private final DefaultMessageListenerContainer container;
    private final Object listener;
    private final TransactionDefinition definition;
    private final PlatformTransactionManager transactions;
    private final Manager client;

    private OutsideListener(DefaultMessageListenerContainer container, AssentTransactionManager manager) {
        this.container = container;
        this.listener = container.getMessageListener();
        this.definition = Patches.findField(
                        AbstractPollingMessageListenerContainer.class, "transactionDefinition",
                        TransactionDefinition.class)
                .map(field -> (TransactionDefinition) ReflectionUtils.getField(field, container))
                .orElseGet(TransactionDefinition::withDefaults);
        this.transactions = new ListenerTransactions(manager);
        this.client = (Manager) manager.getTransactionManager();
    }

    static void install(DefaultMessageListenerContainer container, AssentTransactionManager manager) {
        container.setMessageListener(new OutsideListener(container, manager));
        container.setTransactionManager(null);
    }

    @Override
    public void onMessage(Message message, Session session) throws JMSException {
        try {
            transact(message, session);
        } catch (RuntimeException e) {
            if (Causes.of(e).stream().anyMatch(cause -> cause instanceof AssentException own && own.isRetryable())) {
                awaitLeader();
            }
            throw e;
        }
    }

    @SuppressWarnings("unchecked")
    private void transact(Message message, Session session) throws JMSException {
        TransactionStatus status = transactions.getTransaction(definition);
        try {
            if (listener instanceof SessionAwareMessageListener<?> aware) {
                ((SessionAwareMessageListener<Message>) aware).onMessage(message, session);
            } else {
                ((MessageListener) listener).onMessage(message);
            }
        } catch (Throwable e) { // Catch all, because other JVM languages throw checked exceptions undeclared.
            transactions.rollback(status);
            throw e;
        }
        transactions.commit(status);
    }

    /** Keeps the message while no leader answers, because each return to the broker uses one of its deliveries. */
    private void awaitLeader() {
        for (boolean isFirst = true; container.isRunning(); isFirst = false) {
            try {
                client.ping();
                return;
            } catch (AssentException e) {
                if (isFirst) {
                    LogFactory.getLog(OutsideListener.class).warn("A JMS listener pauses: " + e.getMessage());
                }
                LockSupport.parkNanos(RECHECK_NS);
            }
        }
    }
}
