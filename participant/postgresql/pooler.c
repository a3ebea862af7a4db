/* pooler: finds out whether a connection pooler stands between the agent and PostgreSQL, and whether it
 * gives each client a session of its own; see driver.h.
 *
 * The agent relies on its session: SET ROLE, which lets it finish an application's branch, must hold for its
 * next statement, and for nobody else's. A pooler that gives out sessions for one transaction breaks both, so
 * the agent refuses it. No pooler says in which mode it works. So the agent opens two connections and watches
 * what happens:
 *
 *     both have the same session, or one's session changes        shared
 *     otherwise the agent ends the first one's session while it is idle, and
 *       - the connection breaks, or its next statement fails      not shared
 *       - the next statement works, in another session            shared
 *
 * The second step catches poolers that the first one misses: those with several processes that have one idle
 * session each, and those that prefer to give a client the session that it had before. */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/memory.h"
#include "participant/postgresql/driver.h"
#include "participant/rm/worker.h"

enum {
    POOLER_MS = 5000, /* time limit of the whole probe */
    POOLER_TRIES = 3,
    POOLER_NOTICES_MS = 500, /* how long a pooler may take to notice that a session has ended */
    POOLER_AGAIN_MS = 10000, /* time between two probes, since the mode of a running pooler can change */
};

/* SQL: this session's pid and start. The pid alone is not enough, because pids are given out again. */
#define POOLER_SESSION \
    "SELECT pid, " PG_BACKEND_START_TEXT " FROM pg_catalog.pg_stat_get_activity(pg_catalog.pg_backend_pid())"

/* The probe, which runs in a thread */

struct pooler_session {
    char pid[12], start[40];
};

struct pooler_probe {
    const char *settings;
    bool again; /* a repeated probe, which ends no session */
    /* Counts the tries in which the connection stayed open after its session was ended, but its next statement
     * failed. */
    unsigned failed;
    struct pg_blocking b[2];
    struct pooler_session s[2]; /* the first session that each connection saw */
    char why[TEXT_LIMIT / 2];
};

/* Records why connection `i` failed. `r` is its unexpected result, or NULL. */
static enum pg_pooler probe_fail(struct pooler_probe *p, int i, const PGresult *r)
{
    rm_pg_blocking_why(&p->b[i], r, p->why, sizeof p->why);
    return PG_POOLER_UNKNOWN;
}

static bool is_same_session(const struct pooler_session *a, const struct pooler_session *b)
{
    return strcmp(a->pid, b->pid) == 0 && strcmp(a->start, b->start) == 0;
}

/* Checks that connection `i` still has its first session, and that the other connection has a different one. */
static enum pg_pooler probe_session(struct pooler_probe *p, int i)
{
    PGresult *r = rm_pg_blocking_exec(&p->b[i], POOLER_SESSION);
    enum pg_pooler mode;
    struct pooler_session now;

    if (rm_pg_value(r, 0) == NULL || rm_pg_value(r, 1) == NULL) {
        mode = probe_fail(p, i, r);
    } else {
        snprintf(now.pid, sizeof now.pid, "%s", rm_pg_value(r, 0));
        snprintf(now.start, sizeof now.start, "%s", rm_pg_value(r, 1));
        if (p->s[i].pid[0] == '\0')
            p->s[i] = now;
        mode = is_same_session(&now, &p->s[i]) && !is_same_session(&now, &p->s[1 - i]) ? PG_POOLER_KEEPS
                                                                                       : PG_POOLER_SHARES;
    }
    PQclear(r);
    return mode;
}

/* Queries the session of both connections several times, in an irregular order. With a regular order, a
 * round-robin pooler might always return the same session. */
static enum pg_pooler probe_compare_sessions(struct pooler_probe *p)
{
    static const unsigned char order[] = {0, 1, 1, 0, 1, 0, 0, 0, 1, 1};
    enum pg_pooler mode = PG_POOLER_KEEPS;

    for (size_t i = 0; i < sizeof order && mode == PG_POOLER_KEEPS; i++)
        mode = probe_session(p, order[i]);
    return mode;
}

/* Ends the first connection's session from the second connection. That session should be idle; if it is busy,
 * the pooler has given it to another client. */
static enum pg_pooler probe_end_session(struct pooler_probe *p)
{
    enum pg_pooler mode = PG_POOLER_KEEPS;
    char sql[512];
    PGresult *r;

    snprintf(sql, sizeof sql,
             "SELECT pg_catalog.pg_terminate_backend(pid) FROM pg_catalog.pg_stat_get_activity(%s)"
             " WHERE backend_start OPERATOR(pg_catalog.=) '%s'::pg_catalog.timestamptz"
             " AND (state OPERATOR(pg_catalog.=) 'idle' OR state OPERATOR(pg_catalog.=) 'disabled')",
             p->s[0].pid, p->s[0].start);
    r = rm_pg_blocking_exec(&p->b[1], sql);
    if (PQresultStatus(r) != PGRES_TUPLES_OK)
        mode = probe_fail(p, 1, r);
    else if (PQntuples(r) == 0)
        mode = PG_POOLER_SHARES;
    PQclear(r);
    return mode;
}

/* Checks whether the first connection survives the end of its session. If it does, the pooler shares sessions.
 */
static enum pg_pooler probe_after_end(struct pooler_probe *p)
{
    struct pollfd idle = {.fd = PQsocket(p->b[0].pg), .events = POLLIN};
    enum pg_pooler mode = PG_POOLER_SHARES;
    PGresult *r;

    if (poll(&idle, 1, POOLER_NOTICES_MS) > 0)
        return PG_POOLER_KEEPS;
    r = rm_pg_blocking_exec(&p->b[0], "SELECT 1");
    if (rm_pg_value(r, 0) == NULL) {
        mode = probe_fail(p, 0, r);
        p->failed += r != NULL || PQstatus(p->b[0].pg) != CONNECTION_OK;
    }
    PQclear(r);
    return mode;
}

/* Pgpool-II keeps each session. It must not see one ended, because it would then detach the primary. */
static bool probe_finds_pgpool(struct pooler_probe *p)
{
    PGresult *r = rm_pg_blocking_exec(&p->b[1], PG_FIND_PGPOOL);
    bool is_found = PQresultStatus(r) == PGRES_TUPLES_OK;

    PQclear(r);
    return is_found;
}

static enum pg_pooler probe_once(struct pooler_probe *p)
{
    enum pg_pooler mode;

    for (int i = 0; i < 2; i++) {
        if (!rm_pg_blocking_connect(&p->b[i], p->settings, "txagentd pooler"))
            return probe_fail(p, i, NULL);
    }
    mode = probe_compare_sessions(p);
    if (mode != PG_POOLER_KEEPS || p->again || probe_finds_pgpool(p))
        return mode;
    mode = probe_end_session(p);
    return mode == PG_POOLER_KEEPS ? probe_after_end(p) : mode;
}

/* Repeats a failed probe, because with shared sessions another agent's probe may end the session in use. If in
 * every try the statement after the session's end fails, the pooler does not share sessions; it is only slow to
 * notice their end. */
static enum pg_pooler probe_with_retries(struct pooler_probe *p)
{
    const struct pg_blocking new = rm_pg_blocking_new(POOLER_MS);
    enum pg_pooler mode = PG_POOLER_UNKNOWN;

    for (int i = 0; i < POOLER_TRIES && mode == PG_POOLER_UNKNOWN; i++) {
        p->b[0] = p->b[1] = new;
        p->s[0].pid[0] = p->s[1].pid[0] = '\0';
        mode = probe_once(p);
        PQfinish(p->b[0].pg);
        PQfinish(p->b[1].pg);
    }
    return p->failed == POOLER_TRIES ? PG_POOLER_KEEPS : mode;
}

enum pg_pooler rm_pg_pooler_probe(const char *settings, bool again, char *text, size_t size)
{
    struct pooler_probe p = {.settings = settings, .again = again};
    enum pg_pooler mode = probe_with_retries(&p);

    if (mode == PG_POOLER_KEEPS)
        snprintf(text, size, "a pooler is between agent and server, and keeps each session for the agent");
    else if (mode == PG_POOLER_SHARES)
        snprintf(text, size, "%s", PG_POOLER_TEXT ": " PG_POOLER_REMEDY);
    else
        snprintf(text, size, "a pooler is between agent and server, and its mode cannot be determined: %s",
                 p.why);
    return mode;
}

/* Starting the probe from the event loop, and applying its result */

struct pooler_task {
    struct pg_rm *rm;
    char *settings;
    bool again;
    enum pg_pooler mode;
    char text[TEXT_LIMIT + 1];
};

static void pooler_task_run(struct rm_worker *w, void *arg)
{
    struct pooler_task *p = arg;

    (void)w;
    p->mode = rm_pg_pooler_probe(p->settings, p->again, p->text, sizeof p->text);
}

/* Returns the next connection that the probe's result affects: one that waits for it, or any if the pooler
 * shares sessions. NULL: none is left. */
static struct pg_conn *pooler_next_affected(struct pg_rm *rm)
{
    for (struct rm_conn *conn = rm->pool.conns; conn != NULL; conn = conn->next) {
        struct pg_conn *c = (struct pg_conn *)conn;

        if (c->awaits_probe || rm->pooler == PG_POOLER_SHARES)
            return c;
    }
    return NULL;
}

static void pooler_apply_mode(struct pg_rm *rm, enum pg_pooler mode, const char *text)
{
    struct pg_conn *c;

    rm->pooler_at_ms = rm_pool_now(&rm->pool);
    if (mode != PG_POOLER_UNKNOWN) /* a failed probe keeps the previous mode */
        rm->pooler = mode;
    while ((c = pooler_next_affected(rm)) != NULL) {
        c->awaits_probe = false;
        if (rm->pooler == PG_POOLER_KEEPS)
            rm_pg_conn_ready(c);
        else
            rm_conn_lost(&c->base, text);
    }
}

static void pooler_task_start(struct pg_rm *rm);

/* Applies a probe's result on the event loop. If all connections were closed during a repeated probe, the new
 * ones need a full probe. */
static void pooler_task_done(void *arg, const char *error)
{
    struct pooler_task *p = arg;
    struct pg_rm *rm = p->rm;

    rm->pool.open_handles--;
    rm->probes_pooler = false;
    if (!p->again || rm->pooler == PG_POOLER_KEEPS)
        pooler_apply_mode(rm, p->mode, error != NULL ? error : p->text);
    else if (pooler_next_affected(rm) != NULL)
        pooler_task_start(rm);
    free(p->settings);
    free(p);
}

static void pooler_task_start(struct pg_rm *rm)
{
    static const struct rm_worker_ops ops = {.run = pooler_task_run, .done = pooler_task_done};
    struct pooler_task *p = calloc(1, sizeof *p);

    if (p == NULL || (p->settings = strdup(rm->settings)) == NULL)
        memory_exhausted("the pooler check");
    p->rm = rm;
    p->mode = PG_POOLER_UNKNOWN;
    p->again = rm->pooler == PG_POOLER_KEEPS;
    rm->probes_pooler = true;
    rm->pool.open_handles++;
    rm_worker_start(rm->pool.options.loop, &ops, p);
}

bool rm_pg_pooler_is_between(const PGconn *pg, const char *pid)
{
    return atoi(pid) != PQbackendPID(pg);
}

bool rm_pg_pooler_allows(struct pg_conn *c)
{
    if (c->rm->pooler == PG_POOLER_KEEPS || c->pid == (uint64_t)PQbackendPID(c->pg))
        return true;
    c->awaits_probe = true;
    if (!c->rm->probes_pooler)
        pooler_task_start(c->rm);
    return false;
}

void rm_pg_pooler_tick(struct rm_pool *pool)
{
    struct pg_rm *rm = (struct pg_rm *)pool;

    if (rm->pooler == PG_POOLER_KEEPS && !rm->probes_pooler &&
        rm_pool_now(&rm->pool) - rm->pooler_at_ms >= POOLER_AGAIN_MS)
        pooler_task_start(rm);
}
