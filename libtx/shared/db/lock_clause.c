/* lock_clause: see lock_clause.h. */
#include "libtx/shared/db/lock_clause.h"

#include <ctype.h>
#include <stdbool.h>
#include <stddef.h>

/* A blank in `phrase` matches any white space. */
static bool clause_begins_with(const char *sql, const char *phrase)
{
    for (; *phrase != '\0'; phrase++) {
        if (*phrase == ' ' ? !isspace((unsigned char)*sql) : tolower((unsigned char)*sql) != *phrase)
            return false;
        sql++;
        while (*phrase == ' ' && isspace((unsigned char)*sql))
            sql++;
    }
    return true;
}

enum lock_clause lock_clause_find(const char *sql)
{
    static const char *const others[] = {"for no key update",     "for share",
                                         "for key share",         "lock ",
                                         "pg_advisory_xact_lock", "pg_try_advisory_xact_lock"};
    enum lock_clause found = LOCK_CLAUSE_NONE;

    for (const char *at = sql; *at != '\0'; at++) {
        if (at > sql && (isalnum((unsigned char)at[-1]) || at[-1] == '_'))
            continue;
        if (clause_begins_with(at, "for update"))
            return LOCK_CLAUSE_FOR_UPDATE;
        for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
            if (clause_begins_with(at, others[i]))
                found = LOCK_CLAUSE_OTHER;
        }
    }
    return found;
}
