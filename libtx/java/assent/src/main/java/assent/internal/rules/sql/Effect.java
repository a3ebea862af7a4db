package assent.internal.rules.sql;

/**
 * A statement that controls the transaction.
 *
 * @param name the savepoint, without quotes and in the case in which the server compares it; "" for an end
 */
public record Effect(Verb verb, String name) {
    /** The kinds of statement. */
    public enum Verb {
        /** Commits, prepares or rolls back the transaction. */
        END,
        SAVEPOINT,
        ROLLBACK_TO,
        RELEASE
    }
}
