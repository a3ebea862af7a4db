/* server: stores what a server has reported about itself and the session, until it expires. */
#include "libtx/postgresql/server.h"

#include <stdio.h>
#include <stdlib.h>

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

bool pg_system_may_have_standby(const struct pg_system *s)
{
    return *s->system == '\0' || s->standby;
}

void pg_session_learn(struct pg_session *s, const char *pid, const char *backend, int driver_pid)
{
    struct pg_backend b;

    s->is_known = true;
    s->is_pooled = strtol(pid, NULL, 10) != driver_pid;
    s->start = pg_backend_parse(backend, &b) ? b.start : 0;
}

const char *pg_find_backend(struct pg_system *system, const struct pg_session *session, uint64_t now_ms)
{
    pg_system_age(system, now_ms);
    if (session->pgpool == PGPOOL_PRESENT || session->standbys.is_awaited || session->must_examine)
        return "";
    return system->backend;
}
