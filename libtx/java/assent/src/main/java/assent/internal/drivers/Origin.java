package assent.internal.drivers;

import java.sql.Connection;
import java.sql.SQLException;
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
}
