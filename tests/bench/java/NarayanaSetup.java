import com.arjuna.ats.arjuna.common.ObjectStoreEnvironmentBean;
import com.arjuna.ats.arjuna.common.arjPropertyManager;
import com.arjuna.ats.internal.arjuna.objectstore.hornetq.HornetqJournalEnvironmentBean;
import com.arjuna.ats.internal.arjuna.objectstore.hornetq.HornetqObjectStoreAdaptor;
import com.arjuna.ats.jta.TransactionManager;
import com.arjuna.ats.jta.UserTransaction;
import com.arjuna.ats.jta.common.jtaPropertyManager;
import com.arjuna.common.internal.util.propertyservice.BeanPopulator;
import io.agroal.api.AgroalDataSource;
import io.agroal.api.configuration.supplier.AgroalDataSourceConfigurationSupplier;
import io.agroal.narayana.NarayanaTransactionIntegration;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.XAConnectionFactory;
import jakarta.transaction.TransactionSynchronizationRegistry;
import java.nio.file.Path;
import java.sql.SQLException;
import javax.sql.DataSource;
import org.messaginghub.pooled.jms.JmsPoolXAConnectionFactory;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.jta.JtaTransactionManager;

/** Narayana over Agroal, the pool that Quarkus pairs it with. No recovery manager runs, which only saves it work. */
final class NarayanaSetup implements Setup {
    private final TransactionSynchronizationRegistry registry;

    NarayanaSetup(Kind kind, Path log) throws Exception {
        arjPropertyManager.getCoreEnvironmentBean().setNodeIdentifier(kind.name());
        arjPropertyManager.getCoordinatorEnvironmentBean().setTransactionStatusManagerEnable(false);
        arjPropertyManager.getCoordinatorEnvironmentBean().setAsyncPrepare(kind != Kind.NARAYANA_JOURNAL);
        ObjectStoreEnvironmentBean store = BeanPopulator.getDefaultInstance(ObjectStoreEnvironmentBean.class);
        store.setObjectStoreDir(log.toString());
        if (kind != Kind.NARAYANA_FILES) {
            store.setObjectStoreType(HornetqObjectStoreAdaptor.class.getName());
            tuneJournal(log);
        }
        registry = jtaPropertyManager.getJTAEnvironmentBean().getTransactionSynchronizationRegistry();
    }

    /** As in Narayana's own benchmarks, a commit waits until its decision is forced, but not for its removal. */
    private static void tuneJournal(Path log) {
        HornetqJournalEnvironmentBean journal = BeanPopulator.getDefaultInstance(HornetqJournalEnvironmentBean.class);
        journal.setStoreDir(log.toString());
        journal.setSyncDeletes(false);
        journal.setBufferFlushesPerSecond(2000);
        journal.setMaxIO(500);
    }

    @Override
    public PlatformTransactionManager transactionManager(DataSource first) {
        JtaTransactionManager manager =
                new JtaTransactionManager(UserTransaction.userTransaction(), TransactionManager.transactionManager());
        manager.setTransactionSynchronizationRegistry(registry);
        return manager;
    }

    /** The same pool as Assent's, with the same settings. */
    @Override
    public ConnectionFactory openBroker(XAConnectionFactory factory) {
        JmsPoolXAConnectionFactory pool = new JmsPoolXAConnectionFactory();
        pool.setConnectionFactory(factory);
        pool.setMaxIdleSessionsPerConnection(Integer.MAX_VALUE);
        pool.setTransactionManager(TransactionManager.transactionManager());
        return pool;
    }

    @Override
    public DataSource openPool(Bank bank) throws SQLException {
        AgroalDataSourceConfigurationSupplier settings = new AgroalDataSourceConfigurationSupplier();
        settings.connectionPoolConfiguration()
                .initialSize(POOL_SIZE)
                .minSize(POOL_SIZE)
                .maxSize(POOL_SIZE)
                .transactionIntegration(
                        new NarayanaTransactionIntegration(TransactionManager.transactionManager(), registry))
                .connectionFactoryConfiguration()
                .connectionProviderClassName(bank.xaDataSourceClass())
                .autoCommit(false) // Otherwise Agroal switches it off and on again, in two round trips to MySQL.
                .jdbcUrl(bank.url());
        return AgroalDataSource.from(settings);
    }
}
