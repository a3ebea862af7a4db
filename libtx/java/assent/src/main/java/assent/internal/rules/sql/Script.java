package assent.internal.rules.sql;

import static assent.internal.rules.sql.Lexer.isOneOf;

import assent.internal.rules.sql.Effect.Verb;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;

/**
 * A string of the program's statements, and what it does to the transaction.
 *
 * @param effects in the order of their statements
 * @param onlyVerb the first word if there is exactly one statement, or ""
 */
public record Script(String text, List<Effect> effects, String onlyVerb) {
    private static final Effect END = new Effect(Verb.END, "");

    /** Reads a text that may have JDBC's escapes. */
    public static Script scan(String text, Syntax syntax) {
        Lexer lexer = new Lexer(text, syntax);
        List<Effect> effects = new ArrayList<>(0);
        String onlyVerb = null;
        for (String first = lexer.next(); !first.isEmpty(); first = lexer.next()) {
            if (!precedesStatement(first, lexer)) {
                Effect effect = classify(first, lexer.copy());
                if (effect != null) {
                    effects.add(effect);
                }
                onlyVerb = onlyVerb == null ? first : "";
                skipStatement(first, lexer);
            }
        }
        return new Script(text, effects, onlyVerb == null ? "" : onlyVerb);
    }

    /** Returns whether a statement would commit, prepare or roll back the transaction. */
    public boolean endsTransaction() {
        return effects.contains(END);
    }

    /** Returns whether this is one statement whose rows are those that it has written. */
    public boolean isWrite() {
        return isOneOf(onlyVerb, "INSERT", "UPDATE", "DELETE", "MERGE");
    }

    /** Returns whether this is one statement for which MariaDB and MySQL need an implicit commit. */
    public boolean impliesCommit() {
        return isOneOf(onlyVerb, "ALTER", "ANALYZE", "CHECK", "CREATE", "DROP", "FLUSH", "GRANT", "LOCK", "OPTIMIZE",
                "RENAME", "REPAIR", "REVOKE", "TRUNCATE");
    }

    /** The drivers remove the braces of an escape, and with them the words "oj" and "fn". */
    private static boolean precedesStatement(String token, Lexer lexer) {
        if (token.equals("{")) {
            lexer.accept("oj", "fn");
        }
        return isOneOf(token, ";", "{", "}")
                || lexer.isMySql() && isOneOf(token, "BEGIN") && lexer.accept("NOT") && lexer.accept("ATOMIC");
    }

    /** Returns null for an ordinary statement. */
    private static Effect classify(String first, Lexer rest) {
        return switch (first.toUpperCase(Locale.ROOT)) {
            case "SAVEPOINT" -> new Effect(Verb.SAVEPOINT, readName(rest));
            case "RELEASE" -> new Effect(Verb.RELEASE, readName(rest));
            case "COMMIT", "ROLLBACK" -> {
                rest.accept("WORK", "TRANSACTION");
                yield rest.accept("TO") ? new Effect(Verb.ROLLBACK_TO, readName(rest)) : END;
            }
            case "BEGIN" -> endIf(rest.isMySql() && rest.accept("", ";", "WORK"));
            case "START" -> endIf(rest.isMySql() && rest.accept("TRANSACTION"));
            case "XA" -> endIf(rest.isMySql() && !rest.accept("RECOVER"));
            case "END", "ABORT" -> endIf(!rest.isMySql());
            case "PREPARE" -> endIf(!rest.isMySql() && rest.accept("TRANSACTION") && !rest.accept("AS", "("));
            default -> null;
        };
    }

    private static Effect endIf(boolean ends) {
        return ends ? END : null;
    }

    private static String readName(Lexer rest) {
        String name = rest.next();
        if (isOneOf(name, "SAVEPOINT") && !rest.accept("", ";")) {
            name = rest.next();
        }
        boolean isQuoted = name.length() > 1 && (name.startsWith("\"") || name.startsWith("`"));
        String bare = isQuoted ? name.substring(1, name.length() - 1) : name;
        return isQuoted && !rest.isMySql() ? bare : bare.toLowerCase(Locale.ROOT);
    }

    /** Also skips the statements in PostgreSQL's CREATE FUNCTION ... BEGIN ATOMIC ...; END. */
    private static void skipStatement(String first, Lexer lexer) {
        lexer.skipIfLastStatement();
        boolean mayHaveBody = !lexer.isMySql() && isOneOf(first, "CREATE");
        boolean isInBody = false;
        for (String token = lexer.next(); !token.isEmpty() && (isInBody || !token.equals(";")); token = lexer.next()) {
            if (token.equals(";") || mayHaveBody && isOneOf(token, "BEGIN") && lexer.accept("ATOMIC")) {
                isInBody = !lexer.accept("END");
            }
        }
    }
}
