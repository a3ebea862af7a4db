/* exec: executes a branch's statements; see exec.h. */
#include "participant/postgresql/exec.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/values.h"
#include "participant/postgresql/driver.h"
#include "participant/rm/branch.h"

enum { TIME_OID = 1083, TIMESTAMP_OID = 1114 }; /* the types without time zone, from pg_type */

static struct pg_branch *pg_branch_of(struct pg_job *job)
{
    return (struct pg_branch *)job;
}

/* Ending a branch */

/* Ends the work, and gives its connection back. */
static void rm_pg_branch_over(struct pg_branch *w)
{
    struct pg_conn *c = w->conn;

    w->phase = RM_BRANCH_OVER;
    w->conn = NULL;
    rm_pg_conn_release(c, w->clean);
}

/* Sends the rollback, with a time limit. `phase`: RM_BRANCH_REFUSING or RM_BRANCH_ABANDONING. */
static void rm_pg_branch_rollback(struct pg_branch *w, enum rm_branch_phase phase)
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
static void pg_branch_refuse(struct pg_branch *w, const PGresult *r, const char *text)
{
    if (text == NULL)
        rm_pg_error_text(r, w->text, sizeof w->text);
    else
        snprintf(w->text, sizeof w->text, "%s", text);
    if (PQtransactionStatus(w->conn->pg) != PQTRANS_IDLE) {
        rm_pg_branch_rollback(w, RM_BRANCH_REFUSING);
        return;
    }
    rm_pg_branch_over(w);
    rm_caller_answer(&w->caller, RM_REFUSED, w->text, NULL);
}

/* Reports a successful PREPARE or COMMIT. If the server stopped waiting for its synchronous standby, the result
 * is RM_UNKNOWN, and look() or status() must confirm it. */
static void pg_branch_done(struct pg_branch *w, const char *evidence)
{
    bool gave_up = rm_pg_standby_gave_up(w->conn);

    rm_pg_branch_over(w);
    rm_caller_answer(&w->caller, gave_up ? RM_UNKNOWN : RM_DONE, gave_up ? PG_STANDBY_LACKS_TEXT : NULL,
                     evidence);
}

/* Preparing */

/* Explains a failed PREPARE TRANSACTION, or returns NULL if the server's message is enough. Error 0A000 means
 * that the transaction used a feature that cannot be prepared. The text then recommends a transaction with a
 * single branch, which needs no prepare. */
static const char *pg_branch_refusal(const PGresult *r, char text[TEXT_LIMIT + 1])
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

/* Sets c->gave_up if the PREPARE with this evidence has skipped a new standby. It may be called twice.
 *
 * PG_SYNCHRONOUS is a third of the evidence's cost, so a connection omits it while the server has no standby.
 * If there is one now, this PREPARE may not have waited for it. */
static void rm_pg_branch_note_standby(struct pg_conn *c, const PGresult *evidence)
{
    bool has_standby = rm_pg_level_of_vote(evidence) != PG_LEVEL_UNSTATED;

    c->gave_up = c->gave_up || (has_standby && c->had_no_standby);
    c->had_no_standby = !has_standby;
}

/* Votes yes only if the command tag is "PREPARE TRANSACTION". In a failed transaction the command also
 * succeeds, but with the tag ROLLBACK. */
static void pg_branch_prepared(struct pg_branch *w, const struct pg_reply *reply)
{
    const PGresult *r = rm_pg_vote_result(reply, VOTE_PREPARE),
                   *evidence = rm_pg_vote_result(reply, VOTE_EVIDENCE);
    char text[TEXT_LIMIT + 1];

    w->prepared = false;
    w->clean = rm_pg_is_session_reset(rm_pg_vote_result(reply, VOTE_RESET));
    if (!rm_pg_is_tag(r, "PREPARE TRANSACTION")) {
        pg_branch_refuse(w, PQresultStatus(r) == PGRES_PIPELINE_ABORTED ? evidence : r,
                         pg_branch_refusal(r, text));
        return;
    }
    rm_pg_branch_note_standby(w->conn, evidence);
    rm_pg_evidence_of_vote(w->conn, evidence, w->caller.evidence);
    pg_branch_done(w, w->caller.evidence);
}

static void pg_branch_send_prepare(struct pg_branch *w)
{
    w->phase = RM_BRANCH_PREPARING;
    rm_pg_send_work(w->conn, &(struct pg_request){.prepare = w->gid});
}

void rm_pg_branch_prepare(struct rm_branch *work, const char *gid, rm_answer_cb done, void *arg)
{
    struct pg_branch *w = (struct pg_branch *)work;

    assert(w->phase == RM_BRANCH_READY && strcmp(gid, w->gid) == 0);
    w->caller.done = done;
    w->caller.arg = arg;
    if (w->votes) {
        /* PREPARE was sent with the last statement, so pg_branch_executed() reports the vote. */
        w->phase = RM_BRANCH_PREPARING;
        return;
    }
    /* A failed transaction rejects every query, so roll back without asking whether the branch wrote. */
    if (PQtransactionStatus(w->conn->pg) != PQTRANS_INTRANS) {
        snprintf(w->text, sizeof w->text, "a statement in this branch had failed");
        rm_pg_branch_rollback(w, RM_BRANCH_REFUSING);
    } else if (w->wrote) {
        pg_branch_send_prepare(w);
    } else {
        w->phase = RM_BRANCH_ASKING;
        rm_pg_send(w->conn, "SELECT " PG_HOLDS);
    }
}

static void pg_branch_holds_known(struct pg_branch *w, const PGresult *r)
{
    const char *holds = rm_pg_value(r, 0);

    if (holds == NULL) {
        pg_branch_refuse(w, r, NULL);
        return;
    }
    if (strcmp(holds, "t") == 0) {
        pg_branch_send_prepare(w);
        return;
    }
    w->phase = RM_BRANCH_COMMITTING_READS;
    rm_pg_send(w->conn, "COMMIT");
}

static void pg_branch_read_committed(struct pg_branch *w, const PGresult *r)
{
    if (!rm_pg_is_tag(r, "COMMIT")) {
        pg_branch_refuse(w, r, NULL);
        return;
    }
    rm_pg_branch_over(w);
    rm_caller_answer(&w->caller, RM_READ_ONLY, NULL, NULL);
}

/* Committing in one phase, and rolling back abandoned work */

/* If the work holds locks or has written to foreign tables but has no xid, it gets one here, so that the
 * outcome of its COMMIT can be looked up. */
void rm_pg_branch_prove(struct rm_branch *work, rm_answer_cb done, void *arg)
{
    struct pg_branch *w = (struct pg_branch *)work;
    char sql[2048];

    assert(w->phase == RM_BRANCH_READY);
    w->caller.proved_done = done;
    w->caller.proved_arg = arg;
    w->phase = RM_BRANCH_PROVING;
    snprintf(sql, sizeof sql,
             "SELECT CASE WHEN %s THEN pg_catalog.pg_current_xact_id() END, %s, " PG_LEVEL_COLUMNS,
             w->wrote ? "true" : PG_HOLDS, pg_incarnation(PQserverVersion(w->conn->pg)));
    rm_pg_send(w->conn, sql);
}

static void pg_branch_evidence_known(struct pg_branch *w, const PGresult *r)
{
    if (w->caller.abandoned) {
        rm_caller_answer_evidence(&w->caller, RM_REFUSED, "the branch was rolled back meanwhile");
        rm_pg_branch_rollback(w, RM_BRANCH_ABANDONING);
        return;
    }
    w->phase = RM_BRANCH_READY;
    if (PQresultStatus(r) == PGRES_TUPLES_OK) {
        rm_pg_evidence_format_one_phase(rm_pg_value(r, 0), rm_pg_value(r, 1),
                                        pg_level_parse(rm_pg_text(r, 2), rm_pg_text(r, 3)), w->caller.evidence);
        rm_caller_answer_evidence(&w->caller, RM_DONE, NULL);
        return;
    }
    if (rm_pg_is_sqlstate(r, "25P02"))
        snprintf(w->text, sizeof w->text, "a statement in this branch had failed");
    else
        rm_pg_error_text(r, w->text, sizeof w->text);
    rm_caller_answer_evidence(&w->caller, RM_REFUSED, w->text);
}

void rm_pg_branch_one_phase(struct rm_branch *work, rm_answer_cb done, void *arg)
{
    struct pg_branch *w = (struct pg_branch *)work;

    assert(w->phase == RM_BRANCH_READY && w->caller.proved);
    w->caller.done = done;
    w->caller.arg = arg;
    w->phase = RM_BRANCH_COMMITTING;
    rm_pg_send(w->conn, "COMMIT");
}

static void pg_branch_one_committed(struct pg_branch *w, const PGresult *r)
{
    if (!rm_pg_is_tag(r, "COMMIT")) {
        pg_branch_refuse(w, r, rm_pg_is_tag(r, "ROLLBACK") ? "the transaction had failed" : NULL);
        return;
    }
    pg_branch_done(w, rm_caller_evidence(&w->caller));
}

void rm_pg_branch_abandon(struct rm_branch *work, rm_answer_cb done, void *arg)
{
    struct pg_branch *w = (struct pg_branch *)work;

    w->caller.done = done;
    w->caller.arg = arg;
    w->caller.abandoned = true;
    switch (w->phase) {
    case RM_BRANCH_READY:
        rm_pg_branch_rollback(w, RM_BRANCH_ABANDONING);
        return;
    case RM_BRANCH_WAITING:
        rm_pool_withdraw(&w->rm->pool, &w->job.base);
        return;
    case RM_BRANCH_EXECUTING:
        w->job.base.deadline_ms = rm_pool_now(&w->rm->pool) + RM_ABANDON_TIMEOUT_MS;
        rm_pg_conn_cancel(w->conn);
        return;
    case RM_BRANCH_PROVING: /* a short query is in flight, so there is no need to cancel it */
        w->job.base.deadline_ms = rm_pool_now(&w->rm->pool) + RM_ABANDON_TIMEOUT_MS;
        return;
    default:
        assert(false && "abandoned in this phase");
    }
}

/* Reports the rollback of abandoned work. ROLLBACK PREPARED can fail if a late cancel request hits it; the
 * result is then RM_UNKNOWN. */
static void pg_branch_abandoned(struct pg_branch *w, const PGresult *r)
{
    bool done = !w->undoes || rm_pg_is_tag(r, "ROLLBACK PREPARED") || rm_pg_is_sqlstate(r, "42704");

    if (!done)
        rm_pg_error_text(r, w->text, sizeof w->text);
    rm_pg_branch_over(w);
    rm_caller_answer(&w->caller, done ? RM_DONE : RM_UNKNOWN, done ? NULL : w->text, NULL);
}

/* Takes the reply to anything except an application's statement. */
static void rm_pg_vote_replied(struct pg_branch *w, const struct pg_reply *reply)
{
    const PGresult *last = rm_pg_result(reply, reply->n - 1);

    switch (w->phase) {
    case RM_BRANCH_ASKING:
        pg_branch_holds_known(w, last);
        return;
    case RM_BRANCH_PREPARING:
        pg_branch_prepared(w, reply);
        return;
    case RM_BRANCH_COMMITTING_READS:
        pg_branch_read_committed(w, last);
        return;
    case RM_BRANCH_PROVING:
        pg_branch_evidence_known(w, last);
        return;
    case RM_BRANCH_COMMITTING:
        pg_branch_one_committed(w, last);
        return;
    case RM_BRANCH_REFUSING:
        rm_pg_branch_over(w);
        rm_caller_answer(&w->caller, RM_REFUSED, w->text, NULL);
        return;
    case RM_BRANCH_ABANDONING:
        pg_branch_abandoned(w, last);
        return;
    default:
        assert(false && "a reply in this phase");
    }
}

/* Executing statements */

static void pg_branch_names(struct pg_branch *w, const PGresult *r)
{
    w->caller.n_columns = (uint16_t)PQnfields(r);
    for (int i = 0; i < w->caller.n_columns; i++)
        buf_put_str(&w->caller.cells, PQfname(r, i));
}

/* Takes one row of the answer. If the rows no longer fit into a message, the others are read and dropped, and
 * the server is asked to stop. */
static void pg_branch_row(struct pg_job *job, const PGresult *r)
{
    struct pg_branch *w = pg_branch_of(job);

    if (w->caller.refused != NULL)
        return;
    if (w->caller.n_rows == 0)
        pg_branch_names(w, r);
    for (int i = 0; i < w->caller.n_columns; i++)
        buf_put_str(&w->caller.cells, PQgetisnull(r, 0, i) ? NULL : PQgetvalue(r, 0, i));
    rm_caller_count_row(&w->caller);
    if (w->caller.refused != NULL)
        rm_pg_conn_cancel(w->conn);
}

static uint64_t pg_branch_affected(const PGresult *r)
{
    static const char *const tags[] = {"INSERT ", "UPDATE ", "DELETE ", "MERGE "};
    const char *tag = PQcmdStatus((PGresult *)(uintptr_t)r);

    for (size_t i = 0; i < sizeof tags / sizeof *tags; i++) {
        if (strncmp(tag, tags[i], strlen(tags[i])) == 0)
            return strtoull(PQcmdTuples((PGresult *)(uintptr_t)r), NULL, 10);
    }
    return 0;
}

/* Returns the branch's evidence if its last statement has prepared it, otherwise NULL. A branch that the
 * synchronous standby may lack does not count as prepared. */
static const char *pg_branch_early_vote(struct pg_branch *w, const struct pg_reply *reply)
{
    const PGresult *evidence;

    if (!w->prepared)
        return NULL;
    evidence = rm_pg_vote_result(reply, VOTE_EVIDENCE);
    rm_pg_branch_note_standby(w->conn, evidence);
    if (w->conn->gave_up)
        return NULL;
    rm_pg_evidence_of_vote(w->conn, evidence, w->caller.evidence);
    return rm_caller_evidence(&w->caller);
}

static void pg_branch_rows_result(struct pg_branch *w, const PGresult *r, const char *early_vote, bool lost)
{
    ExecStatusType status = PQresultStatus(r);

    if (w->caller.refused != NULL) {
        rm_caller_answer_error(&w->caller, TX_ETOOBIG, w->caller.refused, lost);
        return;
    }
    if (status != PGRES_TUPLES_OK && status != PGRES_COMMAND_OK && status != PGRES_EMPTY_QUERY) {
        rm_pg_error_text(r, w->text, sizeof w->text);
        rm_caller_answer_error(&w->caller, TX_ESTATEMENT, w->text, lost);
        return;
    }
    if (status == PGRES_TUPLES_OK && w->caller.n_rows == 0)
        pg_branch_names(w, r);
    rm_caller_answer_rows(&w->caller, pg_branch_affected(r), early_vote, lost);
}

/* Whether the statement has ended the transaction, though its text did not look like it. The earlier work is
 * then committed or rolled back already, and later statements would run outside this branch. */
static bool pg_branch_ended(const struct pg_branch *w, const PGresult *r, bool open)
{
    ExecStatusType status = PQresultStatus(r);

    if (status != PGRES_TUPLES_OK && status != PGRES_COMMAND_OK)
        return false;
    return !open || rm_pg_tag_ends(w->statement, PQcmdStatus((PGresult *)(uintptr_t)r));
}

static void pg_branch_ended_by_statement(struct pg_branch *w)
{
    /* Closing the connection rolls back any transaction that the statement began. */
    w->conn->base.broken = true;
    rm_pg_branch_over(w);
    rm_caller_end_statement(&w->caller, TX_EHEURISTIC, RM_ENDED_TEXT);
}

/* Whether the statement has changed at least one row. */
static bool pg_branch_changed(const PGresult *r)
{
    return strtoull(PQcmdTuples((PGresult *)(uintptr_t)r), NULL, 10) > 0;
}

static bool pg_branch_has_offset(const struct rm_statement *s, int i)
{
    return rm_value_type(s, i) == TXN_ZONED_TIME && !value_is_utc(s->values[i]);
}

static bool pg_branch_has_offsets(const struct rm_statement *s)
{
    for (int i = 0; s->types != NULL && i < s->n_values; i++) {
        if (pg_branch_has_offset(s, i))
            return true;
    }
    return false;
}

/* The server silently ignores an offset when it reads a value as a type without time zone. If that has
 * happened, this ends the work and returns true. */
static bool pg_branch_refuse_lost_offset(struct pg_branch *w, const PGresult *description)
{
    const struct rm_statement *s = &w->caller.statement;

    for (int i = 0; i < s->n_values && i < PQnparams(description); i++) {
        Oid type = PQparamtype(description, i);

        if (!pg_branch_has_offset(s, i) || (type != TIME_OID && type != TIMESTAMP_OID))
            continue;
        snprintf(
            w->text, sizeof w->text,
            "parameter %d would lose its offset from UTC, because the statement takes it as a type without "
            "time zone. Convert it, and pass it without an offset",
            i + 1);
        w->conn->base.broken = true; /* closing the connection rolls the branch back */
        rm_pg_branch_over(w);
        rm_caller_end_statement(&w->caller, TX_ESTATEMENT, w->text);
        return true;
    }
    return false;
}

static void pg_branch_executed(struct pg_branch *w, const struct pg_reply *reply)
{
    const PGresult *r = rm_pg_vote_result(reply, w->votes ? VOTE_RESULTS : w->describes ? 1 : 0);
    bool votes = w->votes, open = votes || PQtransactionStatus(w->conn->pg) != PQTRANS_IDLE;

    if (pg_branch_ended(w, r, open)) {
        pg_branch_ended_by_statement(w);
        return;
    }
    if (w->describes && pg_branch_refuse_lost_offset(w, rm_pg_vote_result(reply, 0)))
        return;
    w->wrote = w->wrote || (w->writes && pg_branch_changed(r));
    w->prepared = votes && rm_pg_is_tag(rm_pg_vote_result(reply, VOTE_PREPARE), "PREPARE TRANSACTION");
    if (w->caller.abandoned) {
        rm_caller_answer_error(&w->caller, TX_EROLLBACK, "the branch was rolled back while the statement ran",
                               false);
        if (open) {
            rm_pg_branch_rollback(w, RM_BRANCH_ABANDONING);
            return;
        }
        rm_pg_branch_over(w);
        rm_caller_answer(&w->caller, RM_DONE, NULL, NULL);
        return;
    }
    if (open)
        w->phase = RM_BRANCH_READY;
    else
        rm_pg_branch_over(w);
    pg_branch_rows_result(w, r, pg_branch_early_vote(w, reply),
                          !open); /* frees `w`, if the transaction has ended */
    if (!votes)
        return;
    w->votes = false;
    if (w->phase == RM_BRANCH_PREPARING)
        rm_pg_vote_replied(w, reply);
}

/* Sends a statement. If it is the last one of a branch that writes, PREPARE TRANSACTION goes with it,
 * unless its offsets must be checked first. */
static void pg_branch_send(struct pg_branch *w, const struct rm_statement *s, bool begin)
{
    w->phase = RM_BRANCH_EXECUTING;
    w->writes = rm_pg_statement_writes(s->text);
    w->votes = s->last && !w->describes && (w->writes || w->wrote);
    if (pg_cache_is_usable(&w->conn->cache) && !rm_pg_statement_spares_cache(s->text))
        w->conn->cache.is_stale = true;
    rm_pg_send_work(w->conn, &(struct pg_request){begin, s, w->votes ? w->gid : NULL, w->describes});
}

static void pg_branch_start(struct pg_job *job, struct pg_conn *c)
{
    struct pg_branch *w = pg_branch_of(job);

    w->conn = c;
    snprintf(w->backend, sizeof w->backend, "%s", c->backend);
    pg_branch_send(w, &w->caller.statement, true);
    if (!w->describes)
        rm_caller_free_statement(&w->caller);
}

int rm_pg_branch_exec(struct rm_branch *work, const struct rm_statement *s, rm_rows_cb done, void *arg,
                      struct tx_error *e)
{
    struct pg_branch *w = (struct pg_branch *)work;
    enum pg_statement statement = rm_pg_statement(s->text);

    assert(w->phase == RM_BRANCH_NEW || w->phase == RM_BRANCH_READY);
    if (statement == PG_STATEMENT_ENDS)
        return err_set(
            e, TX_EREFUSED,
            "transactions are begun and ended by the coordinator; leave BEGIN, COMMIT, ROLLBACK and PREPARE "
            "TRANSACTION to it (savepoints are allowed)");
    w->describes = pg_branch_has_offsets(s);
    /* The first statement has to wait for a connection. */
    if ((w->phase == RM_BRANCH_NEW || w->describes) && rm_caller_keep_statement(&w->caller, s, e) != TX_OK)
        return TX_ENOMEM;
    rm_caller_expect_rows(&w->caller, done, arg);
    w->statement = statement;
    if (w->phase == RM_BRANCH_NEW) {
        w->phase = RM_BRANCH_WAITING;
        rm_pool_submit(&w->rm->pool, &w->job.base);
        return TX_OK;
    }
    pg_branch_send(w, s, false);
    return TX_OK;
}

/* Callbacks for the connection pool */

static void pg_branch_dropped(struct rm_job *job, int code, const char *text)
{
    struct pg_branch *w = (struct pg_branch *)job;
    enum rm_branch_phase phase = w->phase;

    w->conn = NULL;
    w->phase = RM_BRANCH_OVER;
    rm_caller_answer_dropped(&w->caller, phase, code, text);
}

static void pg_branch_replied(struct pg_job *job, struct pg_conn *c, const struct pg_reply *reply)
{
    struct pg_branch *w = pg_branch_of(job);

    (void)c;
    if (w->phase == RM_BRANCH_EXECUTING)
        pg_branch_executed(w, reply);
    else
        rm_pg_vote_replied(w, reply);
}

struct rm_branch *rm_pg_branch_begin(struct rm *rm, const char *gid, void (*lost)(void *arg, const char *why),
                                     void *arg)
{
    struct pg_branch *w = calloc(1, sizeof *w);

    if (w == NULL)
        return NULL;
    snprintf(w->gid, sizeof w->gid, "%s", gid);
    w->job.base.is_long_running = true;
    w->job.base.gid = w->gid;
    w->job.start = pg_branch_start;
    w->job.replied = pg_branch_replied;
    w->job.base.dropped = pg_branch_dropped;
    w->job.row = pg_branch_row;
    w->rm = pg_rm_of(rm);
    w->caller.lost = lost;
    w->caller.lost_arg = arg;
    return (struct rm_branch *)w;
}

void rm_pg_branch_end(struct rm_branch *work)
{
    struct pg_branch *w = (struct pg_branch *)work;

    assert(w->phase == RM_BRANCH_OVER || w->phase == RM_BRANCH_NEW);
    rm_caller_release(&w->caller);
    free(w);
}

const char *rm_pg_branch_vote(const struct rm_branch *work)
{
    const struct pg_branch *w = (const struct pg_branch *)work;
    struct pg_xid_info p;

    /* Evidence for a commit in one phase has no position. */
    return pg_xid_info_parse(w->caller.evidence, &p) && p.lsn != 0 ? w->caller.evidence : "";
}

const char *rm_pg_branch_backend(const struct rm_branch *work)
{
    const struct pg_branch *w = (const struct pg_branch *)work;

    return w->backend;
}
