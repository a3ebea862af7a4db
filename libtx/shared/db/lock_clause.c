/* lock_clause: searches a statement's text for the phrases that take locks. */
#include "libtx/shared/db/lock_clause.h"

#include <ctype.h>
#include <string.h>

/* These limit a gap between two words, because a search from each word would otherwise take quadratic time. */
enum { GAP_COMMENTS = 4, COMMENT_BYTES = 256 };

/* Returns what follows the white space and comments. */
static const char *clause_skip_gap(const char *sql)
{
    for (int n = 0;; n++) {
        const char *mark = "\n", *end;

        while (isspace((unsigned char)*sql))
            sql++;
        if (strncmp(sql, "/*", 2) == 0)
            mark = "*/";
        else if (strncmp(sql, "--", 2) != 0 && *sql != '#')
            return sql;
        end = memmem(sql, strnlen(sql, COMMENT_BYTES), mark, strlen(mark));
        if (end == NULL || n == GAP_COMMENTS)
            return sql;
        sql = end + strlen(mark);
    }
}

/* A blank in `phrase` matches any gap. */
static bool clause_begins_with(const char *sql, const char *phrase)
{
    for (; *phrase != '\0'; phrase++) {
        const char *next = *phrase == ' ' ? clause_skip_gap(sql) : sql + 1;

        if (*phrase == ' ' ? next == sql : tolower((unsigned char)*sql) != *phrase)
            return false;
        sql = next;
    }
    return true;
}

static bool clause_begins_with_any(const char *sql, const char *const *phrases)
{
    while (*phrases != NULL && !clause_begins_with(sql, *phrases))
        phrases++;
    return *phrases != NULL;
}

/* Returns the end of the first statement, or an earlier semicolon. It skips strings only up to an escape, a
 * comment or another kind of quote, because the servers read those differently. */
static const char *clause_skip_statement(const char *sql)
{
    bool is_quoted = false;

    while (*(sql += strcspn(sql, is_quoted ? "'\\" : "';\"`$#/-")) == '\'') {
        is_quoted = !is_quoted;
        sql++;
    }
    return sql + strcspn(sql, ";");
}

bool lock_clause_is_in(const char *sql)
{
    static const char *const phrases[] = {"for update",
                                          "for no key update",
                                          "for share",
                                          "for key share",
                                          "lock table",
                                          "lock in share",
                                          "pg_advisory_xact_lock",
                                          "pg_try_advisory_xact_lock",
                                          NULL};
    static const char *const row_verbs[] = {"select ", "insert ", "update ", "delete ", "with ", NULL};
    /* Skip a first statement on rows in the search for a bare LOCK, because there it is a value or a name. */
    const char *verbs_from =
        clause_begins_with_any(clause_skip_gap(sql), row_verbs) ? clause_skip_statement(sql) : sql;

    for (const char *at = sql; *at != '\0'; at++) {
        if (at > sql && (isalnum((unsigned char)at[-1]) || at[-1] == '_'))
            continue;
        if ((at == sql || at[-1] == ';') && clause_begins_with(clause_skip_gap(at), "lock\""))
            return true;
        if (clause_begins_with_any(at, phrases) || (at >= verbs_from && clause_begins_with(at, "lock ")))
            return true;
    }
    return false;
}
