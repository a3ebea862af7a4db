package assent.adapter;

import assent.Assent;
import assent.spring.AssentTransactionManager;
import java.util.Map;
import java.util.function.Supplier;
import javax.sql.DataSource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.support.TransactionTemplate;

/** Works with Spring's templates. */
class Spring extends Library {
    private final TransactionTemplate template = new TransactionTemplate(new AssentTransactionManager(assent));

    Spring(Assent assent, Map<String, DataSource> banks) {
        super(assent, banks);
    }

    @Override
    void runTransaction(Supplier<Exception> steps) throws Exception {
        Exception failure = template.execute(status -> {
            Exception error = steps.get();
            if (error != null) {
                status.setRollbackOnly();
            }
            return error;
        });
        if (failure != null) {
            throw failure;
        }
    }

    @Override
    void execute(String resource, String sql) {
        new JdbcTemplate(banks.get(resource)).execute(sql);
    }

    @Override
    long read(String resource, String sql) {
        return new JdbcTemplate(banks.get(resource)).queryForObject(sql, Long.class);
    }
}
