/* connection: starts operations on one MariaDB connection, and later cleans, parks or closes it.
 *
 * In MariaDB a prepared branch keeps its connection, which is parked. If the connection breaks, the branch
 * stays prepared. A new branch waits while all unreserved connections are parked. Finishing a branch never
 * waits for a running one: a parked branch is finished on its own connection, and others on the reserved ones.
 */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/mariadb.h"
#include "libtx/shared/util/memory.h"
#include "participant/mariadb/driver.h"
#include "participant/rm/cancel.h"

void rm_mariadb_conn_disconnect(struct rm_conn *conn, char why[TEXT_LIMIT + 1])
{
    struct rm_mariadb_conn *c = (struct rm_mariadb_conn *)conn;

    if (c->why[0] != '\0')
        memcpy(why, c->why, sizeof c->why);
    dial_explain(&conn->dial, why, TEXT_LIMIT + 1);
    rm_mariadb_io_release(c);
}

/* Starting an operation */

static void conn_run_operation(struct rm_mariadb_conn *c)
{
    c->op = (struct rm_mariadb_operation *)c->base.op;
    c->op->start(c->op, c);
}

static void lift_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                         const struct rm_mariadb_reply *reply)
{
    (void)op;
    if (!rm_mariadb_all_done(reply, 1)) {
        rm_conn_lost(&c->base, "the agent's session settings are refused");
        return;
    }
    c->restrictions = RM_MARIADB_LIFTED;
    conn_run_operation(c);
}

/* Lifts the session's restrictions first, unless it is about to run a branch or still holds a prepared one. */
static void conn_start_operation(struct rm_mariadb_conn *c)
{
    if (c->restrictions != RM_MARIADB_RESTRICTED || c->base.op->is_long_running ||
        rm_mariadb_io_in_transaction(c)) {
        conn_run_operation(c);
        return;
    }
    c->own.replied = lift_replied;
    c->op = &c->own;
    rm_mariadb_send(c, &c->rm->dialect->lift_sql, 1, false);
}

static void role_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                         const struct rm_mariadb_reply *reply)
{
    const char *refusal = rm_mariadb_role_refusal(reply, 0);
    char why[TEXT_LIMIT + 1];

    (void)op;
    rm_mariadb_note_role_answer(c, reply, 0);
    /* Ignore the settings of a parked session, which its branch may have changed. */
    if (rm_mariadb_is_true(reply, 0, ROLE_IS_RESTRICTED) && !rm_mariadb_io_in_transaction(c))
        c->restrictions = RM_MARIADB_RESTRICTED;
    if (!rm_mariadb_all_done(reply, 1)) {
        rm_conn_lost(&c->base, "the server's role cannot be read");
    } else if (refusal != NULL) {
        snprintf(why, sizeof why, "connection lost: %s", refusal); /* see RM_REPLACED_TEXT */
        rm_pool_reset(c->base.pool, why);
    } else if (c->base.op != NULL) {
        conn_start_operation(c);
    } else {
        c->is_before_stale = c->is_before_stale || c->rm->dialect->has_coarse_counters;
        rm_conn_enter(&c->base, RM_CONN_IDLE);
    }
}

void rm_mariadb_conn_probe(struct rm_conn *conn)
{
    struct rm_mariadb_conn *c = (struct rm_mariadb_conn *)conn;

    c->role_checked_ms = rm_pool_now(conn->pool);
    c->own.replied = role_replied;
    c->op = &c->own;
    rm_mariadb_send(c, &c->rm->dialect->role_sql, 1, false);
}

/* A switchover makes the server a replica while its connections stay open. So the short operations, which find
 * and finish branches, ask for its role again. The answer is valid for RM_MARIADB_ROLE_MS, so under load most
 * of them skip that round trip. A member of a replication group is asked each time, because it can leave
 * without an operator, and must not finish a branch afterwards. */
void rm_mariadb_conn_start(struct rm_conn *conn)
{
    struct rm_mariadb_conn *c = (struct rm_mariadb_conn *)conn;
    bool knows_role = !c->is_in_group && rm_pool_now(conn->pool) < c->role_checked_ms + RM_MARIADB_ROLE_MS;

    if (conn->op->is_long_running || knows_role)
        conn_start_operation(c);
    else
        rm_mariadb_conn_probe(conn);
}

/* Releasing and parking a connection, and cancelling its statement */

static void clean_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                          const struct rm_mariadb_reply *reply)
{
    (void)op;
    c->before = (struct rm_mariadb_counters){0}; /* a reset sets them to zero */
    c->is_before_stale = false;
    if (c->restrictions == RM_MARIADB_LIFTED)
        c->restrictions = RM_MARIADB_RESTRICTED;
    if (rm_mariadb_failure(reply) != NULL) {
        rm_conn_lost(&c->base, "the session cannot be cleaned");
        return;
    }
    rm_conn_enter(&c->base, RM_CONN_IDLE);
}

/* Resets the session, so that one application's variables, temporary tables, locks and current database do not
 * reach the next. If the settings name no database, nothing can undo a USE, so the connection is closed
 * instead. */
static void conn_clean(struct rm_mariadb_conn *c)
{
    char use[272];
    const char *const sql[] = {c->rm->dialect->restore_sql, use};

    snprintf(use, sizeof use, "USE `%.256s`", c->rm->settings.dbname);
    rm_conn_enter(&c->base, RM_CONN_CLEANING);
    c->own.replied = clean_replied;
    c->op = &c->own;
    rm_mariadb_send_reset(c, sql, 2);
}

static void level_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                          const struct rm_mariadb_reply *reply)
{
    (void)op;
    c->base.broken = c->base.broken || !rm_mariadb_all_done(reply, 1);
    rm_conn_enter(&c->base, RM_CONN_IDLE);
}

/* Undoes SET TRANSACTION. A statement that gives up on a table's lock begins no transaction, so its isolation
 * level would apply to the next branch. */
static void conn_forget_level(struct rm_mariadb_conn *c)
{
    rm_conn_enter(&c->base, RM_CONN_CLEANING);
    c->is_before_stale = true;
    c->own.replied = level_replied;
    c->op = &c->own;
    rm_mariadb_send(c, (const char *const[]){"COMMIT AND NO CHAIN NO RELEASE"}, 1, false);
}

void rm_mariadb_conn_release(struct rm_mariadb_conn *c, bool clean)
{
    c->is_before_stale = true;
    rm_mariadb_conn_release_counted(c, clean);
}

void rm_mariadb_conn_release_counted(struct rm_mariadb_conn *c, bool clean)
{
    assert(c->base.state == RM_CONN_WORKING && !c->in_flight);
    c->base.broken = c->base.broken || c->cancelled || rm_mariadb_result_limit_has_large_buffer(c) ||
                     (!clean && c->rm->settings.dbname == NULL);
    if (c->base.broken || (clean && !c->gave_up))
        rm_conn_enter(&c->base, RM_CONN_IDLE);
    else if (clean)
        conn_forget_level(c);
    else
        conn_clean(c);
    c->gave_up = false;
}

void rm_mariadb_conn_park(struct rm_mariadb_conn *c, const char *gid)
{
    assert(c->base.state == RM_CONN_WORKING && !c->in_flight);
    snprintf(c->gid, sizeof c->gid, "%s", gid);
    rm_conn_enter(&c->base, RM_CONN_PARKED);
}

bool rm_mariadb_conn_unpark(struct rm_mariadb *rm, const char *gid, struct rm_mariadb_operation *op)
{
    for (struct rm_conn *c = rm->pool.conns; c != NULL; c = c->next) {
        if (c->state == RM_CONN_PARKED && !c->broken && strcmp(((struct rm_mariadb_conn *)c)->gid, gid) == 0) {
            rm_conn_start(c, &op->base);
            return true;
        }
    }
    return false;
}

struct cancel {
    struct rm_mariadb_operation op; /* must be first, because it is cast to this struct */
    struct rm_cancel cancel;
};

static void cancel_start(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c)
{
    struct rm_cancel *k = &((struct cancel *)op)->cancel;
    char sql[48];
    const char *const batch[] = {sql};

    if (!rm_cancel_may_send(k, &c->base)) {
        rm_mariadb_conn_release(c, true);
        rm_cancel_end_attempt(k, NULL);
        return;
    }
    /* End the whole session if its connection is closed, because nothing else may roll the branch back. */
    snprintf(sql, sizeof sql, "KILL %s %" PRIu64, k->conn != NULL ? "QUERY" : "CONNECTION", k->session);
    rm_mariadb_send(c, batch, 1, false);
}

static void cancel_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                           const struct rm_mariadb_reply *reply)
{
    const struct rm_mariadb_result *failure = rm_mariadb_failure(reply);
    char error[TEXT_LIMIT + 1];

    rm_mariadb_error_text(failure, error, sizeof error);
    rm_mariadb_conn_release(c, true);
    rm_cancel_end_attempt(&((struct cancel *)op)->cancel, failure != NULL ? error : NULL);
}

static void cancel_dropped(struct rm_operation *op, int code, const char *text)
{
    (void)code;
    rm_cancel_retry(&((struct cancel *)op)->cancel, text);
}

/* The session belongs to the agent's own user, so KILL QUERY needs no further right. A proxy that greets with
 * numbers of its own may reuse the session after the connection has closed. */
void rm_mariadb_conn_cancel(struct rm_mariadb_conn *c)
{
    bool is_pooled = (uint32_t)mysql_thread_id(c->my) != (uint32_t)c->thread;
    struct cancel *k = calloc(1, sizeof *k);

    c->cancelled = true;
    if (k == NULL)
        return;
    *k = (struct cancel){
        .op = {.base.dropped = cancel_dropped, .start = cancel_start, .replied = cancel_replied},
        .cancel = {.op = &k->op.base, .session = c->thread, .certain_ms = is_pooled ? UINT64_MAX : 0}};
    rm_cancel_begin(&k->cancel, &c->base);
}

/* Questions: operations that send one request and report its result */

struct asked_question {
    struct rm_mariadb_operation op; /* must be first, because it is cast to this struct */
    const struct rm_mariadb_question *question;
    rm_text_cb done;
    void *arg;
};

static void question_start(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c)
{
    const struct asked_question *q = (struct asked_question *)op;

    if (q->question->send != NULL)
        q->question->send(c, q->arg);
    else
        rm_mariadb_send(c, q->question->sql, q->question->n_sql, false);
}

static void question_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                             const struct rm_mariadb_reply *reply)
{
    struct asked_question *q = (struct asked_question *)op;
    char error[TEXT_LIMIT + 1];

    rm_mariadb_conn_release(c, !q->question->changes_session);
    if (!q->question->answer(c, reply, q->done, q->arg)) {
        rm_mariadb_error_text(rm_mariadb_failure(reply), error, sizeof error);
        q->done(q->arg, NULL, error);
    }
    free(q);
}

static void question_dropped(struct rm_operation *op, int code, const char *text)
{
    struct asked_question *q = (struct asked_question *)op;

    (void)code;
    q->done(q->arg, NULL, text);
    free(q);
}

void rm_mariadb_ask(struct rm *rm, const struct rm_mariadb_question *question, rm_text_cb done, void *arg)
{
    struct asked_question *q = memory_require(1, sizeof *q, "an inquiry");

    *q = (struct asked_question){{.start = question_start, .replied = question_replied}, question, done, arg};
    q->op.base = (struct rm_operation){
        .may_wait = question->changes_session, .first = true, .dropped = question_dropped};
    rm_pool_submit(&rm_mariadb_of(rm)->pool, &q->op.base);
}
