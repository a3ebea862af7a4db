import assent.Assent;
import assent.Options;
import assent.jms.AssentConnectionFactory;
import assent.spring.AssentTransactionManager;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.XAConnectionFactory;
import javax.sql.DataSource;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.transaction.PlatformTransactionManager;

/** Assent over HikariCP. Both have their default settings, except for the variants that return early. */
final class AssentSetup implements Setup {
    final Assent assent;
    private final boolean returnsEarly;

    AssentSetup(Kind kind) {
        assent = Assent.open(Options.builder().parallelCommit(kind == Kind.PARALLEL).build());
        returnsEarly = kind != Kind.ASSENT;
    }

    @Override
    public void prepareCommit() {
        if (returnsEarly) {
            assent.transaction().returnWhenLogged();
        }
    }

    @Override
    public PlatformTransactionManager transactionManager(DataSource first) {
        return new AssentTransactionManager(assent);
    }

    @Override
    public ConnectionFactory openBroker(XAConnectionFactory factory) {
        return new AssentConnectionFactory(assent, "broker", factory);
    }

    @Override
    public void configure(DefaultMessageListenerContainer container, PlatformTransactionManager manager) {
        container.setTransactionManager(manager);
        container.setConnectionFactory(((AssentConnectionFactory) container.getConnectionFactory()).forListeners());
        container.setCacheLevel(DefaultMessageListenerContainer.CACHE_CONSUMER);
    }

    @Override
    public DataSource openPool(Bank bank) {
        return assent.dataSource(bank.resource, new PlainSetup().openPool(bank));
    }
}
