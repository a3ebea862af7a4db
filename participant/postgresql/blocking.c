/* blocking: a blocking PostgreSQL connection with a deadline, for worker threads. It shares nothing with the
 * pool except the settings; see driver.h. */
#include <errno.h>
#include <poll.h>
#include <stdio.h>

#include "participant/postgresql/driver.h"
#include "participant/postgresql/input.h"

static uint64_t blocking_now(void)
{
    return uv_hrtime() / 1000000;
}

/* Waits for the socket. Returns false if `until_ms` has passed. */
static bool blocking_wait(const struct pg_blocking *b, short events, uint64_t until_ms)
{
    uint64_t now = blocking_now();
    struct pollfd p = {.fd = PQsocket(b->pg), .events = events};
    int n;

    if (now >= until_ms)
        return false;
    n = poll(&p, 1, (int)(until_ms - now));
    return n > 0 || (n < 0 && errno == EINTR);
}

struct pg_blocking rm_pg_blocking_new(unsigned within_ms)
{
    return (struct pg_blocking){.within_ms = within_ms, .deadline_ms = blocking_now() + within_ms};
}

static bool blocking_has_several_addresses(void *pg)
{
    return rm_pg_hosts_are_several(pg);
}

/* Waits until libpq can take its next step in connecting. Returns false if the deadline has passed. */
static bool blocking_await_step(struct pg_blocking *b, short events)
{
    struct dial *d = &b->dial;

    dial_watch(d, PQsocket(b->pg), blocking_now());
    if (d->until_ms != 0 && d->until_ms < b->deadline_ms && !blocking_wait(b, events, d->until_ms) &&
        dial_end_turn(d, PQsocket(b->pg), d->until_ms))
        b->deadline_ms += d->turn_ms;
    if (blocking_wait(b, events, b->deadline_ms))
        return true;
    if (d->until_ms == 0) /* the address has had at least a whole turn */
        dial_give_up(d);
    return false;
}

static bool blocking_dial(struct pg_blocking *b, const char *settings, const char *name, bool tries_all)
{
    PostgresPollingStatusType status = PGRES_POLLING_WRITING;
    struct pg_settings s;

    if (rm_pg_settings_load(&s, settings, &b->login_error) == TX_OK)
        b->pg = rm_pg_connect_start(
            (const char *const[]){"dbname", "fallback_application_name", "client_encoding", "password", NULL},
            (const char *const[]){s.conninfo, name, "UTF8", s.password, NULL}, &b->login_error);
    rm_pg_settings_release(&s);
    b->dial =
        (struct dial){.has_several = blocking_has_several_addresses, .arg = b->pg, .tries_all = tries_all};
    while (status != PGRES_POLLING_OK) {
        if (b->pg == NULL || status == PGRES_POLLING_FAILED || PQstatus(b->pg) == CONNECTION_BAD ||
            !blocking_await_step(b, status == PGRES_POLLING_READING ? POLLIN : POLLOUT))
            return false;
        status = PQconnectPoll(b->pg);
    }
    b->dial = (struct dial){0}; /* later errors are not about the other addresses */
    return true;
}

bool rm_pg_blocking_connect(struct pg_blocking *b, const char *settings, const char *name)
{
    if (blocking_dial(b, settings, name, false))
        return true;
    if (!b->dial.has_skipped || blocking_now() >= b->deadline_ms)
        return false;
    PQfinish(b->pg);
    b->pg = NULL;
    return blocking_dial(b, settings, name, true);
}

PGresult *rm_pg_blocking_exec(struct pg_blocking *b, const char *sql)
{
    PGresult *last = NULL, *r;

    if (PQsendQuery(b->pg, sql) != 1)
        return NULL;
    for (;;) {
        while (PQisBusy(b->pg) == 1) {
            if (!blocking_wait(b, POLLIN, b->deadline_ms) || PQconsumeInput(b->pg) != 1 ||
                !pg_input_consume_decrypted(b->pg)) {
                PQclear(last);
                return NULL;
            }
        }
        r = PQgetResult(b->pg);
        if (r == NULL)
            return last;
        PQclear(last);
        last = r;
    }
}

void rm_pg_blocking_why(const struct pg_blocking *b, const PGresult *r, char *out, size_t size)
{
    if (r != NULL)
        rm_pg_error_text(r, out, size);
    else if (b->pg == NULL)
        snprintf(out, size, "%s", b->login_error.code != TX_OK ? b->login_error.msg : "out of memory");
    else
        rm_pg_hosts_explain(&b->dial, PQstatus(b->pg) == CONNECTION_OK ? "" : PQerrorMessage(b->pg), out, size);
    if (out[0] == '\0')
        snprintf(out, size, "no answer within %u s", b->within_ms / 1000);
}
