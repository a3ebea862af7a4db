/* rm_mariadb_work: a branch's work on its MariaDB connection, from the first statement to the vote; see
 * rm_mariadb_impl.h.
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

#include "participant/mariadb/connection/rm_mariadb_impl.h"

enum maria_work_phase {
    MARIA_IN_NEW,
    MARIA_IN_WAITING,     /* for a connection */
    MARIA_IN_READY,       /* between statements */
    MARIA_IN_EXECUTING,   /* executing a statement */
    MARIA_IN_CHECKING,    /* after a statement that executes others: asks whether they have ended the branch */
    MARIA_IN_COUNTING,    /* prepare: asks whether the branch has written */
    MARIA_IN_PREPARE,     /* receipt, XA END and XA PREPARE are sent */
    MARIA_IN_READ_COMMIT, /* the branch wrote nothing: its end is sent */
    MARIA_IN_PROVE_COUNTING, /* one phase: asks whether the branch has written */
    MARIA_IN_PROVING,        /* one phase: the receipt is sent */
    MARIA_IN_ONE_COMMIT,     /* one phase: XA COMMIT is sent */
    MARIA_IN_REFUSING,       /* prepare or commit in one phase has failed: XA ROLLBACK is sent */
    MARIA_IN_ABANDONING,     /* XA ROLLBACK is sent */
    MARIA_IN_OVER,           /* has no connection any more */
};

struct rm_work {
    struct maria_job job; /* must be first, because it is cast to this struct */
    struct rm *rm;
    struct maria_conn *conn; /* NULL: it has none */
    enum maria_work_phase phase;
    bool failed;    /* a statement has failed */
    bool sent;      /* XA PREPARE or XA COMMIT may have taken effect */
    bool abandoned; /* during a statement or prove(): XA ROLLBACK comes next */
    bool proved;    /* `proof` is valid for a commit in one phase */
    bool prepares;  /* one phase: the branch must be prepared first, or a crash could undo its commit */
    void (*lost)(void *arg, const char *why);
    void *lost_arg;
    rm_rows_cb rows_done;
    void *rows_arg;
    rm_answer_cb done, proved_done; /* two, because abandon() can come during prove() */
    void *arg, *proved_arg;
    struct rm_statement statement; /* a copy, while it waits or runs */
    void *statement_memory;
    struct maria_rows rows;
    /* These outlive the connection, so that look() can ask whether the session still exists. */
    uint64_t thread, since;
    char gid[GID_SIZE], xid[XA_XID_SQL_SIZE], key[MARIA_RECEIPT_SIZE];
    char proof[PROOF_LIMIT + 1], text[TEXT_LIMIT + 1];
    struct maria_result result;   /* of the last statement */
    char failure[TEXT_LIMIT + 1]; /* `failed`: which statement, and why */
};

static struct rm_work *work_of(struct maria_job *job)
{
    return (struct rm_work *)job;
}

/* the end of the work */

/* Ends the work, and gives its connection back. */
static void work_over(struct rm_work *w)
{
    struct maria_conn *c = w->conn;

    w->phase = MARIA_IN_OVER;
    w->job.deadline_ms = 0;
    w->conn = NULL;
    if (c != NULL)
        rm_mariadb_conn_release(c, false);
}

static void work_answer(struct rm_work *w, enum rm_outcome outcome, const char *text, const char *proof)
{
    struct rm_answer a = {outcome, text, proof};
    rm_answer_cb done = w->done;

    w->done = NULL;
    if (done != NULL)
        done(w->arg, &a);
}

/* NULL: the work has written nothing. */
static const char *work_proof(const struct rm_work *w)
{
    return w->proof[0] == '\0' ? NULL : w->proof;
}

static void work_answer_proof(struct rm_work *w, enum rm_outcome outcome, const char *text)
{
    struct rm_answer a = {outcome, text, outcome == RM_DONE ? work_proof(w) : NULL};
    rm_answer_cb done = w->proved_done;

    w->proved = outcome == RM_DONE;
    w->proved_done = NULL;
    if (done != NULL)
        done(w->proved_arg, &a);
}

static void work_rows(struct rm_work *w, const struct wire_rows *rows, bool lost)
{
    struct buf large = rm_take_large(&w->rows.cells);
    rm_rows_cb done = w->rows_done;

    free(w->statement_memory);
    w->statement_memory = NULL;
    w->rows_done = NULL;
    if (done != NULL)
        done(w->rows_arg, rows, lost);
    buf_release(&large);
}

static void work_rows_error(struct rm_work *w, int code, const char *text, bool lost)
{
    struct wire_rows rows = {.code = code, .text = text};

    work_rows(w, &rows, lost);
}

/* sending: all commands that name the xid */

/* Sends XA END and the command that ends the branch. */
static void work_send_end(struct rm_work *w, enum maria_work_phase phase, bool commit)
{
    char end[XA_XID_SQL_SIZE + 16], sql[XA_XID_SQL_SIZE + 32];
    const char *const batch[] = {end, sql};

    snprintf(end, sizeof end, "XA END %s", w->xid);
    snprintf(sql, sizeof sql, commit ? "XA COMMIT %s ONE PHASE" : "XA ROLLBACK %s", w->xid);
    w->phase = phase;
    rm_mariadb_send(w->conn, batch, 2, !commit);
}

/* XA END fails if it was sent before, or if the server has rolled the branch back. The answer to XA ROLLBACK
 * shows what happened. */
static void work_rollback(struct rm_work *w, enum maria_work_phase phase)
{
    w->job.deadline_ms = uv_now(w->rm->options.loop) + MARIA_ABANDON_TIMEOUT_MS;
    work_send_end(w, phase, false);
}

static void work_commit(struct rm_work *w, enum maria_work_phase phase)
{
    w->sent = true;
    work_send_end(w, phase, true);
}

/* Writes the statement for the receipt of a branch that will be prepared. */
static void work_receipt(const struct rm_work *w, char sql[XA_RECEIPT_SQL_SIZE])
{
    struct txid id;
    unsigned branch;

    if (!gid_parse(w->gid, &id, &branch))
        abort();
    xa_xid_receipt(&id, branch, sql);
}

/* Uses the receipt of a prepared branch. If the connection breaks before XA COMMIT, that is what the branch
 * is. */
static void work_commit_prepared(struct rm_work *w)
{
    char receipt[XA_RECEIPT_SQL_SIZE], sql[XA_RECEIPT_SQL_SIZE + 3 * XA_XID_SQL_SIZE + 64];
    const char *const batch[] = {sql};

    work_receipt(w, receipt);
    snprintf(sql, sizeof sql, "BEGIN NOT ATOMIC %s; XA END %s; XA PREPARE %s; XA COMMIT %s; END", receipt,
             w->xid, w->xid, w->xid);
    w->sent = true;
    w->phase = MARIA_IN_ONE_COMMIT;
    rm_mariadb_send(w->conn, batch, 1, false);
}

static void work_count(struct rm_work *w, enum maria_work_phase phase)
{
    const char *const sql[] = {MARIA_COUNTERS_SQL};

    w->phase = phase;
    rm_mariadb_send(w->conn, sql, 1, false);
}

/* Votes no, after XA ROLLBACK. */
static void work_refuse(struct rm_work *w, const struct maria_result *r, const char *text)
{
    if (text == NULL)
        rm_mariadb_error_text(r, w->text, sizeof w->text);
    else
        snprintf(w->text, sizeof w->text, "%s", text);
    work_rollback(w, MARIA_IN_REFUSING);
}

/* Whether the branch is rolled back, now or by the server before. */
static bool work_is_rolled_back(const struct maria_reply *reply)
{
    unsigned error = reply->n == 2 ? reply->results[1].error : 1;

    return error == 0 || error == MARIA_NOTA || error == MARIA_RB_ROLLBACK || error == MARIA_RB_TIMEOUT ||
           error == MARIA_RB_DEADLOCK;
}

/* If the server doesn't roll a branch back when told to, it does so when the session ends, unless the branch is
 * prepared. After XA PREPARE was sent, XAER_NOTA can mean that the branch is prepared and no longer belongs to
 * this session. */
static void work_refused(struct rm_work *w, const struct maria_reply *reply)
{
    bool ended = work_is_rolled_back(reply),
         sure = !w->sent || (ended && reply->results[1].error != MARIA_NOTA);

    w->conn->broken = w->conn->broken || !ended || !sure;
    work_over(w);
    work_answer(w, sure ? RM_REFUSED : RM_UNKNOWN, w->text, sure ? NULL : work_proof(w));
}

static void work_abandoned(struct rm_work *w, const struct maria_reply *reply)
{
    w->conn->broken = w->conn->broken || !work_is_rolled_back(reply);
    work_over(w);
    work_answer(w, RM_DONE, NULL, NULL);
}

/* The connection broke during prove(). */
static void work_dropped_proving(struct rm_work *w, const char *text)
{
    work_answer_proof(w, RM_REFUSED, text);
    if (w->abandoned)
        work_answer(w, RM_DONE, NULL, NULL);
    else
        w->lost(w->lost_arg, text);
}

static void work_dropped(struct maria_job *job, int code, const char *text)
{
    struct rm_work *w = work_of(job);
    enum maria_work_phase phase = w->phase;
    bool abandoned = w->abandoned;
    void (*lost)(void *arg, const char *why) = w->lost;

    w->conn = NULL;
    w->phase = MARIA_IN_OVER;
    switch (phase) {
    case MARIA_IN_READY:
        lost(w->lost_arg, text);
        return;
    case MARIA_IN_WAITING:
    case MARIA_IN_EXECUTING:
    case MARIA_IN_CHECKING:
        if (code == TX_EUNKNOWN)
            code = TX_EROLLBACK;
        if (w->rows_done != NULL)
            work_rows_error(w, code, text, !abandoned);
        if (abandoned)
            work_answer(w, RM_DONE, NULL, NULL);
        return;
    case MARIA_IN_PROVE_COUNTING:
    case MARIA_IN_PROVING:
        work_dropped_proving(w, text);
        return;
    case MARIA_IN_ABANDONING:
        work_answer(w, RM_DONE, NULL, NULL);
        return;
    case MARIA_IN_PREPARE:
        work_answer(w, RM_UNKNOWN, text, NULL);
        return;
    case MARIA_IN_ONE_COMMIT:
    case MARIA_IN_REFUSING:
        work_answer(w, w->sent && (w->proof[0] != '\0' || !w->proved) ? RM_UNKNOWN : RM_REFUSED, text,
                    work_proof(w));
        return;
    default: /* nothing was sent that could have kept the work, or it wrote nothing */
        work_answer(w, RM_REFUSED, text, NULL);
        return;
    }
}

/* statements */

static void work_columns(struct maria_job *job, const MYSQL_FIELD *fields, unsigned n)
{
    rm_mariadb_rows_columns(&work_of(job)->rows, fields, n);
}

static void work_row(struct maria_job *job, const char *const *values, const unsigned long *lengths, unsigned n)
{
    struct rm_work *w = work_of(job);

    if (!rm_mariadb_rows_add(&w->rows, values, lengths, n))
        rm_mariadb_conn_cancel(w->conn);
}

static void work_rows_result(struct rm_work *w, const struct maria_result *r)
{
    struct wire_rows rows;

    w->failed = !rm_mariadb_rows_result(&w->rows, r, &rows, w->text);
    if (w->failed)
        snprintf(w->failure, sizeof w->failure, "a statement in this branch had failed: %.200s", rows.text);
    work_rows(w, &rows, false);
}

static void work_gone(struct rm_work *w, int code, const char *why)
{
    bool abandoned = w->abandoned;

    work_over(w);
    work_rows_error(w, code, why, !abandoned); /* frees `w`, unless it was abandoned */
    if (abandoned)
        work_answer(w, code == TX_EHEURISTIC ? RM_HEURISTIC_COMMIT : RM_DONE, why, NULL);
}

/* The server has refused XA START. Usually the name is taken, because the branch was prepared before a
 * restart. */
static void work_not_begun(struct rm_work *w, const struct maria_result *r)
{
    rm_mariadb_error_text(r, w->text, sizeof w->text);
    work_gone(w, TX_EROLLBACK, w->text);
}

/* The statement is over, and the branch still exists. */
static void work_statement_over(struct rm_work *w)
{
    if (w->abandoned) {
        work_rows_error(w, TX_EROLLBACK, "the branch was rolled back while the statement ran", false);
        work_rollback(w, MARIA_IN_ABANDONING);
        return;
    }
    w->phase = MARIA_IN_READY;
    work_rows_result(w, &w->result);
}

static void work_executed(struct rm_work *w, const struct maria_reply *reply)
{
    const struct maria_result *last = &reply->results[reply->n - 1];
    bool begun = w->thread != 0;

    w->thread = w->conn->thread;
    w->since = w->conn->server_since;
    if (!begun && reply->n == 1) {
        work_not_begun(w, last);
        return;
    }
    w->result = *last;
    if (rm_mariadb_executes_others(w->statement.text) ||
        (last->error == 0 && !rm_mariadb_io_in_transaction(w->conn)))
        work_count(w, MARIA_IN_CHECKING);
    else
        work_statement_over(w);
}

/* The reason if no statement has ended the branch, and yet it is over: the server has rolled it back, and a
 * procedure has caught the error. */
#define WORK_VICTIM_TEXT                                                                                      \
    "the server has rolled the branch back within the statement: it was the victim of a deadlock, or waited " \
    "too "                                                                                                    \
    "long for a lock; retry the transaction"

static void work_checked(struct rm_work *w, const struct maria_reply *reply)
{
    const struct maria_result *failed = rm_mariadb_failure(reply);
    struct maria_counters now;

    if (failed != NULL && failed->error == MARIA_INTERRUPTED) { /* the KILL QUERY was meant for the statement */
        work_count(w, MARIA_IN_CHECKING);
    } else if (!rm_mariadb_counters(reply, 0, &now) || now.xa_ends != w->conn->before.xa_ends) {
        w->conn->broken = true; /* later statements would not belong to this branch */
        work_gone(w, TX_EHEURISTIC, RM_ENDED_TEXT);
    } else if (w->result.error == 0 && !rm_mariadb_io_in_transaction(w->conn)) {
        w->conn->broken = true;
        work_gone(w, TX_EROLLBACK, WORK_VICTIM_TEXT);
    } else {
        work_statement_over(w);
    }
}

static void work_start(struct maria_job *job, struct maria_conn *c)
{
    struct rm_work *w = work_of(job);
    char sql[XA_XID_SQL_SIZE + 16];

    w->conn = c;
    w->phase = MARIA_IN_EXECUTING;
    snprintf(sql, sizeof sql, "XA START %s", w->xid);
    rm_mariadb_send_statement(c, sql, &w->statement);
}

int rm_mariadb_work_exec(struct rm_work *w, const struct rm_statement *s, rm_rows_cb done, void *arg,
                         struct tx_error *e)
{
    assert(w->phase == MARIA_IN_NEW || w->phase == MARIA_IN_READY);
    if (rm_mariadb_ends_transaction(s->text))
        return err_set(
            e, TX_EREFUSED,
            "transactions are begun and ended by the coordinator; leave XA, BEGIN, COMMIT and ROLLBACK "
            "to it (savepoints are allowed)");
    if (w->failed)
        return err_set(e, TX_ESTATEMENT, "roll back: %s", w->failure);
    w->statement_memory = rm_statement_copy(s, &w->statement);
    if (w->statement_memory == NULL)
        return err_set(e, TX_ENOMEM, "no memory for the statement");
    w->rows_done = done;
    w->rows_arg = arg;
    w->proved = false;
    rm_mariadb_rows_reset(&w->rows);
    if (w->phase == MARIA_IN_NEW) {
        w->phase = MARIA_IN_WAITING;
        rm_mariadb_pool_submit(w->rm, &w->job);
        return TX_OK;
    }
    w->phase = MARIA_IN_EXECUTING;
    rm_mariadb_send_statement(w->conn, NULL, &w->statement);
    return TX_OK;
}

/* prepare */

void rm_mariadb_work_prepare(struct rm_work *w, const char *gid, rm_answer_cb done, void *arg)
{
    assert(w->phase == MARIA_IN_READY && strcmp(gid, w->gid) == 0);
    w->done = done;
    w->arg = arg;
    if (w->failed)
        work_refuse(w, NULL, w->failure);
    else
        work_count(w, MARIA_IN_COUNTING);
}

static void work_send_prepare(struct rm_work *w)
{
    char receipt[XA_RECEIPT_SQL_SIZE], end[XA_XID_SQL_SIZE + 16], prepare[XA_XID_SQL_SIZE + 16];
    const char *const sql[] = {receipt, end, prepare};

    work_receipt(w, receipt);
    snprintf(end, sizeof end, "XA END %s", w->xid);
    snprintf(prepare, sizeof prepare, "XA PREPARE %s", w->xid);
    w->phase = MARIA_IN_PREPARE;
    w->sent = true;
    rm_mariadb_send(w->conn, sql, 3, false);
}

static void work_counted(struct rm_work *w, const struct maria_reply *reply)
{
    struct maria_counters now;

    if (!rm_mariadb_counters(reply, 0, &now))
        work_refuse(w, rm_mariadb_failure(reply), NULL);
    else if (now.writes == w->conn->before.writes)
        work_commit(w, MARIA_IN_READ_COMMIT);
    else
        work_send_prepare(w);
}

static void work_prepared(struct rm_work *w, const struct maria_reply *reply)
{
    struct maria_conn *c = w->conn;

    if (!rm_mariadb_all_done(reply, 3)) {
        w->sent = reply->n == 3;
        work_refuse(w, rm_mariadb_failure(reply), NULL);
        return;
    }
    snprintf(w->proof, sizeof w->proof, "thread=%" PRIu64, c->thread);
    w->conn = NULL;
    rm_mariadb_conn_park(c, w->gid);
    work_over(w);
    work_answer(w, RM_DONE, NULL, w->proof);
}

static void work_read_committed(struct rm_work *w, const struct maria_reply *reply)
{
    w->sent = false; /* the branch wrote nothing, so its outcome doesn't matter */
    if (!rm_mariadb_all_done(reply, 2)) {
        work_refuse(w, rm_mariadb_failure(reply), NULL);
        return;
    }
    work_over(w);
    work_answer(w, RM_READ_ONLY, NULL, NULL);
}

/* one phase */

void rm_mariadb_work_prove(struct rm_work *w, rm_answer_cb done, void *arg)
{
    assert(w->phase == MARIA_IN_READY);
    w->proved_done = done;
    w->proved_arg = arg;
    work_count(w, MARIA_IN_PROVE_COUNTING);
}

static void work_send_receipt(struct rm_work *w)
{
    char sql[sizeof w->key + MARIA_RECEIPT_SQL_SIZE];
    const char *const batch[] = {sql};

    rm_mariadb_receipt_one_phase(w->key, sql, sizeof sql);
    w->phase = MARIA_IN_PROVING;
    rm_mariadb_send(w->conn, batch, 1, false);
}

/* prove() has failed, so the application can only abandon the work. */
static void work_not_proved(struct rm_work *w, const struct maria_result *r)
{
    if (w->failed)
        snprintf(w->text, sizeof w->text, "%s", w->failure);
    else
        rm_mariadb_error_text(r, w->text, sizeof w->text);
    w->failed = true;
    w->phase = MARIA_IN_READY;
    work_answer_proof(w, RM_REFUSED, w->text);
}

static bool work_abandons(struct rm_work *w)
{
    if (!w->abandoned)
        return false;
    work_answer_proof(w, RM_REFUSED, "the branch was rolled back meanwhile");
    work_rollback(w, MARIA_IN_ABANDONING);
    return true;
}

static void work_prove_counted(struct rm_work *w, const struct maria_reply *reply)
{
    struct maria_counters now;

    if (work_abandons(w))
        return;
    if (w->failed || !rm_mariadb_counters(reply, 0, &now)) {
        work_not_proved(w, rm_mariadb_failure(reply));
        return;
    }
    if (now.writes != w->conn->before.writes) {
        work_send_receipt(w);
        return;
    }
    w->phase = MARIA_IN_READY;
    w->prepares = false;
    w->proof[0] = '\0';
    work_answer_proof(w, RM_DONE, NULL);
}

static void work_receipt_written(struct rm_work *w, const struct maria_reply *reply)
{
    const char *at = rm_mariadb_value(reply, 0, 0), *forced = rm_mariadb_value(reply, 0, 1);

    if (work_abandons(w))
        return;
    if (at == NULL || forced == NULL) {
        work_not_proved(w, rm_mariadb_failure(reply));
        return;
    }
    w->phase = MARIA_IN_READY;
    w->prepares = strcmp(forced, "1") != 0;
    snprintf(w->proof, sizeof w->proof, "receipt=%.*s at=%.10s", (int)strlen(w->key) - 3, w->key + 2, at);
    work_answer_proof(w, RM_DONE, NULL);
}

void rm_mariadb_work_one_phase(struct rm_work *w, rm_answer_cb done, void *arg)
{
    assert(w->phase == MARIA_IN_READY && w->proved);
    w->done = done;
    w->arg = arg;
    if (w->prepares)
        work_commit_prepared(w);
    else
        work_commit(w, MARIA_IN_ONE_COMMIT);
}

static void work_one_committed(struct rm_work *w, const struct maria_reply *reply)
{
    unsigned statements = w->prepares ? 1 : 2;

    if (!rm_mariadb_all_done(reply, statements)) {
        w->sent = reply->n == statements;
        work_refuse(w, rm_mariadb_failure(reply), NULL);
        return;
    }
    work_over(w);
    work_answer(w, RM_DONE, NULL, work_proof(w));
}

/* abandoning */

void rm_mariadb_work_abandon(struct rm_work *w, rm_answer_cb done, void *arg)
{
    w->done = done;
    w->arg = arg;
    w->abandoned = true;
    switch (w->phase) {
    case MARIA_IN_READY:
        work_rollback(w, MARIA_IN_ABANDONING);
        return;
    case MARIA_IN_WAITING:
        rm_mariadb_pool_withdraw(w->rm, &w->job, TX_EROLLBACK);
        return;
    case MARIA_IN_EXECUTING:
        w->job.deadline_ms = uv_now(w->rm->options.loop) + MARIA_ABANDON_TIMEOUT_MS;
        rm_mariadb_conn_cancel(w->conn);
        return;
    case MARIA_IN_CHECKING: /* the server answers soon, or is gone */
    case MARIA_IN_PROVE_COUNTING:
    case MARIA_IN_PROVING:
        w->job.deadline_ms = uv_now(w->rm->options.loop) + MARIA_ABANDON_TIMEOUT_MS;
        return;
    default:
        assert(!"abandoned in this phase");
    }
}

/* the job */

static void work_replied(struct maria_job *job, struct maria_conn *c, const struct maria_reply *reply)
{
    static void (*const replied[])(struct rm_work * w, const struct maria_reply *reply) = {
        [MARIA_IN_EXECUTING] = work_executed,
        [MARIA_IN_CHECKING] = work_checked,
        [MARIA_IN_COUNTING] = work_counted,
        [MARIA_IN_PREPARE] = work_prepared,
        [MARIA_IN_READ_COMMIT] = work_read_committed,
        [MARIA_IN_PROVE_COUNTING] = work_prove_counted,
        [MARIA_IN_PROVING] = work_receipt_written,
        [MARIA_IN_ONE_COMMIT] = work_one_committed,
        [MARIA_IN_REFUSING] = work_refused,
        [MARIA_IN_ABANDONING] = work_abandoned,
        [MARIA_IN_OVER] = NULL,
    };
    struct rm_work *w = work_of(job);

    (void)c;
    assert(replied[w->phase] != NULL);
    replied[w->phase](w, reply);
}

struct rm_work *rm_mariadb_work_begin(struct rm *rm, const char *gid, void (*lost)(void *arg, const char *why),
                                      void *arg)
{
    struct rm_work *w = calloc(1, sizeof *w);

    if (w == NULL)
        return NULL;
    w->job.holds = true;
    w->job.start = work_start;
    w->job.replied = work_replied;
    w->job.dropped = work_dropped;
    w->job.columns = work_columns;
    w->job.row = work_row;
    w->rm = rm;
    w->lost = lost;
    w->lost_arg = arg;
    snprintf(w->gid, sizeof w->gid, "%s", gid);
    rm_mariadb_xid(gid, w->xid);
    rm_mariadb_key(gid, w->key);
    rm_mariadb_rows_init(&w->rows);
    return w;
}

void rm_mariadb_work_end(struct rm_work *w)
{
    assert(w->phase == MARIA_IN_OVER || w->phase == MARIA_IN_NEW);
    free(w->statement_memory);
    rm_mariadb_rows_release(&w->rows);
    free(w);
}

uint64_t rm_mariadb_work_thread(const struct rm_work *w, uint64_t *server_since)
{
    *server_since = w->since;
    return w->thread;
}
