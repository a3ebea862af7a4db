/* exec: a branch's work on its MariaDB connection, from the first statement to the vote; see
 * driver.h.
 *
 *   exec … exec ─┬─▶ prepare:  count writes ─▶ none: XA END, XA COMMIT ONE PHASE (read-only)
 *    (XA START)  │                          └▶ receipt, XA END, XA PREPARE; the connection is parked
 *                ├─▶ prove:    count writes ─▶ receipt ─▶ one phase: XA END, XA COMMIT ONE PHASE; or, if the
 *                │             server does not force that to the disk, XA END, XA PREPARE, XA COMMIT
 *                └─▶ abandon:  XA END, XA ROLLBACK
 *
 * If the connection breaks before XA PREPARE or XA COMMIT was sent, the branch is certainly rolled back; later
 * its outcome is unknown.
 *
 * The server would prepare a branch even after one of its statements has failed. So after a failure the work
 * accepts no other statement, and votes no.
 */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/mariadb_statement.h"
#include "participant/mariadb/driver.h"
#include "participant/rm/branch.h"

struct maria_branch {
    struct maria_job job; /* must be first, because it is cast to this struct */
    struct maria_rm *rm;
    struct maria_conn *conn; /* NULL while the work has no connection */
    enum rm_branch_phase phase;
    bool failed;        /* a statement has failed */
    bool sent;          /* XA PREPARE or XA COMMIT may have taken effect */
    bool prepares;      /* a one-phase commit must prepare first, or a crash could undo it */
    bool asks_warnings; /* RM_BRANCH_CHECKING: the query in flight counts the statement's warnings */
    struct rm_caller caller;
    /* The session's id and the server's start time. They are kept after the connection is gone, so that look()
     * can ask whether the session still exists. */
    uint64_t thread, since;
    char gid[GID_SIZE], xid[XA_XID_SQL_SIZE], key[MARIA_RECEIPT_SIZE];
    char text[TEXT_LIMIT + 1];
    struct maria_result result;   /* the result of the application's most recent statement */
    char failure[TEXT_LIMIT + 1]; /* the error of the statement or evidence that set `failed` */
};

static struct maria_branch *maria_branch_of(struct maria_job *job)
{
    return (struct maria_branch *)job;
}

/* Ends the work, and gives its connection back. */
static void rm_mariadb_branch_over(struct maria_branch *w)
{
    struct maria_conn *c = w->conn;

    w->phase = RM_BRANCH_OVER;
    w->conn = NULL;
    if (c != NULL)
        rm_mariadb_conn_release(c, false);
}

/* Sending XA commands */

/* Sends XA END and the command that ends the branch. */
static void maria_branch_send_end(struct maria_branch *w, enum rm_branch_phase phase, bool commit)
{
    char end[XA_XID_SQL_SIZE + 16], sql[XA_XID_SQL_SIZE + 32];
    const char *const batch[] = {end, sql};

    snprintf(end, sizeof end, "XA END %s", w->xid);
    snprintf(sql, sizeof sql, commit ? "XA COMMIT %s ONE PHASE" : "XA ROLLBACK %s", w->xid);
    w->phase = phase;
    rm_mariadb_send(w->conn, batch, 2, !commit);
}

/* Sends the rollback, with a time limit. `phase`: RM_BRANCH_REFUSING or RM_BRANCH_ABANDONING.
 *
 * XA END fails if it was sent before, or if the server has rolled the branch back. The answer to XA ROLLBACK
 * shows what happened. */
static void rm_mariadb_branch_rollback(struct maria_branch *w, enum rm_branch_phase phase)
{
    w->job.base.deadline_ms = rm_pool_now(&w->rm->pool) + RM_ABANDON_TIMEOUT_MS;
    maria_branch_send_end(w, phase, false);
}

static void maria_branch_commit(struct maria_branch *w, enum rm_branch_phase phase)
{
    w->sent = true;
    maria_branch_send_end(w, phase, true);
}

/* Builds the SQL that inserts the receipt of a branch that will be prepared. */
static void maria_branch_receipt(const struct maria_branch *w, char sql[XA_RECEIPT_SQL_SIZE])
{
    struct txid id;
    unsigned branch;

    if (!gid_parse(w->gid, &id, &branch))
        abort();
    xa_xid_receipt(&id, branch, sql);
}

/* Does a one-phase commit as XA PREPARE and XA COMMIT in one request. It also writes the receipt that every
 * prepared branch has, because the branch stays prepared if the connection breaks before XA COMMIT. */
static void maria_branch_commit_prepared(struct maria_branch *w)
{
    char receipt[XA_RECEIPT_SQL_SIZE], sql[XA_RECEIPT_SQL_SIZE + 3 * XA_XID_SQL_SIZE + 64];
    const char *const batch[] = {sql};

    maria_branch_receipt(w, receipt);
    snprintf(sql, sizeof sql, "BEGIN NOT ATOMIC %s; XA END %s; XA PREPARE %s; XA COMMIT %s; END", receipt,
             w->xid, w->xid, w->xid);
    w->sent = true;
    w->phase = RM_BRANCH_COMMITTING;
    rm_mariadb_send(w->conn, batch, 1, false);
}

/* Enters `phase`, and asks for the session's counters. */
static void rm_mariadb_branch_count(struct maria_branch *w, enum rm_branch_phase phase)
{
    const char *const sql[] = {MARIA_COUNTERS_SQL};

    w->phase = phase;
    rm_mariadb_send(w->conn, sql, 1, false);
}

/* Notes why the prepare or commit fails, and sends XA ROLLBACK. maria_branch_refused() then answers. */
static void maria_branch_refuse(struct maria_branch *w, const struct maria_result *r, const char *text)
{
    if (text == NULL)
        rm_mariadb_error_text(r, w->text, sizeof w->text);
    else
        snprintf(w->text, sizeof w->text, "%s", text);
    rm_mariadb_branch_rollback(w, RM_BRANCH_REFUSING);
}

/* Whether the reply to XA ROLLBACK shows that the branch is rolled back, by this command or earlier. */
static bool maria_branch_is_rolled_back(const struct maria_reply *reply)
{
    unsigned error = reply->n == 2 ? reply->results[1].error : 1;

    return mariadb_is_rolled_back(error) || error == MARIADB_NOTA;
}

/* Reports a failed prepare or commit once XA ROLLBACK has answered. Even if that failed, the server rolls an
 * unprepared branch back when the session ends. But if XA PREPARE was sent, an error leaves the outcome
 * unknown: even XAER_NOTA can mean that the branch is prepared and detached from this session. */
static void maria_branch_refused(struct maria_branch *w, const struct maria_reply *reply)
{
    bool ended = maria_branch_is_rolled_back(reply),
         sure = !w->sent || (ended && reply->results[1].error != MARIADB_NOTA);

    w->conn->base.broken = w->conn->base.broken || !ended || !sure;
    rm_mariadb_branch_over(w);
    rm_caller_answer(&w->caller, sure ? RM_REFUSED : RM_UNKNOWN, w->text,
                     sure ? NULL : rm_caller_evidence(&w->caller));
}

static void maria_branch_abandoned(struct maria_branch *w, const struct maria_reply *reply)
{
    w->conn->base.broken = w->conn->base.broken || !maria_branch_is_rolled_back(reply);
    rm_mariadb_branch_over(w);
    rm_caller_answer(&w->caller, RM_DONE, NULL, NULL);
}

/* Preparing */

void rm_mariadb_branch_prepare(struct rm_branch *work, const char *gid, rm_answer_cb done, void *arg)
{
    struct maria_branch *w = (struct maria_branch *)work;

    assert(w->phase == RM_BRANCH_READY && strcmp(gid, w->gid) == 0);
    w->caller.done = done;
    w->caller.arg = arg;
    if (w->failed)
        maria_branch_refuse(w, NULL, w->failure);
    else
        rm_mariadb_branch_count(w, RM_BRANCH_ASKING);
}

static void maria_branch_send_prepare(struct maria_branch *w)
{
    char receipt[XA_RECEIPT_SQL_SIZE], end[XA_XID_SQL_SIZE + 16], prepare[XA_XID_SQL_SIZE + 16];
    const char *const sql[] = {receipt, end, prepare};

    maria_branch_receipt(w, receipt);
    snprintf(end, sizeof end, "XA END %s", w->xid);
    snprintf(prepare, sizeof prepare, "XA PREPARE %s", w->xid);
    w->phase = RM_BRANCH_PREPARING;
    w->sent = true;
    rm_mariadb_send(w->conn, sql, 3, false);
}

static void maria_branch_counted(struct maria_branch *w, const struct maria_reply *reply)
{
    struct maria_counters now;

    if (!rm_mariadb_counters(reply, 0, &now))
        maria_branch_refuse(w, rm_mariadb_failure(reply), NULL);
    else if (now.writes == w->conn->before.writes)
        maria_branch_commit(w, RM_BRANCH_COMMITTING_READS);
    else
        maria_branch_send_prepare(w);
}

static void maria_branch_prepared(struct maria_branch *w, const struct maria_reply *reply)
{
    struct maria_conn *c = w->conn;

    if (!rm_mariadb_all_done(reply, 3)) {
        w->sent = reply->n == 3;
        maria_branch_refuse(w, rm_mariadb_failure(reply), NULL);
        return;
    }
    snprintf(w->caller.evidence, sizeof w->caller.evidence, "thread=%" PRIu64, c->thread);
    w->conn = NULL;
    rm_mariadb_conn_park(c, w->gid);
    rm_mariadb_branch_over(w);
    rm_caller_answer(&w->caller, RM_DONE, NULL, w->caller.evidence);
}

static void maria_branch_read_committed(struct maria_branch *w, const struct maria_reply *reply)
{
    w->sent = false; /* the branch wrote nothing, so its outcome doesn't matter */
    if (!rm_mariadb_all_done(reply, 2)) {
        maria_branch_refuse(w, rm_mariadb_failure(reply), NULL);
        return;
    }
    rm_mariadb_branch_over(w);
    rm_caller_answer(&w->caller, RM_READ_ONLY, NULL, NULL);
}

/* Committing in one phase */

void rm_mariadb_branch_prove(struct rm_branch *work, rm_answer_cb done, void *arg)
{
    struct maria_branch *w = (struct maria_branch *)work;

    assert(w->phase == RM_BRANCH_READY);
    w->caller.proved_done = done;
    w->caller.proved_arg = arg;
    rm_mariadb_branch_count(w, RM_BRANCH_COUNTING);
}

static void maria_branch_send_receipt(struct maria_branch *w)
{
    char sql[sizeof w->key + MARIA_RECEIPT_SQL_SIZE];
    const char *const batch[] = {sql};

    rm_mariadb_receipt_one_phase(w->key, sql, sizeof sql);
    w->phase = RM_BRANCH_PROVING;
    rm_mariadb_send(w->conn, batch, 1, false);
}

/* Reports that prove() has failed. After that the work can only be abandoned. */
static void maria_branch_not_proved(struct maria_branch *w, const struct maria_result *r)
{
    if (!w->failed)
        rm_mariadb_error_text(r, w->failure, sizeof w->failure);
    snprintf(w->text, sizeof w->text, "%s", w->failure);
    w->failed = true;
    w->phase = RM_BRANCH_READY;
    rm_caller_answer_evidence(&w->caller, RM_REFUSED, w->text);
}

static bool maria_branch_abandons(struct maria_branch *w)
{
    if (!w->caller.abandoned)
        return false;
    rm_caller_answer_evidence(&w->caller, RM_REFUSED, "the branch was rolled back meanwhile");
    rm_mariadb_branch_rollback(w, RM_BRANCH_ABANDONING);
    return true;
}

static void maria_branch_prove_counted(struct maria_branch *w, const struct maria_reply *reply)
{
    struct maria_counters now;

    if (maria_branch_abandons(w))
        return;
    if (w->failed || !rm_mariadb_counters(reply, 0, &now)) {
        maria_branch_not_proved(w, rm_mariadb_failure(reply));
        return;
    }
    if (now.writes != w->conn->before.writes) {
        maria_branch_send_receipt(w);
        return;
    }
    w->phase = RM_BRANCH_READY;
    w->prepares = false;
    w->caller.evidence[0] = '\0';
    rm_caller_answer_evidence(&w->caller, RM_DONE, NULL);
}

static void maria_branch_receipt_written(struct maria_branch *w, const struct maria_reply *reply)
{
    const char *at = rm_mariadb_value(reply, 0, 0), *forced = rm_mariadb_value(reply, 0, 1);

    if (maria_branch_abandons(w))
        return;
    if (at == NULL || forced == NULL) {
        maria_branch_not_proved(w, rm_mariadb_failure(reply));
        return;
    }
    w->phase = RM_BRANCH_READY;
    w->prepares = strcmp(forced, "1") != 0;
    snprintf(w->caller.evidence, sizeof w->caller.evidence, "receipt=%.*s at=%.10s", (int)strlen(w->key) - 3,
             w->key + 2, at);
    rm_caller_answer_evidence(&w->caller, RM_DONE, NULL);
}

void rm_mariadb_branch_one_phase(struct rm_branch *work, rm_answer_cb done, void *arg)
{
    struct maria_branch *w = (struct maria_branch *)work;

    assert(w->phase == RM_BRANCH_READY && w->caller.proved);
    w->caller.done = done;
    w->caller.arg = arg;
    if (w->prepares)
        maria_branch_commit_prepared(w);
    else
        maria_branch_commit(w, RM_BRANCH_COMMITTING);
}

static void maria_branch_one_committed(struct maria_branch *w, const struct maria_reply *reply)
{
    unsigned statements = w->prepares ? 1 : 2;

    if (!rm_mariadb_all_done(reply, statements)) {
        w->sent = reply->n == statements;
        maria_branch_refuse(w, rm_mariadb_failure(reply), NULL);
        return;
    }
    rm_mariadb_branch_over(w);
    rm_caller_answer(&w->caller, RM_DONE, NULL, rm_caller_evidence(&w->caller));
}

/* Rolling back abandoned work */

void rm_mariadb_branch_abandon(struct rm_branch *work, rm_answer_cb done, void *arg)
{
    struct maria_branch *w = (struct maria_branch *)work;

    w->caller.done = done;
    w->caller.arg = arg;
    w->caller.abandoned = true;
    switch (w->phase) {
    case RM_BRANCH_READY:
        rm_mariadb_branch_rollback(w, RM_BRANCH_ABANDONING);
        return;
    case RM_BRANCH_WAITING:
        rm_pool_withdraw(&w->rm->pool, &w->job.base);
        return;
    case RM_BRANCH_EXECUTING:
        w->job.base.deadline_ms = rm_pool_now(&w->rm->pool) + RM_ABANDON_TIMEOUT_MS;
        rm_mariadb_conn_cancel(w->conn);
        return;
    case RM_BRANCH_CHECKING: /* a short query is in flight, so there is no need to cancel it */
    case RM_BRANCH_COUNTING:
    case RM_BRANCH_PROVING:
        w->job.base.deadline_ms = rm_pool_now(&w->rm->pool) + RM_ABANDON_TIMEOUT_MS;
        return;
    default:
        assert(false && "abandoned in this phase");
    }
}

/* Takes the reply in any phase except RM_BRANCH_EXECUTING and RM_BRANCH_CHECKING. */
static void rm_mariadb_vote_replied(struct maria_branch *w, const struct maria_reply *reply)
{
    static void (*const replied[])(struct maria_branch *, const struct maria_reply *) = {
        [RM_BRANCH_ASKING] = maria_branch_counted,
        [RM_BRANCH_PREPARING] = maria_branch_prepared,
        [RM_BRANCH_COMMITTING_READS] = maria_branch_read_committed,
        [RM_BRANCH_COUNTING] = maria_branch_prove_counted,
        [RM_BRANCH_PROVING] = maria_branch_receipt_written,
        [RM_BRANCH_COMMITTING] = maria_branch_one_committed,
        [RM_BRANCH_REFUSING] = maria_branch_refused,
        [RM_BRANCH_ABANDONING] = maria_branch_abandoned,
        [RM_BRANCH_OVER] = NULL,
    };

    assert(replied[w->phase] != NULL);
    replied[w->phase](w, reply);
}

/* Executing statements */

static void maria_branch_columns(struct maria_job *job, const MYSQL_FIELD *fields, unsigned n)
{
    struct rm_caller *caller = &maria_branch_of(job)->caller;

    caller->n_columns = (uint16_t)n;
    for (unsigned i = 0; i < n; i++)
        buf_put_str(&caller->cells, fields[i].name);
}

/* Collects one result row. Once the rows no longer fit into a message or into memory, the rest are dropped, and
 * the server is asked to stop. */
static void maria_branch_row(struct maria_job *job, const char *const *values, const unsigned long *lengths,
                             unsigned n)
{
    struct maria_branch *w = maria_branch_of(job);
    struct rm_caller *caller = &w->caller;
    size_t room = caller->cells.cap;

    if (caller->refused != NULL)
        return;
    for (unsigned i = 0; i < n; i++)
        buf_put_value(&caller->cells, values[i], lengths[i]);
    rm_caller_count_row(caller);
    if (caller->cells.cap > room && rm_mariadb_result_limit_fills_memory(w->conn, caller->cells.cap))
        rm_caller_refuse_rows(caller, RM_MEMORY_TEXT);
    if (caller->refused != NULL)
        rm_mariadb_conn_cancel(w->conn);
}

static void maria_branch_fail(struct maria_branch *w, int code, const char *text)
{
    w->failed = true;
    snprintf(w->failure, sizeof w->failure, "a statement in this branch had failed: %.200s", text);
    rm_caller_answer_error(&w->caller, code, text, false);
}

static void maria_branch_rows_result(struct maria_branch *w, const struct maria_result *r)
{
    char text[TEXT_LIMIT + 1];

    if (w->caller.refused != NULL) {
        maria_branch_fail(w, TX_ETOOBIG, w->caller.refused);
    } else if (r->error != 0) {
        rm_mariadb_error_text(r, text, sizeof text);
        maria_branch_fail(w, TX_ESTATEMENT, text);
    } else {
        rm_caller_answer_rows(&w->caller, r->affected, NULL, false);
    }
}

static void maria_branch_gone(struct maria_branch *w, int code, const char *why)
{
    rm_mariadb_branch_over(w);
    rm_caller_end_statement(&w->caller, code, why);
}

/* Handles a failed XA START. Usually the xid is taken, because the branch was prepared before a restart. */
static void maria_branch_not_begun(struct maria_branch *w, const struct maria_result *r)
{
    rm_mariadb_error_text(r, w->text, sizeof w->text);
    maria_branch_gone(w, TX_EROLLBACK, w->text);
}

/* Reports the result of a statement that has left the branch open, or rolls back if the work was abandoned
 * meanwhile. */
static void maria_branch_statement_over(struct maria_branch *w)
{
    if (w->caller.abandoned) {
        rm_caller_answer_error(&w->caller, TX_EROLLBACK, "the branch was rolled back while the statement ran",
                               false);
        rm_mariadb_branch_rollback(w, RM_BRANCH_ABANDONING);
        return;
    }
    w->phase = RM_BRANCH_READY;
    maria_branch_rows_result(w, &w->result);
}

/* Asks whether the statement has ended the branch, if that is possible; otherwise reports its result. */
static void maria_branch_check_branch(struct maria_branch *w)
{
    if (mariadb_statement_executes_others(w->caller.statement.text) ||
        (w->result.error == 0 && !rm_mariadb_io_in_transaction(w->conn)))
        rm_mariadb_branch_count(w, RM_BRANCH_CHECKING);
    else
        maria_branch_statement_over(w);
}

/* Returns the number of the statement's first parameter that has an offset from UTC, or 0. */
static int maria_branch_zoned(const struct maria_branch *w)
{
    for (int i = 0; i < w->caller.statement.n_values; i++) {
        if (rm_value_type(&w->caller.statement, i) == TXN_ZONED_TIME)
            return i + 1;
    }
    return 0;
}

static void maria_branch_executed(struct maria_branch *w, const struct maria_reply *reply)
{
    const struct maria_result *last = &reply->results[reply->n - 1];
    bool begun = w->thread != 0;

    w->thread = w->conn->thread;
    w->since = w->conn->server_since;
    if (!begun && reply->n == 1) {
        maria_branch_not_begun(w, last);
        return;
    }
    w->result = *last;
    w->asks_warnings = last->error == 0 && maria_branch_zoned(w) != 0;
    if (w->asks_warnings) { /* the library does not report warnings that follow a prepared statement's rows */
        w->phase = RM_BRANCH_CHECKING;
        rm_mariadb_send(w->conn, (const char *const[]){"SELECT @@warning_count LIMIT 1"}, 1, false);
    } else {
        maria_branch_check_branch(w);
    }
}

/* A string column keeps an offset. If the server reads the value as a time, it drops the offset with a warning.
 * In a procedure or compound statement, a later statement can clear that warning. */
static void maria_branch_warned(struct maria_branch *w, const struct maria_reply *reply)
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
                 maria_branch_zoned(w));
    }
    maria_branch_check_branch(w);
}

/* The message for a branch that the server has rolled back while a procedure hid the error. */
#define WORK_VICTIM_TEXT                                                                                      \
    "the server has rolled the branch back within the statement: it was the victim of a deadlock, or waited " \
    "too long for a lock; retry the transaction"

static void maria_branch_checked(struct maria_branch *w, const struct maria_reply *reply)
{
    const struct maria_result *failed = rm_mariadb_failure(reply);
    struct maria_counters now;

    if (failed != NULL &&
        failed->error == MARIADB_INTERRUPTED) { /* a late KILL QUERY hit this check, so repeat it */
        rm_mariadb_branch_count(w, RM_BRANCH_CHECKING);
    } else if (!rm_mariadb_counters(reply, 0, &now) || now.xa_ends != w->conn->before.xa_ends) {
        w->conn->base.broken = true; /* later statements would not belong to this branch */
        maria_branch_gone(w, TX_EHEURISTIC, RM_ENDED_TEXT);
    } else if (w->result.error == 0 && !rm_mariadb_io_in_transaction(w->conn)) {
        w->conn->base.broken = true;
        maria_branch_gone(w, TX_EROLLBACK, WORK_VICTIM_TEXT);
    } else {
        maria_branch_statement_over(w);
    }
}

static void maria_branch_start(struct maria_job *job, struct maria_conn *c)
{
    struct maria_branch *w = maria_branch_of(job);
    char sql[XA_XID_SQL_SIZE + 16];

    w->conn = c;
    w->phase = RM_BRANCH_EXECUTING;
    snprintf(sql, sizeof sql, "XA START %s", w->xid);
    rm_mariadb_send_statement(c, sql, &w->caller.statement);
}

int rm_mariadb_branch_exec(struct rm_branch *work, const struct rm_statement *s, rm_rows_cb done, void *arg,
                           struct tx_error *e)
{
    struct maria_branch *w = (struct maria_branch *)work;

    assert(w->phase == RM_BRANCH_NEW || w->phase == RM_BRANCH_READY);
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
    if (w->phase == RM_BRANCH_NEW) {
        w->phase = RM_BRANCH_WAITING;
        rm_pool_submit(&w->rm->pool, &w->job.base);
        return TX_OK;
    }
    w->phase = RM_BRANCH_EXECUTING;
    rm_mariadb_send_statement(w->conn, NULL, &w->caller.statement);
    return TX_OK;
}

/* Callbacks for the connection pool */

/* Whether a statement is under way that may have ended the branch, and the agent has not checked that yet. */
static bool maria_branch_is_unchecked(const struct maria_branch *w, enum rm_branch_phase phase)
{
    return phase == RM_BRANCH_CHECKING ||
           (phase == RM_BRANCH_EXECUTING && mariadb_statement_executes_others(w->caller.statement.text));
}

static void maria_branch_dropped(struct rm_job *job, int code, const char *text)
{
    struct maria_branch *w = (struct maria_branch *)job;
    enum rm_branch_phase phase = w->phase;

    w->conn = NULL;
    w->phase = RM_BRANCH_OVER;
    if (maria_branch_is_unchecked(w, phase)) {
        snprintf(w->text, sizeof w->text, RM_UNCHECKED_TEXT ": %.100s", text);
        rm_caller_end_statement(&w->caller, TX_EHAZARD, w->text);
        return;
    }
    /* XA PREPARE or XA COMMIT can take effect despite an error. The answer to XA ROLLBACK would have shown
     * whether it did, but that answer is lost. */
    if (phase == RM_BRANCH_REFUSING)
        rm_caller_answer(&w->caller,
                         w->sent && (w->caller.evidence[0] != '\0' || !w->caller.proved) ? RM_UNKNOWN
                                                                                         : RM_REFUSED,
                         text, rm_caller_evidence(&w->caller));
    else
        rm_caller_answer_dropped(&w->caller, phase, code, text);
}

static void maria_branch_replied(struct maria_job *job, struct maria_conn *c, const struct maria_reply *reply)
{
    struct maria_branch *w = maria_branch_of(job);

    (void)c;
    if (w->phase == RM_BRANCH_EXECUTING)
        maria_branch_executed(w, reply);
    else if (w->phase == RM_BRANCH_CHECKING && w->asks_warnings)
        maria_branch_warned(w, reply);
    else if (w->phase == RM_BRANCH_CHECKING)
        maria_branch_checked(w, reply);
    else
        rm_mariadb_vote_replied(w, reply);
}

struct rm_branch *rm_mariadb_branch_begin(struct rm *rm, const char *gid,
                                          void (*lost)(void *arg, const char *why), void *arg)
{
    struct maria_branch *w = calloc(1, sizeof *w);

    if (w == NULL)
        return NULL;
    w->job.base.is_long_running = true;
    w->job.base.gid = w->gid;
    w->job.start = maria_branch_start;
    w->job.replied = maria_branch_replied;
    w->job.base.dropped = maria_branch_dropped;
    w->job.columns = maria_branch_columns;
    w->job.row = maria_branch_row;
    w->rm = maria_rm_of(rm);
    w->caller.lost = lost;
    w->caller.lost_arg = arg;
    snprintf(w->gid, sizeof w->gid, "%s", gid);
    rm_mariadb_xid(gid, w->xid);
    rm_mariadb_key(gid, w->key);
    return (struct rm_branch *)w;
}

void rm_mariadb_branch_end(struct rm_branch *work)
{
    struct maria_branch *w = (struct maria_branch *)work;

    assert(w->phase == RM_BRANCH_OVER || w->phase == RM_BRANCH_NEW);
    rm_caller_release(&w->caller);
    free(w);
}

uint64_t rm_mariadb_branch_thread(const struct rm_branch *work, uint64_t *server_since)
{
    const struct maria_branch *w = (const struct maria_branch *)work;

    *server_since = w->since;
    return w->thread;
}
