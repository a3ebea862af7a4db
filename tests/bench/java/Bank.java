import java.util.Arrays;
import java.util.List;

/** A database server of servers.c. Every manager connects with the same URL. */
enum Bank {
    SOURCE("bank_a"),
    POSTGRESQL("bank_b"),
    WITH_STANDBY("bank_s"),
    MARIADB("bank_m"),
    SECOND_MARIADB("bank_n"),
    MYSQL("bank_y");

    final String resource;

    Bank(String resource) {
        this.resource = resource;
    }

    static Bank of(String resource) {
        return Arrays.stream(values()).filter(bank -> bank.resource.equals(resource)).findAny().orElseThrow();
    }

    static List<Bank> listRunning() {
        return Arrays.stream(values()).filter(bank -> bank.port() != null).toList();
    }

    private String port() {
        return System.getenv("BENCH_PORT_" + resource);
    }

    String url() {
        String address = "://127.0.0.1:" + port() + "/bank?user=app";
        return this == MYSQL || this == MARIADB || this == SECOND_MARIADB
                ? "jdbc:mysql" + address + "&sslMode=DISABLED&cachePrepStmts=true&useLocalSessionState=true"
                : "jdbc:postgresql" + address + "&sslmode=disable";
    }

    String xaDataSourceClass() {
        return this == MYSQL ? "com.mysql.cj.jdbc.MysqlXADataSource" : "org.postgresql.xa.PGXADataSource";
    }
}
