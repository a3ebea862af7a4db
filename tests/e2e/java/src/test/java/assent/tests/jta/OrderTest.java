package assent.tests.jta;

import static assent.tests.jta.Transfers.startThread;
import static org.assertj.core.api.Assertions.assertThat;

import assent.Call;
import assent.Rows;
import assent.tests.Bank;
import assent.tests.Driver;
import assent.tests.Stage;
import assent.tests.remote.Redis;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.List;
import java.util.Set;
import java.util.concurrent.FutureTask;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;

/** A row of the first bank guards a counter in bank_b. */
class OrderTest {
    private static final int RIVALS = 8;
    private static final int ROUNDS = 3;
    private static final String READ = "SELECT balance FROM accounts WHERE id = 1";
    private static final String LOCK = READ + " FOR UPDATE";
    private static final String DEBIT = "UPDATE accounts SET balance = balance - 1 WHERE id = 1";

    @ParameterizedTest
    @EnumSource(Driver.class)
    void anExplicitLockOutlastsTheOtherCommit(Driver driver) throws Exception {
        try (Transfers t = new Transfers(driver)) {
            compete(t, () -> {
                ask(t.from, LOCK);
                raise(t);
                Transfers.run(t.from, DEBIT);
            });
        }
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void aWriteGuardsALaterRead(Driver driver) throws Exception {
        try (Transfers t = new Transfers(driver)) {
            compete(t, () -> {
                Transfers.run(t.from, DEBIT);
                raise(t);
            });
        }
    }

    @Test
    void aWriteThroughAResultGuardsToo() throws Exception {
        try (Transfers t = new Transfers()) {
            compete(t, () -> {
                try (Connection connection = t.from.getConnection(); Statement statement =
                        connection.createStatement(ResultSet.TYPE_FORWARD_ONLY, ResultSet.CONCUR_UPDATABLE)) {
                    ResultSet row = statement.executeQuery("SELECT id, balance FROM accounts WHERE id = 2");
                    row.next();
                    row.updateLong(2, Bank.OPENING_BALANCE);
                    row.updateRow();
                }
                raise(t);
                Transfers.run(t.from, DEBIT);
            });
        }
    }

    @Test
    void remoteBranchesAreOrderedToo() throws Exception {
        try (Transfers t = new Transfers()) {
            compete(t, () -> {
                t.assent.transaction().execute(t.bank.resource(), DEBIT);
                Rows counter = t.assent.transaction().execute(Stage.B.resource(), READ);
                long balance = Long.parseLong(counter.getString(0, 0));
                t.assent.transaction().execute(Stage.B.resource(), write(balance + 1));
            });
        }
    }

    /** Each side sees only one writer. Both have their connections first, so that the read follows the lock at once. */
    @ParameterizedTest
    @CsvSource({"PGJDBC, true", "PGJDBC, false", "MARIADB, true", "MARIADB, false"})
    void aLockGuardsAcrossACall(Driver driver, boolean isCallersLock) throws Exception {
        try (Transfers t = new Transfers(driver)) {
            compete(t, () -> {
                Statement caller = (isCallersLock ? t.from : t.to).getConnection().createStatement();
                call(t, () -> {
                    Statement service = (isCallersLock ? t.to : t.from).getConnection().createStatement();
                    Statement guard = isCallersLock ? caller : service;
                    Statement counter = isCallersLock ? service : caller;
                    ask(counter, READ);
                    ask(guard, LOCK);
                    counter.execute(write(ask(counter, READ) + 1));
                    guard.execute(DEBIT);
                });
            });
        }
    }

    /** Here bank_b seems to guard, because it writes first. */
    @Test
    void theProgramsOwnMarkWins() throws Exception {
        try (Transfers t = new Transfers()) {
            compete(t, () -> {
                Transfers.run(t.to, "UPDATE accounts SET balance = 0 WHERE id = 0");
                ask(t.from, READ);
                Transfers.run(t.from, DEBIT);
                raise(t);
                t.assent.transaction().commitLast(t.bank.resource());
            });
        }
    }

    @Test
    void aJobFollowsTheOrderedDatabases() throws Exception {
        try (Transfers t = new Transfers(Driver.MARIADB)) {
            FutureTask<Void> worker = startThread(() -> {
                for (int n = 1; n <= RIVALS * ROUNDS; n++) {
                    assertThat(Redis.ask("BLPOP java-ordered " + Stage.PATIENCE.toSeconds())).contains("job");
                    assertThat(t.bank.balance(1)).isLessThanOrEqualTo(Bank.OPENING_BALANCE - n);
                    assertThat(Stage.B.balance(1)).isGreaterThanOrEqualTo(Bank.OPENING_BALANCE + n);
                }
                return null;
            });
            compete(t, () -> {
                Transfers.run(t.from, DEBIT);
                ask(t.to, "SELECT balance FROM accounts WHERE id = 2 FOR UPDATE");
                raise(t);
                t.assent.transaction().execute("jobs", "RPUSH", "java-ordered", "job");
            });
            worker.get();
        }
    }

    /** Runs concurrent transactions, each of which must move one unit. */
    private static void compete(Transfers t, Transfers.Step work) throws Exception {
        List<FutureTask<Void>> rivals = Stream.generate(() -> Transfers.<Void>startThread(() -> {
            for (int i = 0; i < ROUNDS; i++) {
                t.transact(work);
            }
            return null;
        })).limit(RIVALS).toList();
        for (FutureTask<Void> rival : rivals) {
            rival.get();
        }
        t.assertMoved(1, RIVALS * ROUNDS);
    }

    private static void call(Transfers t, Transfers.Step service) {
        Call call = t.assent.transaction().call("bank");
        call.accept(t.assent.join(call.context(), Set.of(), () -> {
            service.run();
            return null;
        }).text().orElseThrow());
    }

    private static void raise(Transfers t) throws SQLException {
        Transfers.run(t.to, write(ask(t.to, READ) + 1));
    }

    private static String write(long balance) {
        return "UPDATE accounts SET balance = " + balance + " WHERE id = 1";
    }

    private static long ask(DataSource source, String query) throws SQLException {
        try (Connection connection = source.getConnection(); Statement statement = connection.createStatement()) {
            return ask(statement, query);
        }
    }

    private static long ask(Statement statement, String query) throws SQLException {
        ResultSet rows = statement.executeQuery(query);
        rows.next();
        return rows.getLong(1);
    }
}
