/* rm_pg_conn: requests and their results on one PostgreSQL connection; see rm_pg.h. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "participant/postgresql/rm_pg.h"

static void conn_poll(uv_poll_t *handle, int status, int events);

/* Entering and leaving the pool */

void rm_pg_conn_ready(struct pg_conn *c)
{
    uint64_t now = rm_pool_now(&c->rm->pool);

    pg_growth_connected(&c->rm->growth, now, now - c->base.since_ms);
    rm_conn_ready(&c->base);
}

void rm_pg_conn_start(struct rm_conn *conn)
{
    struct pg_conn *c = (struct pg_conn *)conn;

    c->job = (struct pg_job *)conn->job;
    c->job->start(c->job, c);
}

/* libpq's own error message, if there is one, replaces `why`. */
void rm_pg_conn_disconnect(struct rm_conn *conn, char why[TEXT_LIMIT + 1])
{
    struct pg_conn *c = (struct pg_conn *)conn;
    const char *said = c->pg == NULL ? "" : PQerrorMessage(c->pg);

    rm_pg_one_line(*said == '\0' ? why : said, why, TEXT_LIMIT + 1);
    for (int i = 0; i < c->reply.n; i++)
        PQclear(c->reply.results[i]);
    PQfinish(c->pg);
    pg_cache_clear(&c->cache);
    if (conn->pool->n_conns == 0)
        c->rm->pooler = PG_POOLER_UNKNOWN; /* the next connection may meet another pooler, or another mode */
}

/* Reading results */

/* Passes the complete reply to the job's replied(), which may send again, release the connection or close
 * it. */
static void conn_complete(struct pg_conn *c)
{
    struct pg_reply reply = c->reply;

    c->in_flight = false;
    c->reply.n = 0;
    c->job->replied(c->job, c, &reply);
    for (int i = 0; i < reply.n; i++)
        PQclear(reply.results[i]);
}

static bool conn_result_is_joined(const struct pg_conn *c)
{
    const struct pg_pipeline *p = &c->pipeline;

    return c->reply.n > 0 && p->answered > 0 && (p->joined >> (p->answered - 1) & 1) != 0;
}

/* Adds a result to the reply. Commands that share one result (pg_pipeline.joined) keep their first error, or
 * else their last result. */
static void conn_keep(struct pg_conn *c, PGresult *r)
{
    struct pg_reply *reply = &c->reply;
    bool is_joined = conn_result_is_joined(c);

    if (PQresultStatus(r) == PGRES_FATAL_ERROR)
        c->cache.is_stale = true;
    if (is_joined && PQresultStatus(reply->results[reply->n - 1]) == PGRES_FATAL_ERROR) {
        PQclear(r);
        return;
    }
    if (is_joined || reply->n == PG_RESULTS)
        PQclear(reply->results[--reply->n]);
    reply->results[reply->n++] = r;
}

/* Takes one result. Returns false if the reply is complete or the connection is gone. */
static bool conn_take(struct pg_conn *c)
{
    PGresult *r = PQgetResult(c->pg);

    if (r == NULL && PQstatus(c->pg) == CONNECTION_BAD) {
        rm_conn_lost(&c->base, "connection lost");
        return false;
    }
    if (r == NULL && c->pipeline.syncs == 0) {
        conn_complete(c);
        return false;
    }
    if (r == NULL) { /* the end of one statement of a pipeline */
        if (++c->pipeline.answered == c->pipeline.before_rows)
            PQsetSingleRowMode(c->pg);
        return true;
    }
    switch (PQresultStatus(r)) {
    case PGRES_SINGLE_TUPLE:
        c->job->row(c->job, r);
        PQclear(r);
        return true;
    case PGRES_PIPELINE_SYNC:
        PQclear(r);
        if (--c->pipeline.syncs > 0)
            return true;
        PQexitPipelineMode(c->pg);
        conn_complete(c);
        return false;
    case PGRES_COPY_IN:
    case PGRES_COPY_OUT:
    case PGRES_COPY_BOTH:
        PQclear(r);
        rm_conn_lost(&c->base, "COPY is not possible through an agent");
        return false;
    default:
        conn_keep(c, r);
        return true;
    }
}

/* Takes every result that has arrived. Returns false if the reply is complete or the connection is gone. */
static bool conn_take_all(struct pg_conn *c)
{
    if (PQisBusy(c->pg))
        return true;
    do {
        if (!conn_take(c))
            return false;
    } while (!PQisBusy(c->pg));
    rm_pg_flood_reset(c);
    return true;
}

static void conn_read(struct pg_conn *c)
{
    PGnotify *notify;

    if (rm_pg_flood_row_too_large(c)) {
        rm_conn_close(&c->base, TX_ETOOBIG, RM_LARGE_ROW_TEXT);
        return;
    }
    if (!PQconsumeInput(c->pg)) {
        /* Results that arrived before the connection closed may include the outcome, so take them first. */
        if (!c->in_flight || PQisBusy(c->pg)) {
            rm_conn_lost(&c->base, "connection lost");
            return;
        }
    }
    while ((notify = PQnotifies(c->pg)) != NULL)
        PQfreemem(notify);
    if (!c->in_flight) {
        if (PQstatus(c->pg) == CONNECTION_BAD)
            rm_conn_lost(&c->base, "connection lost");
        return;
    }
    if (!conn_take_all(c))
        return;
    if (rm_pg_flood_fills_memory(c))
        rm_conn_close(&c->base, TX_ETOOBIG, RM_MEMORY_TEXT);
}

/* Sends what libpq has in its buffer. If the socket is full, waits until there is room. */
static bool conn_flush(struct pg_conn *c)
{
    int rc = PQflush(c->pg);

    return rc >= 0 && rm_socket_watch(&c->base, PQsocket(c->pg),
                                      rc == 0 ? UV_READABLE : UV_READABLE | UV_WRITABLE, conn_poll);
}

static void conn_poll(uv_poll_t *handle, int status, int events)
{
    struct pg_conn *c = handle->data;

    /* libuv stops watching after an error. But libpq may first read the server's last message, and find the
     * error only in a later read. */
    if (status != 0) {
        rm_socket_pause(&c->base);
        if (!rm_socket_watch(&c->base, c->base.fd, UV_READABLE, conn_poll))
            rm_conn_break(&c->base);
    }
    if (status == 0 && (events & UV_WRITABLE) != 0 && !conn_flush(c)) {
        rm_conn_lost(&c->base, "connection lost");
        return;
    }
    if (status != 0 || (events & UV_READABLE) != 0)
        conn_read(c);
}

/* Sending requests */

void rm_pg_conn_sent(struct pg_conn *c, bool ok)
{
    c->in_flight = true;
    if (ok && conn_flush(c))
        return;
    rm_conn_break(&c->base);
}

void rm_pg_send(struct pg_conn *c, const char *sql)
{
    c->pipeline = (struct pg_pipeline){0};
    rm_pg_conn_sent(c, PQsendQuery(c->pg, sql) == 1);
}

void rm_pg_send_statement(struct pg_conn *c, const struct rm_statement *s)
{
    c->pipeline = (struct pg_pipeline){0};
    rm_pg_conn_sent(c, PQsendQueryParams(c->pg, s->text, s->n_values, NULL, s->values, NULL, NULL, 0) == 1);
}

/* Releasing a connection, and cancelling its statement */

bool rm_pg_conn_take_reset(struct pg_conn *c, const struct pg_reply *reply)
{
    const PGresult *last = rm_pg_result(reply, reply->n - 1);

    if (!rm_pg_is_session_reset(last) && !rm_pg_is_tag(last, "RESET")) {
        rm_conn_lost(&c->base, "the session cannot be cleaned");
        return false;
    }
    c->role[0] = '\0';
    return true;
}

static void clean_replied(struct pg_job *job, struct pg_conn *c, const struct pg_reply *reply)
{
    (void)job;
    if (rm_pg_conn_take_reset(c, reply))
        rm_conn_enter(&c->base, RM_CONN_IDLE);
}

static void conn_clean(struct pg_conn *c, const char *sql)
{
    rm_conn_enter(&c->base, RM_CONN_CLEANING);
    c->own.replied = clean_replied;
    c->job = &c->own;
    rm_pg_send(c, sql);
}

/* Only a job that sets its own role may get a connection with an application's role. An idle connection keeps
 * that role for a moment, because the next branch probably has the same owner. */
bool rm_pg_conn_suits(struct rm_conn *conn, const struct rm_job *job)
{
    struct pg_conn *c = (struct pg_conn *)conn;
    bool may_keep_role = job != NULL ? ((const struct pg_job *)job)->sets_role
                                     : rm_pool_now(conn->pool) - conn->since_ms < RM_TICK_MS;

    if (c->role[0] == '\0' || may_keep_role)
        return true;
    conn_clean(c, "RESET ROLE");
    return false;
}

/* SET, temporary tables, LISTEN and session locks of one application must not reach the next one. */
static void conn_reset_session(struct pg_conn *c)
{
    if (pg_cache_is_usable(&c->cache)) {
        conn_clean(c, PG_RESET_KEEPING_STATEMENTS);
        return;
    }
    pg_cache_clear(&c->cache);
    conn_clean(c, "DISCARD ALL");
}

void rm_pg_conn_release(struct pg_conn *c, bool clean)
{
    assert(c->base.state == RM_CONN_WORKING && !c->in_flight);
    if (PQtransactionStatus(c->pg) != PQTRANS_IDLE || c->cancelled || c->has_large_buffer || c->sent_large)
        c->base.broken = true;
    if (clean || c->base.broken) {
        rm_conn_enter(&c->base, RM_CONN_IDLE);
        return;
    }
    conn_reset_session(c);
}

struct pg_cancel {
    uv_work_t work;
    PGcancel *cancel;
    struct pg_rm *rm;
};

static void cancel_run(uv_work_t *work)
{
    struct pg_cancel *k = work->data;
    char error[256];

    PQcancel(k->cancel, error, sizeof error);
}

static void cancel_ran(uv_work_t *work, int status)
{
    struct pg_cancel *k = work->data;

    (void)status;
    k->rm->pool.open_handles--;
    PQfreeCancel(k->cancel);
    free(k);
}

void rm_pg_conn_cancel(struct pg_conn *c)
{
    struct pg_cancel *k = calloc(1, sizeof *k);

    c->cancelled = true;
    if (k == NULL)
        return;
    k->work.data = k;
    k->rm = c->rm;
    k->cancel = PQgetCancel(c->pg);
    if (k->cancel == NULL || uv_queue_work(c->rm->pool.options.loop, &k->work, cancel_run, cancel_ran) != 0) {
        PQfreeCancel(k->cancel);
        free(k);
        return;
    }
    c->rm->pool.open_handles++;
}
