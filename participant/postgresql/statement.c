/* statement: classifies a statement by its text: whether it writes, ends the transaction, or invalidates cached
 * statements. No I/O.
 *
 * It reads blanks and comments as the server does (PostgreSQL 15 manual, "Lexical Structure"; scan.l): comments
 * can be nested, and both CR and LF end a line. If a statement still gets past this check and ends the
 * transaction, the tag of its answer shows it.
 *
 * Whether a statement writes is only a guess, which saves a question to the server: a function can write, and
 * an UPDATE can find no row. */
#include <ctype.h>
#include <string.h>

#include "participant/postgresql/driver.h"

/* Returns the end of the comment that begins at `s`. If the comment has no end, that is the end of the text. */
static const char *statement_skip_comment(const char *s)
{
    unsigned depth = 0;

    while (*s != '\0') {
        if (s[0] == '/' && s[1] == '*') {
            depth++;
            s += 2;
        } else if (s[0] == '*' && s[1] == '/') {
            s += 2;
            if (--depth == 0)
                return s;
        } else {
            s++;
        }
    }
    return s;
}

static const char *statement_skip(const char *s)
{
    for (;;) {
        while (isspace((unsigned char)*s) || *s == ';')
            s++;
        if (s[0] == '-' && s[1] == '-')
            s += strcspn(s, "\r\n");
        else if (s[0] == '/' && s[1] == '*')
            s = statement_skip_comment(s);
        else
            return s;
    }
}

/* Reads the next word in upper case, and advances *p past it. */
static void statement_word(const char **p, char *word, size_t size)
{
    const char *s = statement_skip(*p);
    size_t n = 0;

    for (; isalpha((unsigned char)*s); s++) {
        if (n + 1 < size)
            word[n++] = (char)toupper((unsigned char)*s);
    }
    word[n] = '\0';
    *p = s;
}

static bool statement_is_one_of(const char *word, const char *const *words)
{
    while (*words != NULL && strcmp(word, *words) != 0)
        words++;
    return *words != NULL;
}

/* `s` follows the word TRANSACTION in a PREPARE. That word may also begin a prepared statement's name. */
static bool statement_names_prepared(const char *s)
{
    char word[4];

    if (*s == '_' || *s == '$' || isdigit((unsigned char)*s) || *statement_skip(s) == '(')
        return true;
    statement_word(&s, word, sizeof word);
    return strcmp(word, "AS") == 0;
}

enum pg_statement rm_pg_statement(const char *sql)
{
    static const char *const words[] = {"BEGIN", "START", "COMMIT", "END", "ABORT", "ROLLBACK", NULL};
    char first[16], second[16];

    statement_word(&sql, first, sizeof first);
    statement_word(&sql, second, sizeof second);
    if (strcmp(first, "ROLLBACK") == 0 && (strcmp(second, "WORK") == 0 || strcmp(second, "TRANSACTION") == 0))
        statement_word(&sql, second, sizeof second);
    if (strcmp(first, "ROLLBACK") == 0 && strcmp(second, "TO") == 0)
        return PG_STATEMENT_SAVEPOINT;
    if (strcmp(first, "PREPARE") == 0 && strcmp(second, "TRANSACTION") == 0 && !statement_names_prepared(sql))
        return PG_STATEMENT_ENDS;
    return statement_is_one_of(first, words) ? PG_STATEMENT_ENDS : PG_STATEMENT_PLAIN;
}

/* An application's own settings have a dot in their name. */
static bool statement_names_own_setting(const char *s)
{
    while (isalnum((unsigned char)*s) || *s == '_')
        s++;
    return *s == '.';
}

/* `sql` follows the word SET. Settings such as TimeZone change what a literal means, but the server does not
 * parse a prepared statement again for them. So only settings that are known to be harmless spare the cache. A
 * word ends at an underscore: STATEMENT and LOCK stand for the two timeouts. */
static bool statement_set_spares_cache(const char *sql)
{
    static const char *const words[] = {"ROLE", "CONSTRAINTS", "TRANSACTION", "STATEMENT", "LOCK", NULL};
    const char *name = sql;
    char word[16];

    statement_word(&sql, word, sizeof word);
    if (strcmp(word, "LOCAL") == 0 || strcmp(word, "SESSION") == 0) {
        name = sql;
        statement_word(&sql, word, sizeof word);
    }
    return statement_is_one_of(word, words) || statement_names_own_setting(statement_skip(name));
}

bool rm_pg_statement_spares_cache(const char *sql)
{
    static const char *const words[] = {"SELECT",    "INSERT",  "UPDATE",   "DELETE", "MERGE",
                                        "WITH",      "VALUES",  "CALL",     "SHOW",   "LOCK",
                                        "SAVEPOINT", "RELEASE", "ROLLBACK", NULL};
    char first[16];

    statement_word(&sql, first, sizeof first);
    return strcmp(first, "SET") == 0 ? statement_set_spares_cache(sql) : statement_is_one_of(first, words);
}

/* A query in front of the commands in `session` could fix the isolation level or the snapshot too early. The
 * two functions have effects that no count shows. */
enum pg_effect rm_pg_statement_effect(const char *sql)
{
    static const char *const open[] = {"SELECT", "WITH", "VALUES", "TABLE",   "INSERT",  "UPDATE", "DELETE",
                                       "MERGE",  "CALL", "DO",     "EXECUTE", "EXPLAIN", NULL};
    static const char *const session[] = {"SET",      "RESET",      "LOCK",  "SAVEPOINT", "RELEASE",
                                          "ROLLBACK", "DECLARE",    "FETCH", "MOVE",      "CLOSE",
                                          "PREPARE",  "DEALLOCATE", "",      NULL};
    char first[16];

    while (*(sql = statement_skip(sql)) == '(')
        sql++;
    statement_word(&sql, first, sizeof first);
    if (strcmp(first, "SHOW") == 0)
        return PG_EFFECT_NONE;
    if (statement_is_one_of(first, session) || strcasestr(sql, "set_config") != NULL)
        return PG_EFFECT_SESSION;
    if (statement_is_one_of(first, open) && strcasestr(sql, "pg_logical_emit_message") == NULL)
        return PG_EFFECT_OPEN;
    return PG_EFFECT_WRITES;
}

/* Returns the end of a string or a quoted name. */
static const char *statement_skip_quoted(const char *s)
{
    const char *end = strchr(s + 1, *s);

    return end == NULL ? s + strlen(s) : end + 1;
}

/* In a statement with WITH, a word such as UPDATE writes only if it follows a parenthesis, as in "… AS (UPDATE
 * …) INSERT …". In "… FOR UPDATE" it doesn't. */
bool rm_pg_statement_writes(const char *sql)
{
    static const char *const writing[] = {"INSERT", "UPDATE", "DELETE", "MERGE", NULL};
    char word[16], before = '(';

    for (sql = statement_skip(sql); *sql != '\0'; sql = statement_skip(sql)) {
        if (isalpha((unsigned char)*sql)) {
            statement_word(&sql, word, sizeof word);
            if ((before == '(' || before == ')') && statement_is_one_of(word, writing))
                return true;
            before = 'a';
        } else {
            before = *sql;
            sql = *sql == '\'' || *sql == '"' ? statement_skip_quoted(sql) : sql + 1;
        }
    }
    return false;
}

bool rm_pg_tag_ends(enum pg_statement statement, const char *tag)
{
    static const char *const tags[] = {"BEGIN", "START TRANSACTION", "COMMIT", "PREPARE TRANSACTION", NULL};

    if (statement_is_one_of(tag, tags))
        return true;
    /* ROLLBACK and ROLLBACK TO SAVEPOINT have the same command tag. */
    return strcmp(tag, "ROLLBACK") == 0 && statement != PG_STATEMENT_SAVEPOINT;
}
