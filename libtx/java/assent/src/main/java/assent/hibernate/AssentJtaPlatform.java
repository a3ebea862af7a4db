package assent.hibernate;

import assent.Assent;
import assent.internal.integrations.hibernate.SettingsCheck;
import jakarta.transaction.Status;
import jakarta.transaction.Synchronization;
import jakarta.transaction.Transaction;
import jakarta.transaction.TransactionManager;
import jakarta.transaction.UserTransaction;
import java.util.Objects;
import org.hibernate.engine.transaction.jta.platform.spi.JtaPlatform;

/**
 * Lets Hibernate's sessions join Assent's transactions. Pass an instance as the setting
 * {@code hibernate.transaction.jta.platform}. The Spring Boot starter does that by itself.
 */
public final class AssentJtaPlatform implements JtaPlatform, SettingsCheck.OwnPlatform {
    private static final long serialVersionUID = 1;

    private final transient Assent assent;

    /** Creates the platform for the sessions whose data sources come from this client. */
    public AssentJtaPlatform(Assent assent) {
        this.assent = Objects.requireNonNull(assent, "assent");
    }

    @Override
    public TransactionManager retrieveTransactionManager() {
        return assent.transactionManager();
    }

    @Override
    public UserTransaction retrieveUserTransaction() {
        return assent.userTransaction();
    }

    @Override
    public Object getTransactionIdentifier(Transaction transaction) {
        return transaction;
    }

    @Override
    public boolean canRegisterSynchronization() {
        return getCurrentStatus() == Status.STATUS_ACTIVE;
    }

    /** Registers it as interposed, which runs last, so that Hibernate also flushes the changes of the others. */
    @Override
    public void registerSynchronization(Synchronization synchronization) {
        SettingsCheck.verifyVersion();
        assent.synchronizationRegistry().registerInterposedSynchronization(synchronization);
    }

    @Override
    public int getCurrentStatus() {
        return assent.synchronizationRegistry().getTransactionStatus();
    }
}
