/* rm_pg_work: executes a branch's statements; see rm_pg_work.h. */
#include "participant/postgresql/rm_pg_work.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/values.h"

enum { TIME_OID = 1083, TIMESTAMP_OID = 1114 }; /* the types without time zone, from pg_type */

static struct pg_work *work_of(struct pg_job *job)
{
    return (struct pg_work *)job;
}

/* Executing statements */

static void work_names(struct pg_work *w, const PGresult *r)
{
    w->caller.n_columns = (uint16_t)PQnfields(r);
    for (int i = 0; i < w->caller.n_columns; i++)
        buf_put_str(&w->caller.cells, PQfname(r, i));
}

/* Takes one row of the answer. If the rows no longer fit into a message, the others are read and dropped, and
 * the server is asked to stop. */
static void work_row(struct pg_job *job, const PGresult *r)
{
    struct pg_work *w = work_of(job);

    if (w->caller.refused != NULL)
        return;
    if (w->caller.n_rows == 0)
        work_names(w, r);
    for (int i = 0; i < w->caller.n_columns; i++)
        buf_put_str(&w->caller.cells, PQgetisnull(r, 0, i) ? NULL : PQgetvalue(r, 0, i));
    rm_caller_count_row(&w->caller);
    if (w->caller.refused != NULL)
        rm_pg_conn_cancel(w->conn);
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

/* Returns the branch's proof if its last statement has prepared it, otherwise NULL. A branch that the
 * synchronous standby may lack does not count as prepared. */
static const char *work_early_vote(struct pg_work *w, const struct pg_reply *reply)
{
    const PGresult *proof;

    if (!w->prepared)
        return NULL;
    proof = rm_pg_vote_result(reply, VOTE_PROOF);
    rm_pg_work_note_standby(w->conn, proof);
    if (w->conn->gave_up)
        return NULL;
    rm_pg_proof_of_vote(w->conn, proof, w->caller.proof);
    return rm_caller_proof(&w->caller);
}

static void work_rows_result(struct pg_work *w, const PGresult *r, const char *early_vote, bool lost)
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
        work_names(w, r);
    rm_caller_answer_rows(&w->caller, work_affected(r), early_vote, lost);
}

/* Whether the statement has ended the transaction, though its text did not look like it. The earlier work is
 * then committed or rolled back already, and later statements would run outside this branch. */
static bool work_ended(const struct pg_work *w, const PGresult *r, bool open)
{
    ExecStatusType status = PQresultStatus(r);

    if (status != PGRES_TUPLES_OK && status != PGRES_COMMAND_OK)
        return false;
    return !open || rm_pg_tag_ends(w->statement, PQcmdStatus((PGresult *)(uintptr_t)r));
}

static void work_ended_by_statement(struct pg_work *w)
{
    /* Closing the connection rolls back any transaction that the statement began. */
    w->conn->base.broken = true;
    rm_pg_work_over(w);
    rm_caller_end_statement(&w->caller, TX_EHEURISTIC, RM_ENDED_TEXT);
}

/* Whether the statement has changed at least one row. */
static bool work_changed(const PGresult *r)
{
    return strtoull(PQcmdTuples((PGresult *)(uintptr_t)r), NULL, 10) > 0;
}

static bool work_has_offset(const struct rm_statement *s, int i)
{
    return rm_value_type(s, i) == TXN_ZONED_TIME && !value_is_utc(s->values[i]);
}

static bool work_has_offsets(const struct rm_statement *s)
{
    for (int i = 0; s->types != NULL && i < s->n_values; i++) {
        if (work_has_offset(s, i))
            return true;
    }
    return false;
}

/* The server silently ignores an offset when it reads a value as a type without time zone. If that has
 * happened, this ends the work and returns true. */
static bool work_refuse_lost_offset(struct pg_work *w, const PGresult *description)
{
    const struct rm_statement *s = &w->caller.statement;

    for (int i = 0; i < s->n_values && i < PQnparams(description); i++) {
        Oid type = PQparamtype(description, i);

        if (!work_has_offset(s, i) || (type != TIME_OID && type != TIMESTAMP_OID))
            continue;
        snprintf(
            w->text, sizeof w->text,
            "parameter %d would lose its offset from UTC, because the statement takes it as a type without "
            "time zone. Convert it, and pass it without an offset",
            i + 1);
        w->conn->base.broken = true; /* closing the connection rolls the branch back */
        rm_pg_work_over(w);
        rm_caller_end_statement(&w->caller, TX_ESTATEMENT, w->text);
        return true;
    }
    return false;
}

static void work_executed(struct pg_work *w, const struct pg_reply *reply)
{
    const PGresult *r = rm_pg_vote_result(reply, w->votes ? VOTE_RESULTS : w->describes ? 1 : 0);
    bool votes = w->votes, open = votes || PQtransactionStatus(w->conn->pg) != PQTRANS_IDLE;

    if (work_ended(w, r, open)) {
        work_ended_by_statement(w);
        return;
    }
    if (w->describes && work_refuse_lost_offset(w, rm_pg_vote_result(reply, 0)))
        return;
    w->wrote = w->wrote || (w->writes && work_changed(r));
    w->prepared = votes && rm_pg_is_tag(rm_pg_vote_result(reply, VOTE_PREPARE), "PREPARE TRANSACTION");
    if (w->caller.abandoned) {
        rm_caller_answer_error(&w->caller, TX_EROLLBACK, "the branch was rolled back while the statement ran",
                               false);
        if (open) {
            rm_pg_work_rollback(w, RM_WORK_ABANDONING);
            return;
        }
        rm_pg_work_over(w);
        rm_caller_answer(&w->caller, RM_DONE, NULL, NULL);
        return;
    }
    if (open)
        w->phase = RM_WORK_READY;
    else
        rm_pg_work_over(w);
    work_rows_result(w, r, work_early_vote(w, reply), !open); /* frees `w`, if the transaction has ended */
    if (!votes)
        return;
    w->votes = false;
    if (w->phase == RM_WORK_PREPARING)
        rm_pg_vote_replied(w, reply);
}

/* Sends a statement. If it is the last one of a branch that writes, PREPARE TRANSACTION goes with it,
 * unless its offsets must be checked first. */
static void work_send(struct pg_work *w, const struct rm_statement *s, bool begin)
{
    w->phase = RM_WORK_EXECUTING;
    w->writes = rm_pg_statement_writes(s->text);
    w->votes = s->last && !w->describes && (w->writes || w->wrote);
    if (pg_cache_is_usable(&w->conn->cache) && !rm_pg_statement_spares_cache(s->text))
        w->conn->cache.is_stale = true;
    rm_pg_send_work(w->conn, &(struct pg_request){begin, s, w->votes ? w->gid : NULL, w->describes});
}

static void work_start(struct pg_job *job, struct pg_conn *c)
{
    struct pg_work *w = work_of(job);

    w->conn = c;
    snprintf(w->backend, sizeof w->backend, "%s", c->backend);
    work_send(w, &w->caller.statement, true);
    if (!w->describes)
        rm_caller_free_statement(&w->caller);
}

int rm_pg_work_exec(struct rm_work *work, const struct rm_statement *s, rm_rows_cb done, void *arg,
                    struct tx_error *e)
{
    struct pg_work *w = (struct pg_work *)work;
    enum pg_statement statement = rm_pg_statement(s->text);

    assert(w->phase == RM_WORK_NEW || w->phase == RM_WORK_READY);
    if (statement == PG_STATEMENT_ENDS)
        return err_set(
            e, TX_EREFUSED,
            "transactions are begun and ended by the coordinator; leave BEGIN, COMMIT, ROLLBACK and PREPARE "
            "TRANSACTION to it (savepoints are allowed)");
    w->describes = work_has_offsets(s);
    /* The first statement has to wait for a connection. */
    if ((w->phase == RM_WORK_NEW || w->describes) && rm_caller_keep_statement(&w->caller, s, e) != TX_OK)
        return TX_ENOMEM;
    rm_caller_expect_rows(&w->caller, done, arg);
    w->statement = statement;
    if (w->phase == RM_WORK_NEW) {
        w->phase = RM_WORK_WAITING;
        rm_pool_submit(&w->rm->pool, &w->job.base);
        return TX_OK;
    }
    work_send(w, s, false);
    return TX_OK;
}

/* Callbacks for the connection pool */

static void work_dropped(struct rm_job *job, int code, const char *text)
{
    struct pg_work *w = (struct pg_work *)job;
    enum rm_work_phase phase = w->phase;

    w->conn = NULL;
    w->phase = RM_WORK_OVER;
    rm_caller_answer_dropped(&w->caller, phase, code, text);
}

static void work_replied(struct pg_job *job, struct pg_conn *c, const struct pg_reply *reply)
{
    struct pg_work *w = work_of(job);

    (void)c;
    if (w->phase == RM_WORK_EXECUTING)
        work_executed(w, reply);
    else
        rm_pg_vote_replied(w, reply);
}

struct rm_work *rm_pg_work_begin(struct rm *rm, const char *gid, void (*lost)(void *arg, const char *why),
                                 void *arg)
{
    struct pg_work *w = calloc(1, sizeof *w);

    if (w == NULL)
        return NULL;
    snprintf(w->gid, sizeof w->gid, "%s", gid);
    w->job.base.is_long_running = true;
    w->job.base.gid = w->gid;
    w->job.start = work_start;
    w->job.replied = work_replied;
    w->job.base.dropped = work_dropped;
    w->job.row = work_row;
    w->rm = pg_rm_of(rm);
    w->caller.lost = lost;
    w->caller.lost_arg = arg;
    return (struct rm_work *)w;
}

void rm_pg_work_end(struct rm_work *work)
{
    struct pg_work *w = (struct pg_work *)work;

    assert(w->phase == RM_WORK_OVER || w->phase == RM_WORK_NEW);
    rm_caller_release(&w->caller);
    free(w);
}

const char *rm_pg_work_vote(const struct rm_work *work)
{
    const struct pg_work *w = (const struct pg_work *)work;
    struct pg_proof p;

    /* A proof for a commit in one phase has no position. */
    return pg_proof_parse(w->caller.proof, &p) && p.lsn != 0 ? w->caller.proof : "";
}

const char *rm_pg_work_backend(const struct rm_work *work)
{
    const struct pg_work *w = (const struct pg_work *)work;

    return w->backend;
}
