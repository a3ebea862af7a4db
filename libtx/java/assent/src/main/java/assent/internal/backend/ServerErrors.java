package assent.internal.backend;

import java.util.Set;

/** Classifies the databases' error codes. */
public final class ServerErrors {
    private static final String PG_READ_ONLY = "25006";
    // ER_OPTION_PREVENTS_STATEMENT, ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION, ER_READ_ONLY_MODE
    private static final Set<Integer> MYSQL_READ_ONLY = Set.of(1290, 1792, 1836);

    private ServerErrors() {}

    /** Returns whether the session refuses writes. After a switchover, only a new connection reaches the primary. */
    public static boolean isReadOnly(String sqlState, int number) {
        return PG_READ_ONLY.equals(sqlState) || MYSQL_READ_ONLY.contains(number);
    }
}
