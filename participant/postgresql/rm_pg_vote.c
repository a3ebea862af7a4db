/* rm_pg_vote: ends a branch's work: prepares it, commits it in one phase, or rolls it back; see rm_pg_work.h.
 */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "participant/postgresql/rm_pg_work.h"

void rm_pg_work_over(struct pg_work *w)
{
    struct pg_conn *c = w->conn;

    w->phase = RM_WORK_OVER;
    w->conn = NULL;
    rm_pg_conn_release(c, w->clean);
}

void rm_pg_work_rollback(struct pg_work *w, enum rm_work_phase phase)
{
    char sql[GID_SIZE + 32] = "ROLLBACK";

    w->undoes = w->prepared;
    if (w->undoes)
        snprintf(sql, sizeof sql, "ROLLBACK PREPARED '%s'", w->gid);
    w->prepared = false;
    w->phase = phase;
    w->job.base.deadline_ms = rm_pool_now(&w->rm->pool) + RM_ABANDON_TIMEOUT_MS;
    rm_pg_send(w->conn, sql);
}

/* Votes no. If the transaction is still open, rolls it back first. */
static void work_refuse(struct pg_work *w, const PGresult *r, const char *text)
{
    if (text == NULL)
        rm_pg_error_text(r, w->text, sizeof w->text);
    else
        snprintf(w->text, sizeof w->text, "%s", text);
    if (PQtransactionStatus(w->conn->pg) != PQTRANS_IDLE) {
        rm_pg_work_rollback(w, RM_WORK_REFUSING);
        return;
    }
    rm_pg_work_over(w);
    rm_caller_answer(&w->caller, RM_REFUSED, w->text, NULL);
}

/* Reports a successful PREPARE or COMMIT. If the server stopped waiting for its synchronous standby, the result
 * is RM_UNKNOWN, and look() or status() must confirm it. */
static void work_done(struct pg_work *w, const char *proof)
{
    bool gave_up = rm_pg_standby_gave_up(w->conn);

    rm_pg_work_over(w);
    rm_caller_answer(&w->caller, gave_up ? RM_UNKNOWN : RM_DONE, gave_up ? PG_STANDBY_LACKS_TEXT : NULL, proof);
}

/* Preparing */

/* Explains a failed PREPARE TRANSACTION, or returns NULL if the server's message is enough. Error 0A000 means
 * that the transaction used a feature that cannot be prepared. The text then recommends a transaction with a
 * single branch, which needs no prepare. */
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

/* PG_SYNCHRONOUS is a third of the proof's cost, so a connection omits it while the server has no standby. If
 * there is one now, this PREPARE may not have waited for it. */
void rm_pg_work_note_standby(struct pg_conn *c, const PGresult *proof)
{
    bool has_standby = rm_pg_level_of_vote(proof) != PG_LEVEL_UNSTATED;

    c->gave_up = c->gave_up || (has_standby && c->had_no_standby);
    c->had_no_standby = !has_standby;
}

/* Votes yes only if the command tag is "PREPARE TRANSACTION". In a failed transaction the command also
 * succeeds, but with the tag ROLLBACK. */
static void work_prepared(struct pg_work *w, const struct pg_reply *reply)
{
    const PGresult *r = rm_pg_vote_result(reply, VOTE_PREPARE), *proof = rm_pg_vote_result(reply, VOTE_PROOF);
    char text[TEXT_LIMIT + 1];

    w->prepared = false;
    w->clean = rm_pg_is_session_reset(rm_pg_vote_result(reply, VOTE_RESET));
    if (!rm_pg_is_tag(r, "PREPARE TRANSACTION")) {
        work_refuse(w, PQresultStatus(r) == PGRES_PIPELINE_ABORTED ? proof : r, work_refusal(r, text));
        return;
    }
    rm_pg_work_note_standby(w->conn, proof);
    rm_pg_proof_of_vote(w->conn, proof, w->caller.proof);
    work_done(w, w->caller.proof);
}

static void work_send_prepare(struct pg_work *w)
{
    w->phase = RM_WORK_PREPARING;
    rm_pg_send_work(w->conn, &(struct pg_request){.prepare = w->gid});
}

void rm_pg_work_prepare(struct rm_work *work, const char *gid, rm_answer_cb done, void *arg)
{
    struct pg_work *w = (struct pg_work *)work;

    assert(w->phase == RM_WORK_READY && strcmp(gid, w->gid) == 0);
    w->caller.done = done;
    w->caller.arg = arg;
    if (w->votes) {
        /* PREPARE was sent with the last statement, so work_executed() reports the vote. */
        w->phase = RM_WORK_PREPARING;
        return;
    }
    /* A failed transaction rejects every query, so roll back without asking whether the branch wrote. */
    if (PQtransactionStatus(w->conn->pg) != PQTRANS_INTRANS) {
        snprintf(w->text, sizeof w->text, "a statement in this branch had failed");
        rm_pg_work_rollback(w, RM_WORK_REFUSING);
    } else if (w->wrote) {
        work_send_prepare(w);
    } else {
        w->phase = RM_WORK_ASKING;
        rm_pg_send(w->conn, "SELECT " PG_HOLDS);
    }
}

static void work_holds_known(struct pg_work *w, const PGresult *r)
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
    w->phase = RM_WORK_COMMITTING_READS;
    rm_pg_send(w->conn, "COMMIT");
}

static void work_read_committed(struct pg_work *w, const PGresult *r)
{
    if (!rm_pg_is_tag(r, "COMMIT")) {
        work_refuse(w, r, NULL);
        return;
    }
    rm_pg_work_over(w);
    rm_caller_answer(&w->caller, RM_READ_ONLY, NULL, NULL);
}

/* Committing in one phase, and rolling back abandoned work */

/* If the work holds locks or has written to foreign tables but has no xid, it gets one here, so that the
 * outcome of its COMMIT can be looked up. */
void rm_pg_work_prove(struct rm_work *work, rm_answer_cb done, void *arg)
{
    struct pg_work *w = (struct pg_work *)work;
    char sql[2048];

    assert(w->phase == RM_WORK_READY);
    w->caller.proved_done = done;
    w->caller.proved_arg = arg;
    w->phase = RM_WORK_PROVING;
    snprintf(sql, sizeof sql,
             "SELECT CASE WHEN %s THEN pg_catalog.pg_current_xact_id() END, %s, " PG_LEVEL_COLUMNS,
             w->wrote ? "true" : PG_HOLDS, pg_incarnation(PQserverVersion(w->conn->pg)));
    rm_pg_send(w->conn, sql);
}

static void work_proof_known(struct pg_work *w, const PGresult *r)
{
    if (w->caller.abandoned) {
        rm_caller_answer_proof(&w->caller, RM_REFUSED, "the branch was rolled back meanwhile");
        rm_pg_work_rollback(w, RM_WORK_ABANDONING);
        return;
    }
    w->phase = RM_WORK_READY;
    if (PQresultStatus(r) == PGRES_TUPLES_OK) {
        rm_pg_proof_format_one_phase(rm_pg_value(r, 0), rm_pg_value(r, 1),
                                     pg_level_parse(rm_pg_text(r, 2), rm_pg_text(r, 3)), w->caller.proof);
        rm_caller_answer_proof(&w->caller, RM_DONE, NULL);
        return;
    }
    if (rm_pg_is_sqlstate(r, "25P02"))
        snprintf(w->text, sizeof w->text, "a statement in this branch had failed");
    else
        rm_pg_error_text(r, w->text, sizeof w->text);
    rm_caller_answer_proof(&w->caller, RM_REFUSED, w->text);
}

void rm_pg_work_one_phase(struct rm_work *work, rm_answer_cb done, void *arg)
{
    struct pg_work *w = (struct pg_work *)work;

    assert(w->phase == RM_WORK_READY && w->caller.proved);
    w->caller.done = done;
    w->caller.arg = arg;
    w->phase = RM_WORK_COMMITTING;
    rm_pg_send(w->conn, "COMMIT");
}

static void work_one_committed(struct pg_work *w, const PGresult *r)
{
    if (!rm_pg_is_tag(r, "COMMIT")) {
        work_refuse(w, r, rm_pg_is_tag(r, "ROLLBACK") ? "the transaction had failed" : NULL);
        return;
    }
    work_done(w, rm_caller_proof(&w->caller));
}

void rm_pg_work_abandon(struct rm_work *work, rm_answer_cb done, void *arg)
{
    struct pg_work *w = (struct pg_work *)work;

    w->caller.done = done;
    w->caller.arg = arg;
    w->caller.abandoned = true;
    switch (w->phase) {
    case RM_WORK_READY:
        rm_pg_work_rollback(w, RM_WORK_ABANDONING);
        return;
    case RM_WORK_WAITING:
        rm_pool_withdraw(&w->rm->pool, &w->job.base);
        return;
    case RM_WORK_EXECUTING:
        w->job.base.deadline_ms = rm_pool_now(&w->rm->pool) + RM_ABANDON_TIMEOUT_MS;
        rm_pg_conn_cancel(w->conn);
        return;
    case RM_WORK_PROVING: /* a short query is in flight, so there is no need to cancel it */
        w->job.base.deadline_ms = rm_pool_now(&w->rm->pool) + RM_ABANDON_TIMEOUT_MS;
        return;
    default:
        assert(false && "abandoned in this phase");
    }
}

/* Reports the rollback of abandoned work. ROLLBACK PREPARED can fail if a late cancel request hits it; the
 * result is then RM_UNKNOWN. */
static void work_abandoned(struct pg_work *w, const PGresult *r)
{
    bool done = !w->undoes || rm_pg_is_tag(r, "ROLLBACK PREPARED") || rm_pg_is_sqlstate(r, "42704");

    if (!done)
        rm_pg_error_text(r, w->text, sizeof w->text);
    rm_pg_work_over(w);
    rm_caller_answer(&w->caller, done ? RM_DONE : RM_UNKNOWN, done ? NULL : w->text, NULL);
}

void rm_pg_vote_replied(struct pg_work *w, const struct pg_reply *reply)
{
    const PGresult *last = rm_pg_result(reply, reply->n - 1);

    switch (w->phase) {
    case RM_WORK_ASKING:
        work_holds_known(w, last);
        return;
    case RM_WORK_PREPARING:
        work_prepared(w, reply);
        return;
    case RM_WORK_COMMITTING_READS:
        work_read_committed(w, last);
        return;
    case RM_WORK_PROVING:
        work_proof_known(w, last);
        return;
    case RM_WORK_COMMITTING:
        work_one_committed(w, last);
        return;
    case RM_WORK_REFUSING:
        rm_pg_work_over(w);
        rm_caller_answer(&w->caller, RM_REFUSED, w->text, NULL);
        return;
    case RM_WORK_ABANDONING:
        work_abandoned(w, last);
        return;
    default:
        assert(false && "a reply in this phase");
    }
}
