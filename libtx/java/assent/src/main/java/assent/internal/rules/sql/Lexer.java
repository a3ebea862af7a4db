package assent.internal.rules.sql;

/**
 * Splits SQL into words, quoted texts and single characters. PostgreSQL manual, "Lexical Structure"; MariaDB manual,
 * "Comment Syntax" and "String Literals".
 */
final class Lexer {
    private final String text;
    private final Syntax syntax;
    private int position;

    Lexer(String text, Syntax syntax) {
        this.text = text;
        this.syntax = syntax;
    }

    static boolean isOneOf(String token, String... words) {
        for (String word : words) {
            if (word.equalsIgnoreCase(token)) {
                return true;
            }
        }
        return false;
    }

    boolean isMySql() {
        return syntax == Syntax.MYSQL;
    }

    /** Returns a lexer that can look ahead. */
    Lexer copy() {
        Lexer copy = new Lexer(text, syntax);
        copy.position = position;
        return copy;
    }

    /** Returns the next token, a quoted one with its quotes, or "" at the end. */
    String next() {
        int start = skipSpaces(position);
        position = start < text.length() ? skipToken(start) : start;
        return text.substring(start, position);
    }

    /** Consumes the next token if it is one of the words. */
    boolean accept(String... words) {
        int start = position;
        if (isOneOf(next(), words)) {
            return true;
        }
        position = start;
        return false;
    }

    /** Goes to the end if no further statement can follow, which saves reading the usual text. */
    void skipIfLastStatement() {
        if (text.indexOf(';', position) < 0) {
            position = text.length();
        }
    }

    // Each of the following takes a position, and returns the one after what it skips.

    private int skipSpaces(int start) {
        int at = start;
        while (at < text.length()) {
            int end = text.charAt(at) <= ' ' ? at + 1 : isMySql() ? skipMySqlComment(at) : skipPostgresqlComment(at);
            if (end == at) {
                break;
            }
            at = end;
        }
        return at;
    }

    private int skipPostgresqlComment(int start) {
        int at = start;
        if (text.startsWith("--", start)) {
            while (at < text.length() && peek(at) != '\n' && peek(at) != '\r') {
                at++;
            }
        } else if (text.startsWith("/*", start)) {
            int depth = 0;
            do {
                int change = text.startsWith("/*", at) ? 1 : text.startsWith("*/", at) ? -1 : 0;
                depth += change;
                at += change == 0 ? 1 : 2;
            } while (depth > 0 && at < text.length());
        }
        return at;
    }

    private int skipMySqlComment(int start) {
        if (peek(start) == '#' || text.startsWith("--", start) && peek(start + 2) <= ' ') {
            return skipThrough(start, "\n");
        }
        if (text.startsWith("/*!", start) || text.startsWith("/*M!", start)) { // The server executes its contents.
            int at = skipThrough(start, "!");
            while (isDigit(peek(at))) {
                at++;
            }
            return at;
        }
        if (text.startsWith("*/", start) && peek(start + 2) != '*') {
            return start + 2;
        }
        return text.startsWith("/*", start) ? skipThrough(start + 2, "*/") : start;
    }

    private int skipToken(int start) {
        char first = peek(start);
        if (first == '\'' || first == '"') {
            return skipQuoted(start, isMySql() || syntax == Syntax.POSTGRESQL_WITH_ESCAPES && first == '\'');
        }
        if (first == '`' && isMySql()) {
            return skipQuoted(start, false);
        }
        if ((first == 'e' || first == 'E') && peek(start + 1) == '\'') {
            return skipEscapeString(start + 1);
        }
        if (first == '$' && !isMySql()) {
            int end = skipWord(start, false);
            boolean isQuote = peek(end) == '$' && !isDigit(peek(start + 1));
            return isQuote ? skipThrough(end + 1, text.substring(start, end + 1)) : end;
        }
        return isLetter(first) || isDigit(first) || first == '$' ? skipWord(start, true) : start + 1;
    }

    /** Includes the parts that continue the string on further lines, because they have escapes too. */
    private int skipEscapeString(int start) {
        int end = start;
        for (int at = start; peek(at) == '\''; at = skipSpaces(end)) {
            end = skipQuoted(at, true);
        }
        return end;
    }

    /** Jumps from quote to quote, because the values of a bulk statement can have megabytes. */
    private int skipQuoted(int start, boolean hasEscapes) {
        char quote = peek(start);
        for (int at = text.indexOf(quote, start + 1); at >= 0; at = text.indexOf(quote, at + 1)) {
            boolean isEscaped = false;
            for (int before = at - 1; hasEscapes && peek(before) == '\\'; before--) {
                isEscaped = !isEscaped;
            }
            if (!isEscaped && peek(++at) != quote) {
                return at;
            }
        }
        return text.length();
    }

    private int skipWord(int start, boolean allowsDollar) {
        int at = start + 1;
        while (isLetter(peek(at)) || isDigit(peek(at)) || allowsDollar && peek(at) == '$') {
            at++;
        }
        return at;
    }

    private int skipThrough(int start, String end) {
        int found = text.indexOf(end, start);
        return found < 0 ? text.length() : found + end.length();
    }

    private char peek(int at) {
        return at < text.length() ? text.charAt(at) : '\0';
    }

    private static boolean isDigit(char c) {
        return c >= '0' && c <= '9';
    }

    private static boolean isLetter(char c) {
        return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c == '_' || c >= 0x80;
    }
}
