package assent.spring;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Errors;
import assent.internal.core.Manager;
import assent.internal.drivers.EnlistingDataSource;
import assent.internal.jms.Delivery;
import assent.internal.patches.Patches;
import assent.internal.rules.Causes;
import assent.internal.rules.Obstacle;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageListener;
import jakarta.jms.Session;
import java.util.ArrayList;
import java.util.List;
import org.springframework.jms.connection.JmsResourceHolder;
import org.springframework.jms.listener.AbstractPollingMessageListenerContainer;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.jms.listener.SessionAwareMessageListener;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.SimpleTransactionStatus;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ReflectionUtils;

/**
 * Runs a listener in a transaction, in place of a container whose broker takes no part. So the databases commit first.
 * The container would commit a session that it keeps before its transaction manager.
 */
final class OutsideListener implements SessionAwareMessageListener<Message> {
    private final DefaultMessageListenerContainer container;
    private final Object listener;
    private final TransactionDefinition definition;
    private final PlatformTransactionManager transactions;
    private final Manager client;

    private OutsideListener(
            DefaultMessageListenerContainer container, Object listener, AssentTransactionManager manager) {
        this.container = container;
        this.listener = listener;
        this.definition = Patches.findField(
                        AbstractPollingMessageListenerContainer.class, "transactionDefinition",
                        TransactionDefinition.class)
                .map(field -> (TransactionDefinition) ReflectionUtils.getField(field, container))
                .orElseGet(TransactionDefinition::withDefaults);
        this.transactions = new ListenerTransactions(manager);
        this.client = (Manager) manager.getTransactionManager();
    }

    static void install(DefaultMessageListenerContainer container, AssentTransactionManager manager) {
        container.setTransactionManager(new Installer(container, manager));
    }

    /** Keeps the message during an obstacle, because each return to the broker uses one of its deliveries. */
    @Override
    public void onMessage(Message message, Session session) throws JMSException {
        EnlistingDataSource.setOutsideCheck(null);
        Delivery delivery = Delivery.of(message);
        List<Obstacle> obstacles = new ArrayList<>();
        Obstacle.watch(obstacles::add);
        try {
            transact(message, session);
        } catch (JMSException | RuntimeException e) {
            if (Causes.of(e).stream().anyMatch(c -> c instanceof AssentException own && Delivery.mayLackLeader(own))) {
                obstacles.add(Obstacle.ofLeader(client::ping));
            }
            String name = "The JMS listener of " + message.getJMSDestination();
            obstacles.stream().filter(obstacle -> !delivery.hasCaused(obstacle)).findFirst()
                    .ifPresent(obstacle -> delivery.pause(name, obstacle, container::isRunning));
            throw e;
        } finally {
            Obstacle.watch(null);
        }
    }

    @SuppressWarnings("unchecked")
    private void transact(Message message, Session session) throws JMSException {
        TransactionStatus status = transactions.getTransaction(definition);
        try {
            TransactionSynchronizationManager.registerSynchronization(
                    new ExposedSession(container.getConnectionFactory()));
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

    /**
     * Takes the place of the container's transaction manager, and begins nothing. It wraps the listener before each
     * receive, because the program may set one after the application's start. It refuses a connection outside of a
     * transaction to a listener that was set during the receive, because that listener gets the message unwrapped.
     */
    private record Installer(DefaultMessageListenerContainer container, AssentTransactionManager manager)
            implements PlatformTransactionManager {
        @Override
        public TransactionStatus getTransaction(TransactionDefinition definition) {
            Object wrapped = wrapListener();
            EnlistingDataSource.setOutsideCheck(() -> {
                if (container.getMessageListener() != wrapped) {
                    throw Errors.of(Code.REFUSED, "this delivery has no transaction, because the JMS listener was "
                            + "set while its container waited for a message; the next delivery has one. Stop the "
                            + "container before you set or replace its listener");
                }
            });
            return new SimpleTransactionStatus();
        }

        private synchronized Object wrapListener() {
            Object listener = container.getMessageListener();
            if (listener != null && !(listener instanceof OutsideListener)) {
                listener = new OutsideListener(container, listener, manager);
                container.setMessageListener(listener);
            }
            return listener;
        }

        @Override
        public void commit(TransactionStatus status) {
            EnlistingDataSource.setOutsideCheck(null);
        }

        @Override
        public void rollback(TransactionStatus status) {
            EnlistingDataSource.setOutsideCheck(null);
        }
    }

    /** Hides the container's session while the transaction is suspended, or a send there would end with the message. */
    private static final class ExposedSession implements TransactionSynchronization {
        private final Object factory;
        private Object holder;

        ExposedSession(Object factory) {
            this.factory = factory;
        }

        @Override
        public void suspend() {
            holder = TransactionSynchronizationManager.getResource(factory) instanceof JmsResourceHolder bound
                    && !bound.isSynchronizedWithTransaction() // Spring suspends a template's own session.
                    ? TransactionSynchronizationManager.unbindResource(factory)
                    : null;
        }

        @Override
        public void resume() {
            if (holder != null) {
                TransactionSynchronizationManager.bindResource(factory, holder);
            }
        }
    }
}
