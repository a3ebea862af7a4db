package assent.internal.rules.sql;

import static assent.internal.rules.sql.Lexer.isOneOf;

import java.util.Locale;
import java.util.Set;

/** Recognizes the queries that certainly write nothing. */
public final class Reads {
    /** The functions, keywords and signs that may precede a parenthesis in a read. */
    private static final Set<String> HARMLESS = Set.of("""
            count sum min max avg coalesce select distinct from join on using where having by
            and or not in exists any all between like case when then else union ( , = < > + - * / % |
            as over filter values row array cast extract numeric decimal char varchar nullif greatest least abs
            round floor ceil now date date_trunc to_char lower upper length trim substring concat string_agg
            array_agg json_agg row_number rank""".split("\\s+"));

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
            mayOpen = !previous.equals(".") && HARMLESS.contains(token.toLowerCase(Locale.ROOT));
            previous = token;
        }
        return true;
    }
}
