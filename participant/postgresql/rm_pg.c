/* rm_pg: PostgreSQL as a resource manager: the table of operations, opening and closing, and the list of
 * prepared branches; see rm_pg.h. */
#include "participant/postgresql/connection/rm_pg.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/conf/textfile.h"
#include "libtx/shared/util/memory.h"

/* the list */

struct pg_list {
    struct pg_job job; /* must be first, because it is cast to this struct */
    rm_list_cb done;
    void *arg;
    unsigned limit;
    char prefix[GID_SIZE], after[GID_SIZE];
};

static void list_dropped(struct rm_job *job, int code, const char *text)
{
    struct pg_list *l = (struct pg_list *)job;

    const struct rm_list unknown = {.n = -1};

    (void)code;
    (void)text;
    l->done(l->arg, &unknown);
    free(l);
}

/* Leaves out the empty branches that only wait for a standby, because they end by themselves. */
static void list_start(struct pg_job *job, struct pg_conn *c)
{
    struct pg_list *l = (struct pg_list *)job;
    char limit[16], young[16], wait[2 * GID_SIZE];
    const char *values[] = {l->prefix, l->after, limit, young, wait};
    const struct rm_statement s = {
        "SELECT gid, age, transaction,"
        " (SELECT pg_catalog.pg_snapshot_xmax(pg_catalog.pg_current_snapshot())),"
        " pg_catalog.count(*) OVER (),"
        " pg_catalog.count(*) FILTER (WHERE age OPERATOR(pg_catalog.>=) $4::bigint) OVER (),"
        " pg_catalog.max(age) OVER ()"
        " FROM (SELECT gid, transaction, greatest(0, extract(epoch FROM pg_catalog.clock_timestamp()"
        "   OPERATOR(pg_catalog.-) prepared) OPERATOR(pg_catalog.*) 1000)::bigint AS age"
        "  FROM pg_catalog.pg_prepared_xacts"
        "  WHERE database OPERATOR(pg_catalog.=) pg_catalog.current_database()"
        "   AND pg_catalog.starts_with(gid, $1)"
        "   AND gid COLLATE pg_catalog.\"C\" OPERATOR(pg_catalog.>) $2"
        "   AND NOT (pg_catalog.starts_with(gid, $5) AND prepared OPERATOR(pg_catalog.>)"
        "    (pg_catalog.clock_timestamp() OPERATOR(pg_catalog.-) '1 minute'::interval))) p"
        " ORDER BY gid COLLATE pg_catalog.\"C\" LIMIT $3::int",
        5, values, false};

    snprintf(young, sizeof young, "%d", RM_YOUNG_MS);
    snprintf(limit, sizeof limit, "%u", l->limit);
    snprintf(wait, sizeof wait, "%s" PG_WAIT_NAME, l->prefix, TXID_TRIAL);
    rm_pg_send_statement(c, &s);
}

static void list_replied(struct pg_job *job, struct pg_conn *c, const struct pg_reply *reply)
{
    struct pg_list *l = (struct pg_list *)job;
    const PGresult *r = reply->n > 0 ? reply->results[0] : NULL;
    bool good = PQresultStatus(r) == PGRES_TUPLES_OK;
    int n = good ? PQntuples(r) : 0;
    struct rm_found *found = calloc((size_t)n + 1, sizeof *found);
    char(*proofs)[PROOF_LIMIT + 1] = calloc((size_t)n + 1, sizeof *proofs);
    struct rm_list list = {.found = found, .n = good && found != NULL && proofs != NULL ? n : -1};

    if (n > 0) {
        list.total = (uint32_t)strtoul(PQgetvalue(r, 0, 4), NULL, 10);
        list.in_doubt = (uint32_t)strtoul(PQgetvalue(r, 0, 5), NULL, 10);
        list.oldest_ms = strtoull(PQgetvalue(r, 0, 6), NULL, 10);
    }
    for (int i = 0; i < list.n; i++) {
        rm_pg_proof_of_prepared(c, PQgetvalue(r, i, 2), PQgetvalue(r, i, 3), proofs[i]);
        found[i].gid = PQgetvalue(r, i, 0);
        found[i].age_ms = strtoull(PQgetvalue(r, i, 1), NULL, 10);
        found[i].proof = proofs[i];
    }
    rm_pg_conn_release(c, true);
    l->done(l->arg, &list);
    free(found);
    free(proofs);
    free(l);
}

static void rm_pg_list(struct rm *rm, const char *prefix, const char *after, unsigned limit, rm_list_cb done,
                       void *arg)
{
    struct pg_list *l = calloc(1, sizeof *l);

    if (l == NULL)
        memory_exhausted("a list");
    l->done = done;
    l->arg = arg;
    l->limit = limit;
    l->job.base.first = true;
    l->job.start = list_start;
    l->job.replied = list_replied;
    l->job.base.dropped = list_dropped;
    snprintf(l->prefix, sizeof l->prefix, "%s", prefix);
    snprintf(rm->prefix, sizeof rm->prefix, "%s", prefix);
    snprintf(l->after, sizeof l->after, "%s", after);
    rm_pool_submit(&rm->pool, &l->job.base);
}

/* for the pool */

static uint64_t rm_pg_waited_ms(const struct rm_pool *p, const struct rm_job *first)
{
    return first == NULL ? 0 : rm_pool_now(p) - first->queued_ms;
}

static unsigned rm_pg_wanted(struct rm_pool *p, unsigned works)
{
    struct pg_growth *growth = &((struct rm *)p)->growth;
    unsigned have = p->n_conns - p->n_opening - p->n_held;
    unsigned to_work = pg_growth_wanted_to_work(growth, have, works, rm_pg_waited_ms(p, p->queue.waiting));

    return to_work + pg_growth_wanted(growth, rm_pool_now(p), have, p->queue.n_finishing,
                                      rm_pg_waited_ms(p, p->queue.finishing));
}

static void rm_pg_destroy(struct rm_pool *p)
{
    struct rm *rm = (struct rm *)p;

    free(rm->settings);
    free(rm);
}

static const struct rm_pool_ops rm_pg_pool_ops = {
    .conn_size = sizeof(struct pg_conn),
    .busy_text = "all connections of the resource are taken and many branches wait; try again later, or raise "
                 "--connections",
    .connect = rm_pg_session_connect,
    .disconnect = rm_pg_conn_disconnect,
    .suits = rm_pg_conn_suits,
    .start = rm_pg_conn_start,
    .wanted = rm_pg_wanted,
    .tick = rm_pg_pooler_tick,
    .destroy = rm_pg_destroy,
};

/* opening and closing */

/* libpq reads the password file. If the file is in UTF-16 or begins with a byte-order mark, libpq misreads it,
 * and doesn't say so. */
static int rm_pg_check_passfile(const PQconninfoOption *options, struct tx_error *e)
{
    const char *path = getenv("PGPASSFILE"), *home = getenv("HOME");
    char usual[PATH_MAX];

    for (; options->keyword != NULL; options++) {
        if (strcmp(options->keyword, "passfile") == 0 && options->val != NULL)
            path = options->val;
    }
    snprintf(usual, sizeof usual, "%s/.pgpass", home != NULL ? home : "");
    return textfile_check_plain(path != NULL ? path : usual, e);
}

/* libpq's own message could contain a part of a password that was not in quotes. So it is not passed on. */
static int rm_pg_check_settings(const char *settings, struct tx_error *e)
{
    PQconninfoOption *parsed = PQconninfoParse(settings, NULL);
    int rc;

    if (parsed == NULL)
        return err_set(
            e, TX_EINVAL,
            "the settings are no libpq connection string; write postgresql host=… dbname=… user=…, and "
            "values with blanks in single quotes");
    rc = rm_pg_check_passfile(parsed, e);
    PQconninfoFree(parsed);
    return rc == TX_OK ? rc : err_wrap(e, rc, "passfile");
}

static int rm_pg_open(struct rm **out, const struct rm_options *options, struct tx_error *e)
{
    struct rm *rm;
    int rc = rm_pg_check_settings(options->settings, e);

    if (rc != TX_OK)
        return rc;
    rm = calloc(1, sizeof *rm);
    if (rm == NULL)
        return err_set(e, TX_ENOMEM, "no memory");
    rm->settings = strdup(options->settings);
    rc = rm->settings == NULL ? err_set(e, TX_ENOMEM, "no memory")
                              : rm_pool_open(&rm->pool, &rm_pg_pool_ops, options, e);
    if (rc == TX_OK)
        *out = rm;
    else
        rm_pg_destroy(&rm->pool);
    return rc;
}

static void rm_pg_close(struct rm *rm, void (*closed)(void *arg), void *arg)
{
    rm_pool_close(&rm->pool, closed, arg);
}

const struct rm_ops rm_pg_ops = {
    .kind = "postgresql",
    .by_hand = "sql/in-doubt-postgresql.sql",
    .open = rm_pg_open,
    .close = rm_pg_close,
    .begin = rm_pg_work_begin,
    .exec = rm_pg_work_exec,
    .prepare = rm_pg_work_prepare,
    .prove = rm_pg_work_prove,
    .one_phase = rm_pg_work_one_phase,
    .abandon = rm_pg_work_abandon,
    .end = rm_pg_work_end,
    .look = rm_pg_look,
    .commit = rm_pg_commit,
    .rollback = rm_pg_rollback,
    .status = rm_pg_status,
    .list = rm_pg_list,
    .inspect = rm_pg_inspect,
    .diagnose = rm_pg_diagnose,
    .test = rm_pg_test,
    .identify = rm_pg_identify,
    .moment = rm_pg_moment,
};
