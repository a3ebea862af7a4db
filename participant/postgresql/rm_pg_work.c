/* rm_pg_work: a branch's work on its PostgreSQL connection, from the first statement to the vote; see rm_pg.h.
 *
 *   exec … exec ─┬─▶ prepare:   ask what it holds ─▶ nothing: COMMIT (read-only)
 *                │                               └─▶ ask for the proof, and PREPARE TRANSACTION
 *                ├─▶ prove:     ask for xid and epoch ─▶ one phase: COMMIT
 *                └─▶ abandon:   ROLLBACK
 *
 * If the statements and their tags show that the branch has written, prepare doesn't ask what it holds. If the
 * last statement writes, it is sent together with PREPARE TRANSACTION.
 *
 * A branch that only reads is not prepared, because PREPARE TRANSACTION refuses some of what a branch may well
 * read, such as a foreign table.
 *
 * The agent gets the proof before it sends COMMIT, or in one round trip with PREPARE TRANSACTION. So it can
 * establish the outcome even if the answer is lost. If the connection breaks before PREPARE or COMMIT was sent,
 * the work is certainly rolled back; later the outcome is unknown (PostgreSQL 15 manual, "PREPARE
 * TRANSACTION").
 */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "participant/postgresql/connection/rm_pg.h"

enum pg_work_phase {
    PG_IN_NEW,
    PG_IN_WAITING,     /* for a connection */
    PG_IN_READY,       /* between statements */
    PG_IN_EXECUTING,   /* executing a statement */
    PG_IN_HOLDS,       /* prepare: the server is asked whether the branch holds anything */
    PG_IN_PREPARE,     /* PREPARE TRANSACTION is sent */
    PG_IN_READ_COMMIT, /* the branch wrote nothing: COMMIT is sent */
    PG_IN_PROVING,     /* one phase: the server is asked for the proof */
    PG_IN_ONE_COMMIT,  /* one phase: COMMIT is sent */
    PG_IN_REFUSING,    /* prepare or commit in one phase has failed: ROLLBACK is sent */
    PG_IN_ABANDONING,  /* ROLLBACK is sent */
    PG_IN_OVER,        /* has no connection any more */
};

struct rm_work {
    struct pg_job job; /* must be first, because it is cast to this struct */
    struct rm *rm;
    struct pg_conn *conn; /* NULL: it has none */
    enum pg_work_phase phase;
    bool abandoned; /* during a statement or prove(): ROLLBACK comes next */
    bool proved;    /* `proof` is valid for a commit in one phase */
    bool votes;     /* the present statement is the last, and PREPARE TRANSACTION was sent with it */
    bool prepared;  /* that has succeeded, and prepare() has not been called yet */
    bool undoes;    /* PG_IN_ABANDONING: ROLLBACK PREPARED is sent */
    bool clean;     /* the session was cleaned */
    bool writes;    /* the present statement writes, judging by its text */
    bool wrote;     /* an earlier statement has written */
    void (*lost)(void *arg, const char *why);
    void *lost_arg;
    rm_rows_cb rows_done;
    void *rows_arg;
    enum pg_statement statement;    /* the present one */
    rm_answer_cb done, proved_done; /* two, because abandon() can come during prove() */
    void *arg, *proved_arg;
    struct rm_statement first; /* copy of the first statement, while it waits for a connection */
    void *first_memory;
    struct buf cells;
    uint32_t n_rows;
    uint16_t n_columns;
    bool too_big;
    char gid[GID_SIZE], proof[PROOF_LIMIT + 1], text[TEXT_LIMIT + 1];
    /* Outlives the connection, so that look() can ask whether the backend still exists. */
    char backend[PG_CONDITION_SIZE];
};

static struct rm_work *work_of(struct pg_job *job)
{
    return (struct rm_work *)job;
}

/* the end of the work */

/* Ends the work, and gives its connection back. */
static void work_over(struct rm_work *w)
{
    struct pg_conn *c = w->conn;

    w->phase = PG_IN_OVER;
    w->job.deadline_ms = 0;
    w->conn = NULL;
    if (c != NULL)
        rm_pg_conn_release(c, w->clean);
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
    struct buf large = rm_take_large(&w->cells);
    rm_rows_cb done = w->rows_done;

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

static void work_rollback(struct rm_work *w, enum pg_work_phase phase)
{
    char sql[GID_SIZE + 32] = "ROLLBACK";

    w->undoes = w->prepared;
    if (w->undoes)
        snprintf(sql, sizeof sql, "ROLLBACK PREPARED '%s'", w->gid);
    w->prepared = false;
    w->phase = phase;
    w->job.deadline_ms = uv_now(w->rm->options.loop) + PG_ABANDON_TIMEOUT_MS;
    rm_pg_send(w->conn, sql);
}

/* Votes no. If the transaction is still open, rolls it back first. */
static void work_refuse(struct rm_work *w, const PGresult *r, const char *text)
{
    if (text == NULL)
        rm_pg_error_text(r, w->text, sizeof w->text);
    else
        snprintf(w->text, sizeof w->text, "%s", text);
    if (PQtransactionStatus(w->conn->pg) != PQTRANS_IDLE) {
        work_rollback(w, PG_IN_REFUSING);
        return;
    }
    work_over(w);
    work_answer(w, RM_REFUSED, w->text, NULL);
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

/* If an abandoned branch is prepared after all, the next scan sees it. */
static void work_dropped(struct pg_job *job, int code, const char *text)
{
    struct rm_work *w = work_of(job);
    enum pg_work_phase phase = w->phase;
    bool abandoned = w->abandoned;
    void (*lost)(void *arg, const char *why) = w->lost;

    w->conn = NULL;
    w->phase = PG_IN_OVER;
    switch (phase) {
    case PG_IN_READY:
        lost(w->lost_arg, text);
        return;
    case PG_IN_WAITING:
    case PG_IN_EXECUTING:
        if (code == TX_EUNKNOWN)
            code = TX_EROLLBACK;
        if (w->rows_done != NULL)
            work_rows_error(w, code, text, !abandoned);
        if (abandoned)
            work_answer(w, RM_DONE, NULL, NULL);
        return;
    case PG_IN_PREPARE:
        work_answer(w, RM_UNKNOWN, text, NULL);
        return;
    case PG_IN_PROVING:
        work_dropped_proving(w, text);
        return;
    case PG_IN_ONE_COMMIT:
        work_answer(w, work_proof(w) != NULL ? RM_UNKNOWN : RM_REFUSED, text, work_proof(w));
        return;
    case PG_IN_ABANDONING:
        work_answer(w, RM_DONE, NULL, NULL);
        return;
    default: /* nothing was sent that could have kept the work, or it wrote nothing */
        work_answer(w, RM_REFUSED, text, NULL);
        return;
    }
}

/* statements */

static void work_names(struct rm_work *w, const PGresult *r)
{
    w->n_columns = (uint16_t)PQnfields(r);
    for (int i = 0; i < w->n_columns; i++)
        buf_put_str(&w->cells, PQfname(r, i));
}

/* Takes one row of the answer. If the rows no longer fit into a message, the others are read and dropped, and
 * the server is asked to stop. */
static void work_row(struct pg_job *job, const PGresult *r)
{
    struct rm_work *w = work_of(job);

    if (w->too_big)
        return;
    if (w->n_rows == 0)
        work_names(w, r);
    w->n_rows++;
    for (int i = 0; i < w->n_columns; i++)
        buf_put_str(&w->cells, PQgetisnull(r, 0, i) ? NULL : PQgetvalue(r, 0, i));
    if (w->cells.failed || w->cells.len > ROWS_LIMIT - 1024) {
        w->too_big = true;
        buf_release(&w->cells);
        rm_pg_conn_cancel(w->conn);
    }
}

static uint64_t work_affected(const PGresult *r)
{
    static const char *const tags[] = {"INSERT ", "UPDATE ", "DELETE ", "MERGE "};
    const char *tag = PQcmdStatus((PGresult *)(uintptr_t)r);

    for (size_t i = 0; i < sizeof tags / sizeof *tags; i++) {
        if (strncmp(tag, tags[i], strlen(tags[i])) == 0)
            return strtoull(PQcmdTuples((PGresult *)(uintptr_t)r), NULL, 10);
    }
    return 0;
}

static void work_rows_result(struct rm_work *w, const PGresult *r, bool lost)
{
    struct wire_rows rows = {.code = TX_OK};
    ExecStatusType status = PQresultStatus(r);

    if (w->too_big) {
        work_rows_error(w, TX_ETOOBIG, "the rows are more than a message may carry; ask for fewer at a time",
                        lost);
        return;
    }
    if (status != PGRES_TUPLES_OK && status != PGRES_COMMAND_OK && status != PGRES_EMPTY_QUERY) {
        rm_pg_error_text(r, w->text, sizeof w->text);
        work_rows_error(w, TX_ESTATEMENT, w->text, lost);
        return;
    }
    if (status == PGRES_TUPLES_OK && w->n_rows == 0)
        work_names(w, r);
    rows.affected = work_affected(r);
    rows.n_rows = w->n_rows;
    rows.n_columns = w->n_columns;
    rows.cells = w->cells.data;
    rows.cells_len = w->cells.len;
    work_rows(w, &rows, lost);
}

/* Whether the statement has ended the transaction, though its text did not look like it. The earlier work is
 * then committed or rolled back already, and later statements would run outside this branch. */
static bool work_ended(const struct rm_work *w, const PGresult *r, bool open)
{
    ExecStatusType status = PQresultStatus(r);

    if (status != PGRES_TUPLES_OK && status != PGRES_COMMAND_OK)
        return false;
    return !open || rm_pg_tag_ends(w->statement, PQcmdStatus((PGresult *)(uintptr_t)r));
}

static void work_end_of_its_own(struct rm_work *w)
{
    bool abandoned = w->abandoned;

    w->conn->broken = true; /* so the server rolls back what the statement has begun instead */
    work_over(w);
    work_rows_error(w, TX_EHEURISTIC, RM_ENDED_TEXT, !abandoned); /* frees `w`, unless it was abandoned */
    if (abandoned)
        work_answer(w, RM_DONE, NULL, NULL);
}

/* The places of the results when rm_pg_send_work() prepares the branch, counted from the last one. */
enum { VOTE_DISCARD, VOTE_PREPARE, VOTE_PROOF, VOTE_RESULTS };

static const PGresult *work_result(const struct pg_reply *reply, int from_last)
{
    return from_last < reply->n ? reply->results[reply->n - 1 - from_last] : NULL;
}

/* Why PREPARE TRANSACTION failed, if the server's own message doesn't say enough; else NULL. The server refuses
 * things that PostgreSQL can't prepare (0A000) only beside work that has to be prepared, because otherwise the
 * agent doesn't prepare the branch. */
static const char *work_refusal(const PGresult *r, char text[TEXT_LIMIT + 1])
{
    char error[TEXT_LIMIT + 1];

    if (rm_pg_is_tag(r, "ROLLBACK"))
        return "the transaction had failed";
    if (!rm_pg_is_sqlstate(r, "0A000"))
        return NULL;
    rm_pg_error_text(r, error, sizeof error);
    snprintf(text, TEXT_LIMIT + 1, "%.160s: do this in a transaction of its own, on this resource alone",
             error);
    return text;
}

/* PREPARE or COMMIT has succeeded on the server. Its standby has the result, too, unless the server stopped
 * waiting for it; then look() or status() finds out. */
static void work_done(struct rm_work *w, const char *proof)
{
    bool gave_up = rm_pg_standby_gave_up(w->conn);

    work_over(w);
    work_answer(w, gave_up ? RM_UNKNOWN : RM_DONE, gave_up ? PG_STANDBY_LACKS_TEXT : NULL, proof);
}

/* Votes yes only if the tag is exactly this one. In a failed transaction PREPARE also succeeds, but with the
 * tag ROLLBACK. */
static void work_prepared(struct rm_work *w, const struct pg_reply *reply)
{
    const PGresult *r = work_result(reply, VOTE_PREPARE), *proof = work_result(reply, VOTE_PROOF);
    char text[TEXT_LIMIT + 1];

    w->prepared = false;
    w->clean = rm_pg_is_tag(work_result(reply, VOTE_DISCARD), "DISCARD ALL");
    if (!rm_pg_is_tag(r, "PREPARE TRANSACTION")) {
        work_refuse(w, PQresultStatus(r) == PGRES_PIPELINE_ABORTED ? proof : r, work_refusal(r, text));
        return;
    }
    rm_pg_proof_of_vote(w->conn, proof, w->proof);
    work_done(w, w->proof);
}

/* Whether a statement that writes has found something to write. */
static bool work_changed(const PGresult *r)
{
    return strtoull(PQcmdTuples((PGresult *)(uintptr_t)r), NULL, 10) > 0;
}

static void work_executed(struct rm_work *w, const struct pg_reply *reply)
{
    const PGresult *r = work_result(reply, w->votes ? VOTE_RESULTS : 0);
    bool votes = w->votes, open = votes || PQtransactionStatus(w->conn->pg) != PQTRANS_IDLE;

    if (work_ended(w, r, open)) {
        work_end_of_its_own(w);
        return;
    }
    w->wrote = w->wrote || (w->writes && work_changed(r));
    w->prepared = votes && rm_pg_is_tag(work_result(reply, VOTE_PREPARE), "PREPARE TRANSACTION");
    if (w->abandoned) {
        work_rows_error(w, TX_EROLLBACK, "the branch was rolled back while the statement ran", false);
        if (open) {
            work_rollback(w, PG_IN_ABANDONING);
            return;
        }
        work_over(w);
        work_answer(w, RM_DONE, NULL, NULL);
        return;
    }
    if (open)
        w->phase = PG_IN_READY;
    else
        work_over(w);
    work_rows_result(w, r, !open); /* frees `w`, if the transaction has ended */
    if (!votes)
        return;
    w->votes = false;
    if (w->phase == PG_IN_PREPARE)
        work_prepared(w, reply);
}

/* If the branch must be prepared, PREPARE TRANSACTION is sent together with its last statement. */
static void work_send(struct rm_work *w, const struct rm_statement *s, bool begin)
{
    w->phase = PG_IN_EXECUTING;
    w->writes = rm_pg_statement_writes(s->text);
    w->votes = s->last && (w->writes || w->wrote);
    rm_pg_send_work(w->conn, &(struct pg_request){begin, s, w->votes ? w->gid : NULL});
}

static void work_start(struct pg_job *job, struct pg_conn *c)
{
    struct rm_work *w = work_of(job);

    w->conn = c;
    snprintf(w->backend, sizeof w->backend, "%s", c->backend);
    work_send(w, &w->first, true);
    free(w->first_memory);
    w->first_memory = NULL;
}

int rm_pg_work_exec(struct rm_work *w, const struct rm_statement *s, rm_rows_cb done, void *arg,
                    struct tx_error *e)
{
    enum pg_statement statement = rm_pg_statement(s->text);

    assert(w->phase == PG_IN_NEW || w->phase == PG_IN_READY);
    if (statement == PG_STATEMENT_ENDS)
        return err_set(
            e, TX_EREFUSED,
            "transactions are begun and ended by the coordinator; leave BEGIN, COMMIT, ROLLBACK and PREPARE "
            "TRANSACTION to it (savepoints are allowed)");
    if (w->phase == PG_IN_NEW) { /* a copy, because it has to wait for a connection */
        w->first_memory = rm_statement_copy(s, &w->first);
        if (w->first_memory == NULL)
            return err_set(e, TX_ENOMEM, "no memory for the statement");
    }
    w->rows_done = done;
    w->rows_arg = arg;
    w->statement = statement;
    w->proved = false;
    w->n_rows = 0;
    w->n_columns = 0;
    w->too_big = false;
    buf_reset(&w->cells);
    if (w->phase == PG_IN_NEW) {
        w->phase = PG_IN_WAITING;
        rm_pg_pool_submit(w->rm, &w->job);
        return TX_OK;
    }
    work_send(w, s, false);
    return TX_OK;
}

/* prepare */

static void work_send_prepare(struct rm_work *w)
{
    w->phase = PG_IN_PREPARE;
    rm_pg_send_work(w->conn, &(struct pg_request){.prepare = w->gid});
}

void rm_pg_work_prepare(struct rm_work *w, const char *gid, rm_answer_cb done, void *arg)
{
    assert(w->phase == PG_IN_READY && strcmp(gid, w->gid) == 0);
    w->done = done;
    w->arg = arg;
    if (w->votes) {
        w->phase = PG_IN_PREPARE; /* work_executed() will answer */
        return;
    }
    /* A failed transaction answers everything except ROLLBACK with an error, so there is no point in asking. */
    if (PQtransactionStatus(w->conn->pg) != PQTRANS_INTRANS) {
        snprintf(w->text, sizeof w->text, "a statement in this branch had failed");
        work_rollback(w, PG_IN_REFUSING);
    } else if (w->wrote) {
        work_send_prepare(w);
    } else {
        w->phase = PG_IN_HOLDS;
        rm_pg_send(w->conn, "SELECT " PG_HOLDS);
    }
}

static void work_holds_known(struct rm_work *w, const PGresult *r)
{
    const char *holds = rm_pg_value(r, 0);

    if (holds == NULL) {
        work_refuse(w, r, NULL);
        return;
    }
    if (strcmp(holds, "t") == 0) {
        work_send_prepare(w);
        return;
    }
    w->phase = PG_IN_READ_COMMIT;
    rm_pg_send(w->conn, "COMMIT");
}

static void work_read_committed(struct rm_work *w, const PGresult *r)
{
    if (!rm_pg_is_tag(r, "COMMIT")) {
        work_refuse(w, r, NULL);
        return;
    }
    work_over(w);
    work_answer(w, RM_READ_ONLY, NULL, NULL);
}

/* one phase, and abandoning */

/* If the work holds something but has no xid, it gets one here, so that the outcome of its COMMIT can be looked
 * up. */
void rm_pg_work_prove(struct rm_work *w, rm_answer_cb done, void *arg)
{
    char sql[1536];

    assert(w->phase == PG_IN_READY);
    w->proved_done = done;
    w->proved_arg = arg;
    w->phase = PG_IN_PROVING;
    snprintf(sql, sizeof sql, "SELECT CASE WHEN %s THEN pg_catalog.pg_current_xact_id() END, %s",
             w->wrote ? "true" : PG_HOLDS, pg_incarnation(PQserverVersion(w->conn->pg)));
    rm_pg_send(w->conn, sql);
}

static void work_proof_known(struct rm_work *w, const PGresult *r)
{
    if (w->abandoned) {
        work_answer_proof(w, RM_REFUSED, "the branch was rolled back meanwhile");
        work_rollback(w, PG_IN_ABANDONING);
        return;
    }
    w->phase = PG_IN_READY;
    if (PQresultStatus(r) == PGRES_TUPLES_OK) {
        rm_pg_proof_format_one_phase(rm_pg_value(r, 0), rm_pg_value(r, 1), w->proof);
        work_answer_proof(w, RM_DONE, NULL);
        return;
    }
    if (rm_pg_is_sqlstate(r, "25P02"))
        snprintf(w->text, sizeof w->text, "a statement in this branch had failed");
    else
        rm_pg_error_text(r, w->text, sizeof w->text);
    work_answer_proof(w, RM_REFUSED, w->text);
}

void rm_pg_work_one_phase(struct rm_work *w, rm_answer_cb done, void *arg)
{
    assert(w->phase == PG_IN_READY && w->proved);
    w->done = done;
    w->arg = arg;
    w->phase = PG_IN_ONE_COMMIT;
    rm_pg_send(w->conn, "COMMIT");
}

static void work_one_committed(struct rm_work *w, const PGresult *r)
{
    if (!rm_pg_is_tag(r, "COMMIT")) {
        work_refuse(w, r, rm_pg_is_tag(r, "ROLLBACK") ? "the transaction had failed" : NULL);
        return;
    }
    work_done(w, work_proof(w));
}

void rm_pg_work_abandon(struct rm_work *w, rm_answer_cb done, void *arg)
{
    w->done = done;
    w->arg = arg;
    w->abandoned = true;
    switch (w->phase) {
    case PG_IN_READY:
        work_rollback(w, PG_IN_ABANDONING);
        return;
    case PG_IN_WAITING:
        rm_pg_pool_withdraw(w->rm, &w->job, TX_EROLLBACK);
        return;
    case PG_IN_EXECUTING:
        w->job.deadline_ms = uv_now(w->rm->options.loop) + PG_ABANDON_TIMEOUT_MS;
        rm_pg_conn_cancel(w->conn);
        return;
    case PG_IN_PROVING: /* the server answers soon, or is gone */
        w->job.deadline_ms = uv_now(w->rm->options.loop) + PG_ABANDON_TIMEOUT_MS;
        return;
    default:
        assert(!"abandoned in this phase");
    }
}

/* A cancel request that was meant for the statement can hit ROLLBACK PREPARED. */
static void work_abandoned(struct rm_work *w, const PGresult *r)
{
    bool done = !w->undoes || rm_pg_is_tag(r, "ROLLBACK PREPARED") || rm_pg_is_sqlstate(r, "42704");

    if (!done)
        rm_pg_error_text(r, w->text, sizeof w->text);
    work_over(w);
    work_answer(w, done ? RM_DONE : RM_UNKNOWN, done ? NULL : w->text, NULL);
}

/* the job */

static void work_replied(struct pg_job *job, struct pg_conn *c, const struct pg_reply *reply)
{
    struct rm_work *w = work_of(job);
    const PGresult *last = reply->n > 0 ? reply->results[reply->n - 1] : NULL;

    (void)c;
    switch (w->phase) {
    case PG_IN_EXECUTING:
        work_executed(w, reply);
        return;
    case PG_IN_HOLDS:
        work_holds_known(w, last);
        return;
    case PG_IN_PREPARE:
        work_prepared(w, reply);
        return;
    case PG_IN_READ_COMMIT:
        work_read_committed(w, last);
        return;
    case PG_IN_PROVING:
        work_proof_known(w, last);
        return;
    case PG_IN_ONE_COMMIT:
        work_one_committed(w, last);
        return;
    case PG_IN_REFUSING:
        work_over(w);
        work_answer(w, RM_REFUSED, w->text, NULL);
        return;
    case PG_IN_ABANDONING:
        work_abandoned(w, last);
        return;
    default:
        assert(!"a reply in this phase");
    }
}

struct rm_work *rm_pg_work_begin(struct rm *rm, const char *gid, void (*lost)(void *arg, const char *why),
                                 void *arg)
{
    struct rm_work *w = calloc(1, sizeof *w);

    if (w == NULL)
        return NULL;
    snprintf(w->gid, sizeof w->gid, "%s", gid);
    w->job.holds = true;
    w->job.start = work_start;
    w->job.replied = work_replied;
    w->job.dropped = work_dropped;
    w->job.row = work_row;
    w->rm = rm;
    w->lost = lost;
    w->lost_arg = arg;
    buf_init(&w->cells);
    return w;
}

void rm_pg_work_end(struct rm_work *w)
{
    assert(w->phase == PG_IN_OVER || w->phase == PG_IN_NEW);
    free(w->first_memory);
    buf_release(&w->cells);
    free(w);
}

const char *rm_pg_work_backend(const struct rm_work *w)
{
    return w->backend;
}
