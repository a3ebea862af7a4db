/* cancel_backend: stops a rolled-back branch's statement with SQL, if the cancel request has had no effect; see
 * driver.h and rm/cancel.h.
 *
 * ◆ A pooler reuses backends, so a pid and a start time do not identify the branch. The agent first reads when
 * the backend's transaction began. It is the branch if it began with the branch's first request, while the
 * agent had the backend. The signal then names that transaction, so a late one finds nothing. Only ages are
 * compared, so the two clocks need not agree.
 *
 * A role may see and signal its own sessions without any grant. The agent does not terminate the backend,
 * because Pgpool-II would then detach the primary. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "libtx/shared/util/memory.h"
#include "participant/postgresql/driver.h"
#include "participant/rm/cancel.h"

/* These formats take the pid and the stamp. SIGNAL_SQL also takes the first value of FIND_SQL. */
#define FROM_BACKEND " FROM pg_stat_activity WHERE pid = %" PRIu64 " AND " PG_BACKEND_START " = %" PRIu64
#define BEGAN_US "(extract(epoch FROM xact_start) * 1000000)::bigint"
#define FIND_SQL                    \
    PG_OWN_NAMES "SELECT " BEGAN_US \
                 ", (extract(epoch FROM clock_timestamp() - xact_start) * 1000)::bigint" FROM_BACKEND
#define SIGNAL_SQL PG_OWN_NAMES "SELECT pg_cancel_backend(pid)" FROM_BACKEND " AND " BEGAN_US " = %lld"

struct pg_cancel_backend {
    struct pg_operation op; /* must be first, because it is cast to this struct */
    struct rm_cancel cancel;
    uint64_t stamp;
    uint64_t began_ms; /* the loop time of the branch's first request */
};

static void backend_end_attempt(struct pg_cancel_backend *k, struct pg_conn *c, const char *error)
{
    rm_pg_conn_release(c, true);
    rm_cancel_end_attempt(&k->cancel, error);
}

static void backend_send(struct pg_cancel_backend *k, struct pg_conn *c, const char *sql)
{
    if (rm_cancel_may_send(&k->cancel, &c->base))
        rm_pg_send(c, sql);
    else
        backend_end_attempt(k, c, NULL);
}

static void backend_take_last_reply(struct pg_operation *op, struct pg_conn *c, const struct pg_reply *reply)
{
    const PGresult *r = rm_pg_result(reply, reply->n - 1);
    bool has_failed = PQresultStatus(r) != PGRES_TUPLES_OK;
    char error[TEXT_LIMIT + 1];

    if (has_failed)
        rm_pg_error_text(r, error, sizeof error);
    backend_end_attempt((struct pg_cancel_backend *)op, c, has_failed ? error : NULL);
}

/* A slow answer only makes the transaction seem younger. */
static bool backend_runs_branch(const struct pg_cancel_backend *k, const char *age_ms)
{
    long long branch_age_ms = (long long)(rm_pool_now(k->cancel.pool) - k->began_ms);

    return age_ms != NULL && strtoll(age_ms, NULL, 10) >= branch_age_ms - PG_BEGIN_MS;
}

static void backend_found(struct pg_operation *op, struct pg_conn *c, const struct pg_reply *reply)
{
    struct pg_cancel_backend *k = (struct pg_cancel_backend *)op;
    const PGresult *r = rm_pg_result(reply, reply->n - 1);
    char sql[sizeof SIGNAL_SQL + 64];

    if (PQresultStatus(r) != PGRES_TUPLES_OK) {
        backend_take_last_reply(op, c, reply);
        return;
    }
    if (!backend_runs_branch(k, rm_pg_value(r, 1))) {
        backend_end_attempt(k, c, "pg_stat_activity does not show the branch's transaction in this session");
        return;
    }
    snprintf(sql, sizeof sql, SIGNAL_SQL, k->cancel.session, k->stamp, strtoll(rm_pg_text(r, 0), NULL, 10));
    op->replied = backend_take_last_reply;
    backend_send(k, c, sql);
}

static void backend_find(struct pg_operation *op, struct pg_conn *c)
{
    struct pg_cancel_backend *k = (struct pg_cancel_backend *)op;
    char sql[sizeof FIND_SQL + 64];

    snprintf(sql, sizeof sql, FIND_SQL, k->cancel.session, k->stamp);
    op->replied = backend_found;
    backend_send(k, c, sql);
}

static void backend_dropped(struct rm_operation *op, int code, const char *text)
{
    (void)code;
    rm_cancel_retry(&((struct pg_cancel_backend *)op)->cancel, text);
}

void rm_pg_conn_cancel_later(const struct pg_conn *c)
{
    struct pg_cancel_backend *k = memory_require(1, sizeof *k, "a request to cancel a statement");

    *k = (struct pg_cancel_backend){.op = {.base.dropped = backend_dropped, .start = backend_find},
                                    .cancel = {.op = &k->op.base,
                                               .session = c->pid,
                                               .due_ms = rm_pool_now(c->base.pool) + PG_BEGIN_MS,
                                               .certain_ms = c->base.since_ms + PG_BEGIN_MS + RM_TICK_MS},
                                    .stamp = c->stamp,
                                    .began_ms = c->base.since_ms};
    rm_cancel_begin(&k->cancel, &c->base);
}
