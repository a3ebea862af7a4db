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

    /** Returns whether the pool is read-only, as a replica's, or leads to the same schema as the other connection. */
    public boolean mayMirror(Connection other) throws SQLException {
        try (Connection own = pool.getConnection()) {
            return locate(own).equals(locate(other)) || own.isReadOnly() || isServerReadOnly(own);
        }
    }

    private static List<String> locate(Connection connection) throws SQLException {
        String address = String.valueOf(connection.getMetaData().getURL()).replaceFirst("\\?.*", "");
        return Arrays.asList(address, connection.getCatalog(), connection.getSchema());
    }

    private static boolean isServerReadOnly(Connection connection) throws SQLException {
        String query = connection.getMetaData().getDatabaseProductName().equals("PostgreSQL")
                ? "SELECT current_setting('transaction_read_only') = 'on'"
                : "SELECT concat(@@read_only) NOT IN ('0', 'OFF') OR concat(@@innodb_read_only) NOT IN ('0', 'OFF')";
        try (Statement statement = connection.createStatement(); ResultSet row = statement.executeQuery(query)) {
            return row.next() && row.getBoolean(1);
        }
    }
}
