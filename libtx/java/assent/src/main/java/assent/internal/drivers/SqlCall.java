package assent.internal.drivers;

import java.sql.SQLException;

/**
 * A call into a driver.
 *
 * @param <T> its result
 */
@FunctionalInterface
public interface SqlCall<T> {
    T run() throws SQLException;
}
