import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.annotation.Transactional;

/** The application's only service. */
class Teller {
    private static final String ADD = "UPDATE accounts SET balance = balance + ? WHERE id = ?";
    private static final String READ = "SELECT balance FROM accounts WHERE id = ?";

    @Transactional
    public void write(JdbcTemplate bank, int account) {
        bank.update(ADD, -1, account);
    }

    @Transactional
    public void read(JdbcTemplate bank, int account) {
        bank.queryForObject(READ, Long.class, account);
    }

    @Transactional(readOnly = true)
    public void readOnly(JdbcTemplate bank, int account) {
        bank.queryForObject(READ, Long.class, account);
    }

    @Transactional
    public void transfer(JdbcTemplate source, JdbcTemplate target, int account, Setup setup) {
        source.update(ADD, -1, account);
        target.update(ADD, 1, account);
        setup.prepareCommit();
    }
}
