package assent.internal.rules.sql;

import static assent.internal.rules.sql.Lexer.isOneOf;

import java.util.Locale;

/**
 * What a text does to the rows of its database.
 *
 * @param reads it is a query of a table, or of a function that may read one. That leaves out what drivers and ORMs ask
 *     about the session and the catalog
 * @param locks it asks for a lock until the transaction ends
 * @param changes a statement is INSERT, UPDATE, DELETE or the like
 * @param mayWrite see {@link Reads#mayWrite}
 */
public record RowUse(boolean reads, boolean locks, boolean changes, boolean mayWrite) {
    /** A write without SQL, as through a result set. */
    public static final RowUse CHANGE = new RowUse(false, false, true, true);

    static RowUse scan(Lexer text) {
        boolean mayWrite = Reads.mayWrite(text.copy());
        return new RowUse(readsData(text.copy(), mayWrite), locksRows(text.copy()),
                mayWrite && Reads.hasWrite(text.copy()), mayWrite);
    }

    private static boolean readsData(Lexer lexer, boolean mayWrite) {
        if (!lexer.accept("SELECT", "WITH", "(")) {
            return false;
        }
        boolean hasTable = false;
        for (String token = lexer.next(); !token.isEmpty(); token = lexer.next()) {
            if (isOneOf(token, "FROM", "JOIN")) {
                String table = lexer.next().toLowerCase(Locale.ROOT);
                if (!table.startsWith("pg_") && !isOneOf(table, "information_schema", "dual")) {
                    return true;
                }
                hasTable = true;
            }
        }
        return !hasTable && mayWrite;
    }

    private static boolean locksRows(Lexer lexer) {
        String previous = ";";
        for (String token = lexer.next(); !token.isEmpty(); token = lexer.next()) {
            if (isOneOf(token, "FOR") && lexer.accept("UPDATE", "SHARE", "NO", "KEY")
                    || isOneOf(token, "LOCK") && (previous.equals(";") || lexer.accept("IN"))
                    || token.equals("(") && previous.toLowerCase(Locale.ROOT).contains("advisory_xact_lock")) {
                return true;
            }
            previous = token;
        }
        return false;
    }
}
