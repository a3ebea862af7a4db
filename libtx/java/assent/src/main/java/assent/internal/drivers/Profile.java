package assent.internal.drivers;

import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Arrays;
import java.util.List;

/**
 * Where a pool leads, and whether it takes writes.
 *
 * @param cluster the id that a PostgreSQL server shares with its standbys, or null
 */
record Profile(String address, String cluster, List<String> schema, Access access) {
    private static final String POSTGRESQL = """
            SELECT CASE WHEN setting = 'on' AND source IN ('session', 'client') THEN 'READER'
                        WHEN pg_is_in_recovery() THEN 'STANDBY' WHEN setting = 'on' THEN 'FROZEN' ELSE 'WRITER' END
            FROM pg_settings WHERE name = 'default_transaction_read_only'""";
    private static final String MYSQL = "SELECT IF(concat(@@read_only) IN ('0', 'OFF') "
            + "AND concat(@@innodb_read_only) IN ('0', 'OFF'), 'WRITER', 'FROZEN')";

    enum Access {
        WRITER,
        /** The program has made the pool read-only. */
        READER,
        STANDBY,
        /** The server is read-only, as a replica is, but also a shard during maintenance. */
        FROZEN
    }

    /** {@code trustsFlag} is false if a read-only transaction has marked the connection. */
    static Profile of(Connection connection, boolean trustsFlag) throws SQLException {
        boolean isPostgresql = connection.getMetaData().getDatabaseProductName().equals("PostgreSQL");
        Access access = trustsFlag && connection.isReadOnly()
                ? Access.READER
                : Access.valueOf(ask(connection, isPostgresql ? POSTGRESQL : MYSQL));
        return new Profile(String.valueOf(connection.getMetaData().getURL()).replaceFirst("\\?.*", ""),
                isPostgresql ? askCluster(connection) : null,
                Arrays.asList(connection.getCatalog(), connection.getSchema()), access);
    }

    boolean isReadOnly() {
        return access != Access.WRITER;
    }

    boolean isAliasOf(Profile other, boolean isSameResource) {
        return (isSameResource || address.equals(other.address)) && schema.equals(other.schema);
    }

    /** Returns whether the program or the server says that this pool has the other one's data. */
    boolean mirrors(Profile other) {
        return access == Access.READER
                || access == Access.STANDBY && cluster != null && cluster.equals(other.cluster)
                && schema.equals(other.schema);
    }

    private static String askCluster(Connection connection) throws SQLException {
        return ask(connection, "SELECT has_function_privilege('pg_control_system()', 'EXECUTE')::text").equals("true")
                ? ask(connection, "SELECT system_identifier FROM pg_control_system()")
                : null;
    }

    private static String ask(Connection connection, String query) throws SQLException {
        try (Statement statement = connection.createStatement(); ResultSet row = statement.executeQuery(query)) {
            row.next();
            return row.getString(1);
        }
    }
}
