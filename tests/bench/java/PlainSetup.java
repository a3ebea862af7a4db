import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import javax.sql.DataSource;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.PlatformTransactionManager;

/** Spring Boot's default for one database: the driver's own transactions, over HikariCP. */
final class PlainSetup implements Setup {
    @Override
    public PlatformTransactionManager transactionManager(DataSource first) {
        return new JdbcTransactionManager(first);
    }

    @Override
    public DataSource openPool(Bank bank) {
        HikariConfig pool = new HikariConfig();
        pool.setJdbcUrl(bank.url());
        pool.setMaximumPoolSize(POOL_SIZE);
        return new HikariDataSource(pool);
    }
}
