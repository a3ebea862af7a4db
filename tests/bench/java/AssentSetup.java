import assent.Assent;
import assent.spring.AssentTransactionManager;
import javax.sql.DataSource;
import org.springframework.transaction.PlatformTransactionManager;

/** Assent over HikariCP, both with their default settings. */
final class AssentSetup implements Setup {
    private final Assent assent = Assent.open();

    @Override
    public PlatformTransactionManager transactionManager(DataSource first) {
        return new AssentTransactionManager(assent);
    }

    @Override
    public DataSource openPool(Bank bank) {
        return assent.dataSource(bank.resource, new PlainSetup().openPool(bank));
    }
}
