/* pg_system: see pg_system.h. */
#include "libtx/postgresql/pg_system.h"

#include <stdio.h>

void pg_system_age(struct pg_system *s, uint64_t now_ms)
{
    if (now_ms >= s->until_ms)
        *s = (struct pg_system){.until_ms = 0};
}

void pg_system_learn(struct pg_system *s, const struct pg_system_answer *a, int pid, uint64_t now_ms)
{
    struct pg_backend b;

    *s = (struct pg_system){.until_ms = now_ms + PG_SYSTEM_MS};
    snprintf(s->system, sizeof s->system, "%.20s", a->system);
    identity_format_pg(a->system, a->database_number, a->database_name, s->identity);
    if (!pg_backend_parse(a->backend, &b) || b.pid != pid)
        return;
    pg_backend_format(&b, s->backend);
    s->timeline = a->timeline;
}
