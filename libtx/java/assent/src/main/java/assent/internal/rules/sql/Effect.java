package assent.internal.rules.sql;

/**
 * A statement that controls the transaction.
 *
 * @param name the savepoint, without quotes and in the case in which the server compares it; "" if there is none
 */
public record Effect(Verb verb, String name) {
    /** The kinds of statement. */
    public enum Verb {
        /** Commits, prepares or rolls back the transaction. */
        END,
        SAVEPOINT,
        ROLLBACK_TO,
        RELEASE,
        /** A compound statement of MariaDB mentions this savepoint, and may set it. */
        MAY_SET,
        /** A compound statement has returned to this savepoint, unless it has failed. */
        MUST_RETURN,
        /** A procedure, a prepared statement or a compound one may set savepoints, and return to any. */
        MAY_RETURN
    }
}
