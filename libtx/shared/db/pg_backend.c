/* pg_backend: see pg_backend.h. */
#include "libtx/shared/db/pg_backend.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

void pg_backend_format(const struct pg_backend *b, char out[PG_BACKEND_SIZE])
{
    snprintf(out, PG_BACKEND_SIZE, "pid=%" PRId32 " start=%" PRId64, b->pid, b->start);
}

bool pg_backend_parse(const char *text, struct pg_backend *b)
{
    char again[PG_BACKEND_SIZE];

    if (text == NULL || strlen(text) >= sizeof again ||
        sscanf(text, "pid=%10" SCNd32 " start=%19" SCNd64, &b->pid, &b->start) != 2 || b->pid <= 0 ||
        b->start <= 0)
        return false;
    /* Formats the result again and compares it. This rejects numbers that are too large or written differently.
     */
    pg_backend_format(b, again);
    return strcmp(again, text) == 0;
}
