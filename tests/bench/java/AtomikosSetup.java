import com.atomikos.icatch.jta.UserTransactionManager;
import com.atomikos.jdbc.AtomikosDataSourceBean;
import jakarta.transaction.SystemException;
import java.nio.file.Path;
import java.sql.SQLException;
import javax.sql.DataSource;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.jta.JtaTransactionManager;

/** Atomikos TransactionsEssentials over its own pool. */
final class AtomikosSetup implements Setup {
    private final UserTransactionManager manager = new UserTransactionManager();

    AtomikosSetup(Path log) throws SystemException {
        System.setProperty("com.atomikos.icatch.tm_unique_name", "bench");
        System.setProperty("com.atomikos.icatch.log_base_dir", log.toString());
        // By default it rewrites its log after every 500 records.
        System.setProperty("com.atomikos.icatch.checkpoint_interval", "50000");
        manager.init();
    }

    @Override
    public PlatformTransactionManager transactionManager(DataSource first) {
        return new JtaTransactionManager(manager, manager);
    }

    @Override
    public DataSource openPool(Bank bank) throws SQLException {
        AtomikosDataSourceBean pool = new AtomikosDataSourceBean();
        pool.setUniqueResourceName(bank.resource);
        pool.setXaDataSourceClassName(bank.xaDataSourceClass());
        pool.getXaProperties().setProperty("url", bank.url());
        pool.setPoolSize(POOL_SIZE);
        pool.init();
        return pool;
    }
}
