package assent.internal.rules.sql;

import static assent.internal.rules.sql.Lexer.isOneOf;

import assent.internal.rules.Facts;
import java.util.Locale;

/** Recognizes the queries that certainly write nothing, and the statements that certainly write. */
public final class Reads {
    private Reads() {}

    /** Returns whether the text is one query that writes nothing, by the rules of every database. */
    public static boolean isRead(String text) {
        return isRead(new Lexer(text, Syntax.POSTGRESQL)) && isRead(new Lexer(text, Syntax.MYSQL));
    }

    /** Returns whether the text has a statement that changes rows. A procedure or function may do so unnoticed. */
    public static boolean hasWrite(String text) {
        return hasWrite(new Lexer(text, Syntax.POSTGRESQL)) && hasWrite(new Lexer(text, Syntax.MYSQL));
    }

    /** Returns whether the text is a query or setting. Unlike {@link #isRead}, it trusts the functions in it. */
    public static boolean isQuery(String text) {
        return new Lexer(text, Syntax.POSTGRESQL).accept("SELECT", "WITH", "SHOW", "SET", "VALUES", "TABLE", "(")
                && !hasWrite(text);
    }

    private static boolean hasWrite(Lexer lexer) {
        String previous = ";";
        boolean hasWith = false;
        for (String token = lexer.next(); !token.isEmpty(); token = lexer.next()) {
            boolean isFirst = previous.equals(";");
            hasWith = isFirst ? isOneOf(token, "WITH") : hasWith;
            boolean mayBeVerb = isFirst || hasWith && isOneOf(previous, "(", ")") && !lexer.copy().accept("(");
            if (mayBeVerb && isOneOf(token, "INSERT", "UPDATE", "DELETE", "MERGE")
                    || isFirst && isOneOf(token, "REPLACE", "TRUNCATE")) {
                return true;
            }
            previous = token;
        }
        return false;
    }

    private static boolean isRead(Lexer lexer) {
        boolean hasWith = lexer.accept("WITH");
        if (!hasWith && !lexer.accept("SELECT", "SHOW")) {
            return false;
        }
        String previous = "";
        boolean mayOpen = true;
        for (String token = lexer.next(); !token.isEmpty(); token = lexer.next()) {
            boolean writes = isOneOf(token, "INTO") || hasWith && isOneOf(token, "UPDATE", "DELETE");
            if (writes || previous.equals(";") || token.equals("(") && !mayOpen) {
                return false;
            }
            mayOpen = !previous.equals(".") && Facts.HARMLESS.contains(token.toLowerCase(Locale.ROOT));
            previous = token;
        }
        return true;
    }
}
