/* rm_mariadb_work: executes a branch's statements; see rm_mariadb_work.h. */
#include "participant/mariadb/rm_mariadb_work.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "libtx/shared/db/mariadb_statement.h"
#include <string.h>

static struct maria_work *maria_work_of(struct maria_job *job)
{
    return (struct maria_work *)job;
}

/* Executing statements */

static void maria_work_columns(struct maria_job *job, const MYSQL_FIELD *fields, unsigned n)
{
    struct rm_caller *caller = &maria_work_of(job)->caller;

    caller->n_columns = (uint16_t)n;
    for (unsigned i = 0; i < n; i++)
        buf_put_str(&caller->cells, fields[i].name);
}

/* Collects one result row. Once the rows no longer fit into a message or into memory, the rest are dropped, and
 * the server is asked to stop. */
static void maria_work_row(struct maria_job *job, const char *const *values, const unsigned long *lengths,
                           unsigned n)
{
    struct maria_work *w = maria_work_of(job);
    struct rm_caller *caller = &w->caller;
    size_t room = caller->cells.cap;

    if (caller->refused != NULL)
        return;
    for (unsigned i = 0; i < n; i++)
        buf_put_value(&caller->cells, values[i], lengths[i]);
    rm_caller_count_row(caller);
    if (caller->cells.cap > room && rm_mariadb_flood_fills_memory(w->conn, caller->cells.cap))
        rm_caller_refuse_rows(caller, RM_MEMORY_TEXT);
    if (caller->refused != NULL)
        rm_mariadb_conn_cancel(w->conn);
}

static void maria_work_fail(struct maria_work *w, int code, const char *text)
{
    w->failed = true;
    snprintf(w->failure, sizeof w->failure, "a statement in this branch had failed: %.200s", text);
    rm_caller_answer_error(&w->caller, code, text, false);
}

static void maria_work_rows_result(struct maria_work *w, const struct maria_result *r)
{
    char text[TEXT_LIMIT + 1];

    if (w->caller.refused != NULL) {
        maria_work_fail(w, TX_ETOOBIG, w->caller.refused);
    } else if (r->error != 0) {
        rm_mariadb_error_text(r, text, sizeof text);
        maria_work_fail(w, TX_ESTATEMENT, text);
    } else {
        rm_caller_answer_rows(&w->caller, r->affected, NULL, false);
    }
}

static void maria_work_gone(struct maria_work *w, int code, const char *why)
{
    rm_mariadb_work_over(w);
    rm_caller_end_statement(&w->caller, code, why);
}

/* Handles a failed XA START. Usually the xid is taken, because the branch was prepared before a restart. */
static void maria_work_not_begun(struct maria_work *w, const struct maria_result *r)
{
    rm_mariadb_error_text(r, w->text, sizeof w->text);
    maria_work_gone(w, TX_EROLLBACK, w->text);
}

/* Reports the result of a statement that has left the branch open, or rolls back if the work was abandoned
 * meanwhile. */
static void maria_work_statement_over(struct maria_work *w)
{
    if (w->caller.abandoned) {
        rm_caller_answer_error(&w->caller, TX_EROLLBACK, "the branch was rolled back while the statement ran",
                               false);
        rm_mariadb_work_rollback(w, RM_WORK_ABANDONING);
        return;
    }
    w->phase = RM_WORK_READY;
    maria_work_rows_result(w, &w->result);
}

/* Asks whether the statement has ended the branch, if that is possible; otherwise reports its result. */
static void maria_work_check_branch(struct maria_work *w)
{
    if (mariadb_statement_executes_others(w->caller.statement.text) ||
        (w->result.error == 0 && !rm_mariadb_io_in_transaction(w->conn)))
        rm_mariadb_work_count(w, RM_WORK_CHECKING);
    else
        maria_work_statement_over(w);
}

/* Returns the number of the statement's first parameter that has an offset from UTC, or 0. */
static int maria_work_zoned(const struct maria_work *w)
{
    for (int i = 0; i < w->caller.statement.n_values; i++) {
        if (rm_value_type(&w->caller.statement, i) == TXN_ZONED_TIME)
            return i + 1;
    }
    return 0;
}

static void maria_work_executed(struct maria_work *w, const struct maria_reply *reply)
{
    const struct maria_result *last = &reply->results[reply->n - 1];
    bool begun = w->thread != 0;

    w->thread = w->conn->thread;
    w->since = w->conn->server_since;
    if (!begun && reply->n == 1) {
        maria_work_not_begun(w, last);
        return;
    }
    w->result = *last;
    w->asks_warnings = last->error == 0 && maria_work_zoned(w) != 0;
    if (w->asks_warnings) { /* the library does not report warnings that follow a prepared statement's rows */
        w->phase = RM_WORK_CHECKING;
        rm_mariadb_send(w->conn, (const char *const[]){"SELECT @@warning_count LIMIT 1"}, 1, false);
    } else {
        maria_work_check_branch(w);
    }
}

/* A string column keeps an offset. If the server reads the value as a time, it drops the offset with a warning.
 * In a procedure or compound statement, a later statement can clear that warning. */
static void maria_work_warned(struct maria_work *w, const struct maria_reply *reply)
{
    const struct maria_result *failed = rm_mariadb_failure(reply);

    w->asks_warnings = false;
    if (failed != NULL) {
        w->result = *failed;
    } else if (strcmp(rm_mariadb_text(reply, 0, 0), "0") != 0 ||
               mariadb_statement_executes_others(w->caller.statement.text)) {
        w->result.error = MARIADB_WRONG_ARGUMENTS;
        snprintf(w->result.text, sizeof w->result.text,
                 "parameter %d may have lost its offset from UTC: MariaDB's times have none, and the "
                 "statement raised a warning or can hide one. Convert it, and pass it without an offset",
                 maria_work_zoned(w));
    }
    maria_work_check_branch(w);
}

/* The message for a branch that the server has rolled back while a procedure hid the error. */
#define WORK_VICTIM_TEXT                                                                                      \
    "the server has rolled the branch back within the statement: it was the victim of a deadlock, or waited " \
    "too long for a lock; retry the transaction"

static void maria_work_checked(struct maria_work *w, const struct maria_reply *reply)
{
    const struct maria_result *failed = rm_mariadb_failure(reply);
    struct maria_counters now;

    if (failed != NULL &&
        failed->error == MARIADB_INTERRUPTED) { /* a late KILL QUERY hit this check, so repeat it */
        rm_mariadb_work_count(w, RM_WORK_CHECKING);
    } else if (!rm_mariadb_counters(reply, 0, &now) || now.xa_ends != w->conn->before.xa_ends) {
        w->conn->base.broken = true; /* later statements would not belong to this branch */
        maria_work_gone(w, TX_EHEURISTIC, RM_ENDED_TEXT);
    } else if (w->result.error == 0 && !rm_mariadb_io_in_transaction(w->conn)) {
        w->conn->base.broken = true;
        maria_work_gone(w, TX_EROLLBACK, WORK_VICTIM_TEXT);
    } else {
        maria_work_statement_over(w);
    }
}

static void maria_work_start(struct maria_job *job, struct maria_conn *c)
{
    struct maria_work *w = maria_work_of(job);
    char sql[XA_XID_SQL_SIZE + 16];

    w->conn = c;
    w->phase = RM_WORK_EXECUTING;
    snprintf(sql, sizeof sql, "XA START %s", w->xid);
    rm_mariadb_send_statement(c, sql, &w->caller.statement);
}

int rm_mariadb_work_exec(struct rm_work *work, const struct rm_statement *s, rm_rows_cb done, void *arg,
                         struct tx_error *e)
{
    struct maria_work *w = (struct maria_work *)work;

    assert(w->phase == RM_WORK_NEW || w->phase == RM_WORK_READY);
    if (mariadb_statement_ends_transaction(s->text))
        return err_set(
            e, TX_EREFUSED,
            "transactions are begun and ended by the coordinator; leave XA, BEGIN, COMMIT and ROLLBACK "
            "to it (savepoints are allowed)");
    if (w->failed)
        return err_set(e, TX_ESTATEMENT, "roll back: %s", w->failure);
    if (rm_caller_keep_statement(&w->caller, s, e) != TX_OK)
        return TX_ENOMEM;
    rm_caller_expect_rows(&w->caller, done, arg);
    if (w->phase == RM_WORK_NEW) {
        w->phase = RM_WORK_WAITING;
        rm_pool_submit(&w->rm->pool, &w->job.base);
        return TX_OK;
    }
    w->phase = RM_WORK_EXECUTING;
    rm_mariadb_send_statement(w->conn, NULL, &w->caller.statement);
    return TX_OK;
}

/* Callbacks for the connection pool */

/* Whether a statement is under way that may have ended the branch, and the agent has not checked that yet. */
static bool maria_work_is_unchecked(const struct maria_work *w, enum rm_work_phase phase)
{
    return phase == RM_WORK_CHECKING ||
           (phase == RM_WORK_EXECUTING && mariadb_statement_executes_others(w->caller.statement.text));
}

static void maria_work_dropped(struct rm_job *job, int code, const char *text)
{
    struct maria_work *w = (struct maria_work *)job;
    enum rm_work_phase phase = w->phase;

    w->conn = NULL;
    w->phase = RM_WORK_OVER;
    if (maria_work_is_unchecked(w, phase)) {
        snprintf(w->text, sizeof w->text, RM_UNCHECKED_TEXT ": %.100s", text);
        rm_caller_end_statement(&w->caller, TX_EHAZARD, w->text);
        return;
    }
    /* XA PREPARE or XA COMMIT can take effect despite an error. The answer to XA ROLLBACK would have shown
     * whether it did, but that answer is lost. */
    if (phase == RM_WORK_REFUSING)
        rm_caller_answer(&w->caller,
                         w->sent && (w->caller.proof[0] != '\0' || !w->caller.proved) ? RM_UNKNOWN : RM_REFUSED,
                         text, rm_caller_proof(&w->caller));
    else
        rm_caller_answer_dropped(&w->caller, phase, code, text);
}

static void maria_work_replied(struct maria_job *job, struct maria_conn *c, const struct maria_reply *reply)
{
    struct maria_work *w = maria_work_of(job);

    (void)c;
    if (w->phase == RM_WORK_EXECUTING)
        maria_work_executed(w, reply);
    else if (w->phase == RM_WORK_CHECKING && w->asks_warnings)
        maria_work_warned(w, reply);
    else if (w->phase == RM_WORK_CHECKING)
        maria_work_checked(w, reply);
    else
        rm_mariadb_vote_replied(w, reply);
}

struct rm_work *rm_mariadb_work_begin(struct rm *rm, const char *gid, void (*lost)(void *arg, const char *why),
                                      void *arg)
{
    struct maria_work *w = calloc(1, sizeof *w);

    if (w == NULL)
        return NULL;
    w->job.base.is_long_running = true;
    w->job.base.gid = w->gid;
    w->job.start = maria_work_start;
    w->job.replied = maria_work_replied;
    w->job.base.dropped = maria_work_dropped;
    w->job.columns = maria_work_columns;
    w->job.row = maria_work_row;
    w->rm = maria_rm_of(rm);
    w->caller.lost = lost;
    w->caller.lost_arg = arg;
    snprintf(w->gid, sizeof w->gid, "%s", gid);
    rm_mariadb_xid(gid, w->xid);
    rm_mariadb_key(gid, w->key);
    return (struct rm_work *)w;
}

void rm_mariadb_work_end(struct rm_work *work)
{
    struct maria_work *w = (struct maria_work *)work;

    assert(w->phase == RM_WORK_OVER || w->phase == RM_WORK_NEW);
    rm_caller_release(&w->caller);
    free(w);
}

uint64_t rm_mariadb_work_thread(const struct rm_work *work, uint64_t *server_since)
{
    const struct maria_work *w = (const struct maria_work *)work;

    *server_since = w->since;
    return w->thread;
}
