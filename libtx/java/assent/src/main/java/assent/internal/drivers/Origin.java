package assent.internal.drivers;

import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import javax.sql.DataSource;

/** The wrapped pool that a connection comes from. */
public record Origin(String resource, DataSource pool) {
    /** Looks behind a connection from outside of a transaction. Returns nothing if its pool is not wrapped. */
    public static Optional<Origin> findOutside(Connection connection) {
        try {
            return connection.isWrapperFor(Origin.class)
                    ? Optional.of(connection.unwrap(Origin.class))
                    : Optional.empty();
        } catch (SQLException e) {
            return Optional.empty();
        }
    }

    /** Where a pool leads, and whether it is read-only, as a replica's. */
    record Profile(List<String> location, boolean isReadOnly) {
        /** {@code trustsFlag} is false if a read-only transaction has marked the connection. */
        static Profile of(Connection connection, boolean trustsFlag) throws SQLException {
            boolean isReadOnly = trustsFlag && connection.isReadOnly() || isServerReadOnly(connection);
            return new Profile(locate(connection), isReadOnly);
        }
    }

    private static List<String> locate(Connection connection) throws SQLException {
        String address = String.valueOf(connection.getMetaData().getURL()).replaceFirst("\\?.*", "");
        return Arrays.asList(address, connection.getCatalog(), connection.getSchema());
    }

    private static boolean isServerReadOnly(Connection connection) throws SQLException {
        String query = connection.getMetaData().getDatabaseProductName().equals("PostgreSQL")
                ? "SELECT pg_is_in_recovery() OR current_setting('default_transaction_read_only') = 'on'"
                : "SELECT concat(@@read_only) NOT IN ('0', 'OFF') OR concat(@@innodb_read_only) NOT IN ('0', 'OFF')";
        try (Statement statement = connection.createStatement(); ResultSet row = statement.executeQuery(query)) {
            return row.next() && row.getBoolean(1);
        }
    }
}
