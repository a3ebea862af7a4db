/* connection: one PostgreSQL connection on the loop. It sends requests, reads their results, and
 * cleans the session for the next operation; see driver.h. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>

#include "libtx/shared/db/postgresql.h"
#include "libtx/shared/util/memory.h"
#include "participant/postgresql/driver.h"
#include "participant/postgresql/input.h"
#include "participant/postgresql/watch.h"

enum {
    PG_ROW_MAX_BYTES = ROWS_LIMIT + (1 << 20), /* bytes that may arrive without a complete result */
    ROW_LARGE = 1 << 20,
    PG_STATEMENT_LARGE_BYTES = 1 << 20,
    ROW_BEGUN = 4096,               /* memory use is measured only after this many bytes of a row */
    PG_GROWTH_MAX_BYTES = 24 << 20, /* libpq's buffer takes 16 MiB for the largest valid row, then doubles */
};

/* Noticing rows that are too large, or too many at once
 *
 * libpq reads a whole row into memory before it hands it out, and keeps that memory until the connection is
 * closed. As soon as it knows the size of a row, it allocates memory for all of it. The functions here notice
 * that before the memory is filled. After a large row within the limit, the connection is not reused. A batch's
 * rows need not fit into a message, so only the agent's memory limits them. */

/* Returns how many bytes the connection has received, including those that wait in its socket. */
static uint64_t received(const struct pg_conn *c)
{
    int waiting = 0;

    (void)ioctl(c->base.fd, FIONREAD, &waiting);
    return c->read_bytes + (uint64_t)waiting;
}

static bool brings_rows(const struct pg_conn *c)
{
    return c->in_flight && c->op->row != NULL;
}

bool rm_pg_result_limit_row_too_large(struct pg_conn *c)
{
    uint64_t bytes = brings_rows(c) ? received(c) - c->result_at : 0;

    if (bytes > ROW_LARGE) {
        c->has_large_buffer = true;
        memory_note_large();
    }
    c->blocks = bytes >= ROW_BEGUN ? memory_large_blocks() + 1 : 0;
    return bytes > PG_ROW_MAX_BYTES && !c->pipeline.is_batch;
}

bool rm_pg_result_limit_fills_memory(struct pg_conn *c)
{
    size_t now = c->blocks != 0 && brings_rows(c) ? memory_large_blocks() : 0;
    bool is_large =
        c->has_large_buffer || now > c->blocks + ROW_LARGE || c->result_at - c->statement_at > ROW_LARGE;

    return (now > c->blocks + PG_GROWTH_MAX_BYTES && !c->pipeline.is_batch) ||
           !rm_conn_claim_memory(&c->base, now, is_large);
}

void rm_pg_result_limit_reset(struct pg_conn *c)
{
    c->blocks = 0; /* a complete result must not count towards the next row */
    if (c->op->row != NULL)
        c->result_at = received(c);
}

void rm_pg_result_limit_note_statement(struct pg_conn *c, const struct rm_statement *s)
{
    size_t bytes = strlen(s->text);

    for (int i = 0; i < s->n_values; i++)
        bytes += s->values[i] == NULL ? 0 : strlen(s->values[i]);
    if (bytes > PG_STATEMENT_LARGE_BYTES)
        c->sent_large = true;
}

static void conn_poll(uv_poll_t *handle, int status, int events);

/* Entering and leaving the pool */

void rm_pg_conn_ready(struct pg_conn *c)
{
    uint64_t now = rm_pool_now(&c->rm->pool);

    pg_pool_size_connected(&c->rm->pool_size, now, now - c->base.dialed_ms);
    rm_pg_declare_never_promoted(c);
    rm_conn_ready(&c->base);
}

void rm_pg_conn_start(struct rm_conn *conn)
{
    struct pg_conn *c = (struct pg_conn *)conn;

    c->op = (struct pg_operation *)conn->op;
    c->op->start(c->op, c);
}

/* libpq's own error message, if there is one, replaces `why`. */
void rm_pg_conn_disconnect(struct rm_conn *conn, char why[TEXT_LIMIT + 1])
{
    struct pg_conn *c = (struct pg_conn *)conn;
    const char *said = c->pg == NULL ? c->login_error.msg : PQerrorMessage(c->pg);
    char line[TEXT_LIMIT + 1];

    rm_pg_hosts_explain(&conn->dial, *said == '\0' ? why : said, line, sizeof line);
    memcpy(why, line, strlen(line) + 1);
    for (int i = 0; i < c->reply.n; i++)
        PQclear(c->reply.results[i]);
    PQfinish(c->pg);
    pg_cache_clear(&c->cache);
    if (conn->pool->n_conns == 0)
        c->rm->pooler = PG_POOLER_UNKNOWN; /* the next connection may meet another pooler, or another mode */
}

/* Reading results */

/* Recognizes a notice by the server's function, because its text may be translated. */
void rm_pg_conn_notice(void *conn, const PGresult *r)
{
    const char *function = PQresultErrorField(r, PG_DIAG_SOURCE_FUNCTION);
    struct pg_conn *c = conn;

    if (brings_rows(c)) {
        rm_pg_result_limit_reset(c); /* many notices are no large row */
        c->op->notice(c->op, r);
    }
    if (function == NULL)
        return;
    c->gave_up = c->gave_up || strcmp(function, PG_SYNCHRONOUS_WAIT) == 0;
    c->has_notified = c->has_notified || rm_pg_watch_is_notification(function);
}

/* Passes the complete reply to replied(), which may send again, release the connection or close it. */
static void conn_complete(struct pg_conn *c)
{
    struct pg_reply reply = c->reply;

    c->in_flight = false;
    c->reply.n = 0;
    c->op->replied(c->op, c, &reply);
    for (int i = 0; i < reply.n; i++)
        PQclear(reply.results[i]);
}

static bool conn_result_is_joined(const struct pg_conn *c)
{
    const struct pg_pipeline *p = &c->pipeline;

    if (p->is_batch && p->answered > p->before_rows)
        return true;
    return c->reply.n > 0 && p->answered > 0 && (p->joined >> (p->answered - 1) & 1) != 0;
}

/* Notes what the result means for the session's prepared statements. */
static void conn_track_statements(struct pg_conn *c, const PGresult *r)
{
    if (PQresultStatus(r) == PGRES_FATAL_ERROR) {
        c->cache.is_stale = true;
        c->routines.is_untrusted |= c->pipeline.is_routine;
    } else if (rm_pg_is_tag(r, "DISCARD ALL")) {
        c->routines = (struct pg_routines){0};
    }
}

/* Adds a result to the reply. Commands that share one result (pg_pipeline.joined) keep their first error, or
 * else their last result. */
static void conn_keep(struct pg_conn *c, PGresult *r)
{
    struct pg_reply *reply = &c->reply;
    bool is_joined = conn_result_is_joined(c);

    conn_track_statements(c, r);
    if (is_joined && PQresultStatus(reply->results[reply->n - 1]) == PGRES_FATAL_ERROR) {
        PQclear(r);
        return;
    }
    if (is_joined || reply->n == PG_RESULTS)
        PQclear(reply->results[--reply->n]);
    reply->results[reply->n++] = r;
}

/* Returns whether the next result belongs to the application's statement, or to one of its batch. */
static bool conn_is_at_statement(const struct pg_conn *c)
{
    const struct pg_pipeline *p = &c->pipeline;

    return p->answered == p->before_rows ||
           (p->is_batch && p->answered > p->before_rows && (p->answered - p->before_rows) % 2 == 0);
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
        c->pipeline.answered++;
        if (conn_is_at_statement(c))
            PQsetSingleRowMode(c->pg);
        return true;
    }
    switch (PQresultStatus(r)) {
    case PGRES_SINGLE_TUPLE:
        c->op->row(c->op, r);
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
        rm_conn_close(&c->base, TX_EROLLBACK, "COPY is not possible through an agent");
        return false;
    default:
        if (c->pipeline.is_batch && (conn_is_at_statement(c) || PQresultStatus(r) == PGRES_FATAL_ERROR))
            c->op->batch_result(c->op, r);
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
    rm_pg_result_limit_reset(c);
    return true;
}

static void conn_read(struct pg_conn *c)
{
    PGnotify *notify;

    if (rm_pg_result_limit_row_too_large(c)) {
        rm_conn_close(&c->base, TX_ETOOBIG, RM_LARGE_ROW_TEXT);
        return;
    }
    if (!pg_input_consume(c->pg, &c->read_bytes)) {
        /* Results that arrived before the connection closed may include the outcome, so take them first. */
        if (!c->in_flight || PQisBusy(c->pg)) {
            rm_conn_lost(&c->base, "connection lost");
            return;
        }
    }
    rm_conn_heard(&c->base);
    while ((notify = PQnotifies(c->pg)) != NULL)
        PQfreemem(notify);
    if (!c->in_flight) {
        if (PQstatus(c->pg) == CONNECTION_BAD)
            rm_conn_lost(&c->base, "connection lost");
        return;
    }
    if (!conn_take_all(c))
        return;
    if (!pg_input_consume_decrypted(c->pg))
        rm_conn_lost(&c->base, "connection lost");
    else if (conn_take_all(c) && rm_pg_result_limit_fills_memory(c))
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

/* Releasing and probing a connection */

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

static void clean_replied(struct pg_operation *op, struct pg_conn *c, const struct pg_reply *reply)
{
    (void)op;
    if (rm_pg_conn_take_reset(c, reply))
        rm_conn_enter(&c->base, RM_CONN_IDLE);
}

static void conn_clean(struct pg_conn *c, const char *sql)
{
    rm_conn_enter(&c->base, RM_CONN_CLEANING);
    c->own.replied = clean_replied;
    c->op = &c->own;
    rm_pg_send(c, sql);
}

/* Only an operation that sets its own role may get a connection with an application's role. An idle connection
 * keeps that role for a moment, because the next branch probably has the same owner. */
bool rm_pg_conn_suits(struct rm_conn *conn, const struct rm_operation *op)
{
    struct pg_conn *c = (struct pg_conn *)conn;
    bool may_keep_role = op != NULL ? ((const struct pg_operation *)op)->sets_role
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

/* A primary becomes a standby only by restarting. But some switchovers make it read-only by a setting,
 * and then move its address. It refuses writes by itself, so the agent only has to keep trying that address. */
static void probe_replied(struct pg_operation *op, struct pg_conn *c, const struct pg_reply *reply)
{
    (void)op;
    rm_conn_enter(&c->base, RM_CONN_IDLE);
    if (rm_pg_value(rm_pg_result(reply, reply->n - 1), 0) != NULL)
        rm_pool_reconnect((struct rm *)c->rm);
}

void rm_pg_conn_probe(struct rm_conn *conn)
{
    static const struct rm_statement probe = {.text = "SELECT 1 WHERE " PG_IS_MADE_READ_ONLY};
    struct pg_conn *c = (struct pg_conn *)conn;

    c->own.replied = probe_replied;
    c->op = &c->own;
    if (c->rm->hides_settings)
        rm_pg_send(c, "SELECT NULL");
    else
        rm_pg_send_routine(c, PG_ROUTINE_PROBE, &probe);
}

/* Questions: operations that send one request and report its result */

struct pg_asked_question {
    struct pg_operation op; /* must be first, because it is cast to this struct */
    const struct pg_question *question;
    rm_text_cb done;
    void *arg;
};

static void pg_question_start(struct pg_operation *op, struct pg_conn *c)
{
    const struct pg_asked_question *q = (struct pg_asked_question *)op;

    if (q->question->send != NULL)
        q->question->send(c, q->arg);
    else
        rm_pg_send(c, q->question->sql);
}

static void pg_question_replied(struct pg_operation *op, struct pg_conn *c, const struct pg_reply *reply)
{
    struct pg_asked_question *q = (struct pg_asked_question *)op;
    char error[TEXT_LIMIT + 1];

    rm_pg_conn_release(c, true);
    if (!q->question->answer(c, reply, q->done, q->arg)) {
        rm_pg_error_text(rm_pg_result(reply, reply->n - 1), error, sizeof error);
        q->done(q->arg, NULL, error);
    }
    free(q);
}

static void pg_question_dropped(struct rm_operation *op, int code, const char *text)
{
    struct pg_asked_question *q = (struct pg_asked_question *)op;

    (void)code;
    q->done(q->arg, NULL, text);
    free(q);
}

void rm_pg_ask(struct rm *rm, const struct pg_question *question, rm_text_cb done, void *arg)
{
    struct pg_asked_question *q = memory_require(1, sizeof *q, "an inquiry");

    *q = (struct pg_asked_question){
        {.start = pg_question_start, .replied = pg_question_replied}, question, done, arg};
    q->op.base = (struct rm_operation){.first = true, .dropped = pg_question_dropped};
    rm_pool_submit(&pg_rm_of(rm)->pool, &q->op.base);
}
