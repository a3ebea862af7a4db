import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.XAConnectionFactory;
import javax.sql.DataSource;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.transaction.PlatformTransactionManager;

/** Spring Boot's default for one database: the driver's own transactions, over HikariCP. */
final class PlainSetup implements Setup {
    @Override
    public PlatformTransactionManager transactionManager(DataSource first) {
        return new JdbcTransactionManager(first);
    }

    /** Returns the same factory, because Artemis's XA factory also opens connections without XA. */
    @Override
    public ConnectionFactory openBroker(XAConnectionFactory factory) {
        return (ConnectionFactory) factory;
    }

    /** The session commits the receive and the send after the database's commit, so a crash repeats the write. */
    @Override
    public void configure(DefaultMessageListenerContainer container, PlatformTransactionManager manager) {
        container.setSessionTransacted(true);
    }

    @Override
    public DataSource openPool(Bank bank) {
        HikariConfig pool = new HikariConfig();
        pool.setJdbcUrl(bank.url());
        pool.setMaximumPoolSize(POOL_SIZE);
        return new HikariDataSource(pool);
    }
}
