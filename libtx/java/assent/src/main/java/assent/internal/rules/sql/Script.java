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
 * @param onlyVerb the first word if there is exactly one simple statement, or ""
 * @param notifies a statement is NOTIFY or LISTEN
 * @param isRead see {@link Reads#isRead}
 * @param mayLockSession it is a write that may take a lock for the whole session
 */
public record Script(String text, Syntax syntax, List<Effect> effects, String onlyVerb, boolean notifies,
        boolean isRead, boolean mayLockSession, RowUse rowUse) {
    private static final Effect END = new Effect(Verb.END, "");
    private static final Effect HIDDEN = new Effect(Verb.MAY_RETURN, "");
    private static final String[] SESSION_LOCKS = {"get_lock", "advisory_lock"};

    // Programs repeat their texts. Threads share this without a lock, because a script never changes.
    private static final Script[] RECENT = new Script[256];
    private static final int MAX_RECENT_LENGTH = 4096;

    /** Reads a text that may have JDBC's escapes. */
    public static Script scan(String text, Syntax syntax) {
        if (text.length() > MAX_RECENT_LENGTH) {
            return scanAnew(text, syntax);
        }
        int place = Math.floorMod(text.hashCode() + syntax.ordinal(), RECENT.length);
        Script script = RECENT[place];
        if (script == null || script.syntax != syntax || !script.text.equals(text)) {
            script = scanAnew(text, syntax);
            RECENT[place] = script;
        }
        return script;
    }

    private static Script scanAnew(String text, Syntax syntax) {
        Lexer lexer = new Lexer(text, syntax);
        List<Effect> effects = new ArrayList<>(0);
        String onlyVerb = null;
        boolean notifies = false;
        for (String first = lexer.next(); !first.isEmpty(); first = lexer.next()) {
            if (precedesStatement(first, lexer)) {
                continue;
            }
            if (lexer.isMySql() && beginsCompound(first, lexer.copy())) {
                scanCertainReturn(first, lexer.copy(), effects);
                scanCompound(lexer, effects);
                onlyVerb = "";
            } else {
                Effect effect = classify(first, lexer.copy());
                if (effect != null) {
                    effects.add(effect);
                }
                onlyVerb = onlyVerb == null ? first : "";
                notifies |= isOneOf(first, "NOTIFY", "LISTEN");
            }
            skipStatement(first, lexer);
        }
        String verb = onlyVerb == null ? "" : onlyVerb;
        return new Script(text, syntax, List.copyOf(effects), verb, notifies, Reads.isRead(text),
                isWrite(verb) && mentionsSessionLock(text), RowUse.scan(new Lexer(text, syntax)));
    }

    /** Looks only around underscores, because a pattern would try each position of a bulk statement. */
    private static boolean mentionsSessionLock(String text) {
        for (int at = text.indexOf('_'); at >= 0; at = text.indexOf('_', at + 1)) {
            for (String name : SESSION_LOCKS) {
                if (text.regionMatches(true, at - name.indexOf('_'), name, 0, name.length())) {
                    return true;
                }
            }
        }
        return false;
    }

    /** Returns whether this is exactly one SAVEPOINT, RELEASE or ROLLBACK TO. */
    public boolean isSavepointStatement() {
        return isOneOf(onlyVerb, "SAVEPOINT", "RELEASE", "ROLLBACK") && !endsTransaction();
    }

    /** Returns whether only the server can know if a statement rolls back. */
    public boolean hidesRollback() {
        return effects.contains(HIDDEN);
    }

    /** Returns whether a statement would commit, prepare or roll back the transaction. */
    public boolean endsTransaction() {
        return effects.contains(END);
    }

    /** Returns whether this is one statement whose rows are those that it has written. */
    public boolean isWrite() {
        return isWrite(onlyVerb);
    }

    private static boolean isWrite(String verb) {
        return isOneOf(verb, "INSERT", "UPDATE", "DELETE", "MERGE");
    }

    /** Returns whether a rollback may leave some of its effects in the session. */
    public boolean mayChangeSession() {
        return isWrite() ? mayLockSession : !isSavepointStatement() && !isRead;
    }

    /** Returns whether this is one statement for which MariaDB and MySQL need an implicit commit. */
    public boolean impliesCommit() {
        return isOneOf(onlyVerb, "ALTER", "ANALYZE", "CHECK", "CREATE", "DROP", "FLUSH", "GRANT", "LOCK", "OPTIMIZE",
                "RENAME", "REPAIR", "REVOKE", "TRUNCATE");
    }

    /** Skips what may precede a statement, such as an escape's brace and "oj" or "fn", which the drivers remove. */
    private static boolean precedesStatement(String token, Lexer lexer) {
        if (token.equals("{")) {
            lexer.accept("oj", "fn");
        }
        if (lexer.isMySql() && isOneOf(token, "SET") && lexer.accept("STATEMENT")) {
            return skipSettings(lexer);
        }
        return isOneOf(token, ";", "{", "}");
    }

    /** Skips the settings of MariaDB's SET STATEMENT ... FOR. Returns false if no statement follows them. */
    private static boolean skipSettings(Lexer lexer) {
        int depth = 0;
        while (!lexer.copy().accept("", ";")) {
            String token = lexer.next();
            depth += token.equals("(") ? 1 : token.equals(")") ? -1 : 0;
            if (depth == 0 && isOneOf(token, "FOR")) {
                return true;
            }
        }
        return false;
    }

    /** MariaDB manual, "Using Compound Statements Outside of Stored Programs". DECLARE and "<" are Oracle's forms. */
    private static boolean beginsCompound(String first, Lexer rest) {
        return isOneOf(first, "IF", "CASE", "LOOP", "WHILE", "REPEAT", "FOR", "DECLARE", "<") || rest.accept(":")
                || isOneOf(first, "BEGIN") && !rest.accept("", ";", "WORK", "}");
    }

    /** Looks for a ROLLBACK TO that only ordinary statements precede in its block. No handler or condition skips it. */
    private static void scanCertainReturn(String opener, Lexer rest, List<Effect> effects) {
        if (!isOneOf(opener, "BEGIN") || !rest.accept("NOT") || !rest.accept("ATOMIC")) {
            return;
        }
        for (String first = rest.next(); !isOneOf(first, "", "END"); first = rest.next()) {
            Effect effect = classify(first, rest.copy());
            if (effect != null && effect.verb() == Verb.ROLLBACK_TO) {
                effects.add(new Effect(Verb.MUST_RETURN, effect.name()));
            }
            if (effect != null || beginsCompound(first, rest.copy())) {
                return;
            }
            skipStatement(first, rest);
        }
    }

    /**
     * Reads on to the text's last END, because END is no reserved word, and so an earlier one may be a name. Nothing
     * up to there is certain to run.
     */
    private static void scanCompound(Lexer lexer, List<Effect> effects) {
        int length = 0;
        Lexer ahead = lexer.copy();
        int count = 0;
        for (String token = ahead.next(); !token.isEmpty(); token = ahead.next()) {
            count++;
            length = isOneOf(token, "END") ? count : length;
        }
        String previous = "";
        for (int i = 0; i < length; i++) {
            String token = lexer.next();
            if (isOneOf(token, "ROLLBACK", "CALL", "EXECUTE")) {
                effects.add(HIDDEN);
            } else if (isOneOf(token, "SAVEPOINT") && !isOneOf(previous, "TO", "RELEASE")) {
                effects.add(new Effect(Verb.MAY_SET, readName(lexer.copy())));
            }
            previous = token;
        }
    }

    /** Returns a statement's effect, or null for an ordinary one. */
    private static Effect classify(String first, Lexer rest) {
        return switch (first.toUpperCase(Locale.ROOT)) {
            case "SAVEPOINT" -> new Effect(Verb.SAVEPOINT, readName(rest));
            case "RELEASE" -> new Effect(Verb.RELEASE, readName(rest));
            case "COMMIT", "ROLLBACK" -> {
                rest.accept("WORK", "TRANSACTION");
                yield rest.accept("TO") ? new Effect(Verb.ROLLBACK_TO, readName(rest)) : END;
            }
            case "CALL", "EXECUTE" -> rest.isMySql() ? HIDDEN : null;
            case "BEGIN" -> endIf(rest.isMySql());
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
