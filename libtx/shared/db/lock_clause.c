/* lock_clause: searches a statement's text for the phrases that take locks. */
#include "libtx/shared/db/lock_clause.h"

#include <ctype.h>
#include <string.h>

/* A blank in `phrase` matches any white space. A comment in its place counts as a match of the whole phrase,
 * because the servers differ on where a comment ends. */
static bool clause_begins_with(const char *sql, const char *phrase)
{
    for (; *phrase != '\0'; phrase++) {
        const char *start = sql;

        if (*phrase != ' ') {
            if (tolower((unsigned char)*sql++) != *phrase)
                return false;
            continue;
        }
        while (isspace((unsigned char)*sql))
            sql++;
        if (strncmp(sql, "/*", 2) == 0 || strncmp(sql, "--", 2) == 0 || *sql == '#')
            return true;
        if (sql == start)
            return false;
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
        if (clause_begins_with(at, "lock\"") && (at == sql || at[-1] != '"'))
            return true;
        for (size_t i = 0; i < sizeof phrases / sizeof *phrases; i++) {
            if (clause_begins_with(at, phrases[i]))
                return true;
        }
    }
    return false;
}
