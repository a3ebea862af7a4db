import jakarta.jms.ConnectionFactory;
import jakarta.jms.XAConnectionFactory;
import java.nio.file.Path;
import javax.sql.DataSource;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.transaction.PlatformTransactionManager;

/** A transaction manager with its pools. Nothing else differs between the contenders. */
interface Setup {
    /** Each pool has a connection for each client, and opens them all at its start. */
    int POOL_SIZE = 32;

    /** Returns the manager for transactions that begin with this pool. */
    PlatformTransactionManager transactionManager(DataSource first);

    DataSource openPool(Bank bank) throws Exception;

    default ConnectionFactory openBroker(XAConnectionFactory factory) {
        throw new UnsupportedOperationException("this variant is not measured with a broker");
    }

    /** Gives a container the settings that it has in a Spring Boot application with this manager. */
    default void configure(DefaultMessageListenerContainer container, PlatformTransactionManager manager) {
        container.setTransactionManager(manager);
    }

    /** Runs in each transfer, before its commit. */
    default void prepareCommit() {}

    /** The contenders. */
    enum Kind {
        ASSENT,
        /** Assent, and the commit returns when its decision is logged. */
        LOGGED,
        /** Assent with parallel commit, which also returns early. */
        PARALLEL,
        PLAIN,
        /** Its default store, with a file for each transaction. It prepares the branches in parallel. */
        NARAYANA_FILES,
        /** Artemis's journal. It prepares the branches in turn. */
        NARAYANA_JOURNAL,
        /** The same journal, and it prepares in parallel. */
        NARAYANA_PARALLEL,
        ATOMIKOS;

        /** A JVM can open only one, because the peers' settings are global. */
        Setup open() throws Exception {
            Path log = Path.of(System.getenv("BENCH_FOLDER"), name());
            return switch (this) {
                case ASSENT, LOGGED, PARALLEL -> new AssentSetup(this);
                case PLAIN -> new PlainSetup();
                case NARAYANA_FILES, NARAYANA_JOURNAL, NARAYANA_PARALLEL -> new NarayanaSetup(this, log);
                case ATOMIKOS -> new AtomikosSetup(log);
            };
        }
    }
}
