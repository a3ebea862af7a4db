/* script_line: converts the position in an error's internal query to a line of the script. */
#include "participant/postgresql/script_line.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/postgresql_script.h"

/* The server counts characters from 1, but bytes if the database has no encoding. */
static size_t position_to_offset(const PGconn *pg, const char *query, long position)
{
    const char *encoding = PQparameterStatus(pg, "server_encoding");
    bool counts_bytes = encoding != NULL && strcmp(encoding, "SQL_ASCII") == 0;
    size_t at = 0;

    for (; query[at] != '\0'; at++) {
        if ((counts_bytes || ((unsigned char)query[at] & 0xc0) != 0x80) && --position <= 0)
            break;
    }
    return at;
}

unsigned rm_pg_script_line(const PGconn *pg, const PGresult *error)
{
    const char *query = PQresultErrorField(error, PG_DIAG_INTERNAL_QUERY), *script = query, *at = query;
    const char *position = PQresultErrorField(error, PG_DIAG_INTERNAL_POSITION);
    const char *context = PQresultErrorField(error, PG_DIAG_CONTEXT);
    unsigned line = 1;

    if (query == NULL || *query == '\0' || position == NULL)
        return 0;
    /* If the position is in the body of a function or block, find that in the script, which the context quotes.
     */
    if (strncmp(query, PG_SCRIPT_HEAD, strlen(PG_SCRIPT_HEAD)) != 0) {
        script = context != NULL ? strstr(context, PG_SCRIPT_HEAD) : NULL;
        at = script != NULL ? strstr(script, query) : NULL;
        if (at == NULL || strstr(at + 1, query) != NULL)
            return 0;
    }
    at += position_to_offset(pg, query, strtol(position, NULL, 10));
    for (; script < at; script++)
        line += *script == '\n' && strcmp(script + 1, PG_SCRIPT_TAIL) != 0;
    return line;
}
