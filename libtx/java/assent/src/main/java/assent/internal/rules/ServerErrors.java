package assent.internal.rules;

import java.util.Set;

/** Classifies the databases' error codes. */
public final class ServerErrors {
    private ServerErrors() {}

    /** See {@code tx_is_temporary()}. Pass "" or 0 for the other database's code. */
    public static boolean isTemporary(String sqlState, int number) {
        return number != 0 ? Facts.TEMPORARY_NUMBERS.contains(number) : isOneOf(sqlState, Facts.TEMPORARY_SQLSTATES);
    }

    /** Returns whether the session refuses writes. After a switchover, only a new connection reaches the primary. */
    public static boolean isReadOnly(String sqlState, int number) {
        return Facts.READ_ONLY_NUMBERS.contains(number) || isOneOf(sqlState, Facts.READ_ONLY_SQLSTATES);
    }

    /** Returns whether this is MariaDB's or MySQL's ER_DUP_ENTRY. */
    static boolean isDuplicateKey(int number) {
        return number == 1062;
    }

    /** Checks for null first, because a server's error may lack its SQLSTATE, and these sets reject null. */
    private static boolean isOneOf(String sqlState, Set<String> states) {
        return sqlState != null && states.contains(sqlState);
    }
}
