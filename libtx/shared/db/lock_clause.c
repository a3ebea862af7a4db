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

bool lock_clause_is_in(const char *sql)
{
    static const char *const phrases[] = {"for update",
                                          "for no key update",
                                          "for share",
                                          "for key share",
                                          "lock ",
                                          "pg_advisory_xact_lock",
                                          "pg_try_advisory_xact_lock"};

    for (const char *at = sql; *at != '\0'; at++) {
        if (at > sql && (isalnum((unsigned char)at[-1]) || at[-1] == '_'))
            continue;
        if ((at == sql || at[-1] == ';') && clause_begins_with(clause_skip_gap(at), "lock\""))
            return true;
        for (size_t i = 0; i < sizeof phrases / sizeof *phrases; i++) {
            if (clause_begins_with(at, phrases[i]))
                return true;
        }
    }
    return false;
}
