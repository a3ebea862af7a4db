package app;

import assent.Assent;
import assent.testing.TestingAssent;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import javax.sql.DataSource;
import org.mariadb.jdbc.MariaDbDataSource;
import org.postgresql.ds.PGSimpleDataSource;

/** A user's program. It moves 10 from PostgreSQL to MariaDB, and prints how both balances have changed. */
public final class App {
    private App() {}

    public static void main(String[] arguments) throws Exception {
        PGSimpleDataSource a = new PGSimpleDataSource();
        a.setUrl("jdbc:postgresql://127.0.0.1:" + System.getenv("STAGE_BANK_A").replaceAll(".*port=(\\d+).*", "$1")
                + "/bank?user=app&sslmode=disable");
        DataSource m = new MariaDbDataSource(
                "jdbc:mariadb://127.0.0.1:" + System.getenv("STAGE_BANK_M_PORT") + "/bank?user=app&sslMode=disable");
        long beforeA = balance(a);
        long beforeM = balance(m);

        try (Assent assent = Boolean.getBoolean("app.testing") ? new TestingAssent() : Assent.open()) {
            assent.userTransaction().begin();
            add(assent.dataSource("bank_a", a), -10);
            add(assent.dataSource("bank_m", m), 10);
            assent.userTransaction().commit();
        }
        System.out.println((balance(a) - beforeA) + " " + (balance(m) - beforeM));
    }

    private static void add(DataSource bank, int amount) throws SQLException {
        try (Connection connection = bank.getConnection(); Statement statement = connection.createStatement()) {
            statement.executeUpdate("UPDATE accounts SET balance = balance + " + amount + " WHERE id = 1");
        }
    }

    private static long balance(DataSource bank) throws SQLException {
        try (Connection connection = bank.getConnection();
                Statement statement = connection.createStatement();
                ResultSet rows = statement.executeQuery("SELECT balance FROM accounts WHERE id = 1")) {
            rows.next();
            return rows.getLong(1);
        }
    }
}
