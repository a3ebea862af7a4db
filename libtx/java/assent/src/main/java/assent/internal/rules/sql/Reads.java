package assent.internal.rules.sql;

import static assent.internal.rules.sql.Lexer.isOneOf;

import assent.internal.rules.Facts;
import java.util.Locale;

/** Recognizes the queries that certainly write nothing. */
public final class Reads {
    private Reads() {}

    /** Returns whether the text is one query that writes nothing, by the rules of every database. */
    public static boolean isRead(String text) {
        return isRead(new Lexer(text, Syntax.POSTGRESQL)) && isRead(new Lexer(text, Syntax.MYSQL));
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
