/* script: hands out a text of SQL as one request, or statement by statement. */
#include "libtx/mariadb/script.h"

#include <stdio.h>
#include <string.h>

void mariadb_script_init(struct mariadb_script *s, const struct mariadb_dialect *dialect, const char *sql)
{
    snprintf(s->sql, sizeof s->sql, "%s", sql);
    s->splits = dialect != NULL && !dialect->has_compounds;
    s->rest = 0;
    s->taken = 0;
}

bool mariadb_script_has_more(const struct mariadb_script *s)
{
    return s->sql[s->rest] != '\0';
}

const char *mariadb_script_take(struct mariadb_script *s)
{
    char *request = s->sql + s->rest;
    char *end = s->splits ? strstr(request, "; ") : NULL;

    if (end != NULL)
        *end = '\0';
    s->rest += strlen(request) + (end != NULL ? 2 : 0);
    s->taken++;
    return request;
}
