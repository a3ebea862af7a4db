/* rm_pg_finish: what the server's answers mean for a prepared branch; see rm_pg_finish.h. */
#include "participant/postgresql/rm_pg_finish.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/pg_xact.h"
#include "libtx/shared/util/memory.h"

static struct pg_finish *finish_of(struct pg_job *job)
{
    return (struct pg_finish *)job;
}

static void finish_dropped(struct rm_job *job, int code, const char *text)
{
    struct pg_finish *f = (struct pg_finish *)job;

    (void)code;
    f->conn = NULL;
    for (unsigned i = 0; i < f->n_batched; i++)
        rm_pg_finish_end(f->batched[i], RM_UNKNOWN, text);
    rm_pg_finish_end(f, RM_UNKNOWN, text);
}

/* Sending requests */

static void finish_ask_proof(struct pg_finish *f)
{
    const char *xid = f->vote.xid;
    struct rm_statement s = {
        "SELECT pg_catalog.pg_xact_status($1::pg_catalog.xid8), pg_catalog.pg_current_wal_insert_lsn()", 1,
        &xid, false, NULL};

    if (rm_pg_command_reset_role(f, finish_ask_proof))
        return;
    f->phase = PG_FINISH_XID_STATUS;
    rm_pg_send_statement(f->conn, &s);
}

static void finish_ask_history(struct pg_finish *f)
{
    char question[96];

    if (rm_pg_command_reset_role(f, finish_ask_history))
        return;
    f->phase = PG_FINISH_HISTORY;
    rm_pg_lineage_question(f->conn, question);
    rm_pg_send(f->conn, question);
}

static void finish_ask_status(struct pg_finish *f)
{
    const char *xid = f->xid;
    char sql[512];
    struct rm_statement s = {sql, 1, &xid, false, NULL};

    snprintf(sql, sizeof sql, "SELECT pg_catalog.pg_xact_status($1::pg_catalog.xid8), %s",
             pg_incarnation(PQserverVersion(f->conn->pg)));
    rm_pg_send_statement(f->conn, &s);
}

static void finish_ask_standby(struct pg_finish *f)
{
    if (rm_pg_command_reset_role(f, finish_ask_standby))
        return;
    f->phase = PG_FINISH_STANDBY;
    rm_pg_standby_ask(f->conn);
}

static void finish_look(struct pg_finish *f)
{
    char alive[256], sql[sizeof PG_PREPARED_ROW + GID_SIZE + 8];
    const char *const batch[] = {alive, sql};

    /* First asks whether the backend still exists, and then whether the branch is prepared. In this order, "no"
     * to both is final. */
    snprintf(alive, sizeof alive, "SELECT pg_catalog.count(*) FROM pg_catalog.pg_stat_activity WHERE %s",
             f->backend[0] == '\0' ? "false" : f->backend);
    snprintf(sql, sizeof sql, PG_PREPARED_ROW "'%s'", f->gid);
    rm_pg_send_batch(f->conn, batch, 2);
}

static void finish_send_first(struct pg_job *job, struct pg_conn *c)
{
    struct pg_finish *f = finish_of(job);

    f->conn = c;
    switch (f->phase) {
    case PG_FINISH_LOOK:
        finish_look(f);
        return;
    case PG_FINISH_ONE_PHASE:
        finish_ask_status(f);
        return;
    case PG_FINISH_OWNER:
        rm_pg_command_ask_owner(f);
        return;
    case PG_FINISH_STANDBY:
        finish_ask_standby(f);
        return;
    default:
        rm_pg_command_send(f);
    }
}

/* Handling replies */

/* Ends the job for a branch that is not prepared, when nothing proves what became of it. */
static void finish_without_proof(struct pg_finish *f, const char *why)
{
    if (f->commit)
        rm_pg_finish_end(f, RM_HAZARD, why);
    else
        rm_pg_finish_end(f, RM_NOT_FOUND, NULL);
}

/* Handles SQLSTATE 42704: the branch is finished already, or was never prepared. */
static void finish_not_there(struct pg_finish *f)
{
    bool ask = false;
    const char *why = "not prepared, and without an xid its outcome is unknown";

    if (pg_proof_parse(f->proof, &f->vote))
        why = rm_pg_lineage(f->conn, &f->vote, &ask, f->text);
    if (why != NULL)
        finish_without_proof(f, why);
    else if (ask)
        finish_ask_history(f);
    else
        finish_ask_proof(f);
}

static void finish_take_history(struct pg_finish *f, const PGresult *r)
{
    bool again = false;
    const char *why = rm_pg_lineage_answer(f->conn, &f->vote, r, &again, f->text);

    if (again)
        rm_pg_finish_end(f, RM_UNKNOWN, why);
    else if (why != NULL)
        finish_without_proof(f, why);
    else
        finish_ask_proof(f);
}

static bool finish_is_done(const struct pg_finish *f, const PGresult *r)
{
    return rm_pg_is_tag(r, f->commit ? "COMMIT PREPARED" : "ROLLBACK PREPARED");
}

/* Takes the results for the rest of the batch. A branch that failed is retried alone, to find out why. A commit
 * that the standby may lack is queued again to wait for the standby. */
static void finish_batched(struct pg_finish *f, const struct pg_reply *reply, bool waited)
{
    int at = f->sets ? 2 : 1;

    for (unsigned i = 0; i < f->n_batched; i++, at++) {
        struct pg_finish *other = f->batched[i];
        bool done = at < reply->n && finish_is_done(other, reply->results[at]);

        other->alone = true;
        if (done && (waited || !other->commit)) {
            rm_pg_finish_end(other, RM_DONE, NULL);
            continue;
        }
        other->phase = done ? PG_FINISH_STANDBY : PG_FINISH_COMMAND;
        rm_pool_submit(&f->rm->pool, &other->job.base);
    }
    f->n_batched = 0;
}

static void finish_take_results(struct pg_finish *f, const struct pg_reply *whole)
{
    struct pg_reply reply = *whole;
    bool had_level = rm_pg_command_take_level(f, &reply);
    const PGresult *set = f->sets ? rm_pg_result(&reply, 0) : NULL;
    const PGresult *r = rm_pg_result(&reply, f->sets ? 1 : 0);
    /* Whether the server has waited for the standby. */
    bool waited = !rm_pg_standby_gave_up(f->conn) && !f->rm->skips_standby && had_level;

    rm_pg_command_note_role(f, &reply);
    finish_batched(f, &reply, waited);
    if (finish_is_done(f, r)) {
        if (f->owner[0] != '\0')
            snprintf(f->rm->owner, sizeof f->rm->owner, "%s", f->owner);
        if (waited || !f->commit)
            rm_pg_finish_end(f, RM_DONE, NULL);
        else
            finish_ask_standby(f);
    } else if (rm_pg_is_sqlstate(r, "42704"))
        finish_not_there(f);
    else if (set != NULL && !rm_pg_is_tag(set, f->owner[0] == '\0' ? "RESET" : "SET"))
        rm_pg_command_refused(f, set);
    else if (rm_pg_is_sqlstate(r, "42501"))
        rm_pg_command_refused(f, r);
    else if (rm_pg_is_sqlstate(r, "55000"))
        rm_pg_finish_end(f, RM_UNKNOWN, "another session is busy with it");
    else {
        rm_pg_error_text(r, f->text, sizeof f->text);
        rm_pg_finish_end(f, RM_FAILED, f->text);
    }
}

static enum pg_xact finish_read_status(const PGresult *r)
{
    return pg_xact_read(PQresultErrorField(r, PG_DIAG_SQLSTATE),
                        PQresultStatus(r) == PGRES_TUPLES_OK ? rm_pg_text(r, 0) : NULL);
}

/* Whether the WAL is shorter than it was at the vote. That happens only if the server was restored to an older
 * state. */
static bool finish_log_was_cut(const struct pg_finish *f, const PGresult *r)
{
    const char *end = rm_pg_value(r, 1);

    return end != NULL && pg_lsn_parse(end) < f->vote.lsn;
}

static void finish_proved(struct pg_finish *f, const PGresult *r)
{
    if (finish_log_was_cut(f, r)) {
        finish_without_proof(f, "not prepared, and the server was restored to a state from before the vote");
        return;
    }
    switch (finish_read_status(r)) {
    case PG_XACT_COMMITTED:
        if (f->commit)
            finish_ask_standby(f);
        else
            rm_pg_finish_end(f, RM_HEURISTIC_COMMIT,
                             "somebody committed it by hand (pg_xact_status: committed)");
        return;
    case PG_XACT_ABORTED:
        if (f->commit && f->vote.timeline != 0 && f->vote.timeline != f->conn->timeline)
            rm_pg_finish_end(
                f, RM_HAZARD,
                "rolled back: its PREPARE was lost in a failover, or somebody rolled it back by hand");
        else if (f->commit)
            rm_pg_finish_end(f, RM_HEURISTIC_ROLLBACK,
                             "somebody rolled it back by hand (pg_xact_status: aborted)");
        else
            rm_pg_finish_end(f, RM_NOT_FOUND, NULL);
        return;
    case PG_XACT_OPEN: /* about to be prepared, or another session is just finishing it */
        if (f->commit)
            rm_pg_finish_end(f, RM_UNKNOWN, "its PREPARE is still under way");
        else
            rm_pg_finish_end(f, RM_NOT_FOUND, NULL);
        return;
    case PG_XACT_FORGOTTEN:
    case PG_XACT_UNISSUED:
        finish_without_proof(f, "not prepared, and the server no longer knows its xid");
        return;
    default:
        rm_pg_error_text(r, f->text, sizeof f->text);
        rm_pg_finish_end(f, RM_UNKNOWN, f->text);
    }
}

static void finish_take_one_phase_status(struct pg_finish *f, const PGresult *r)
{
    switch (pg_xact_one_phase_outcome(finish_read_status(r), f->epoch, rm_pg_text(r, 1))) {
    case PG_XACT_COMMITTED:
        finish_ask_standby(f);
        return;
    case PG_XACT_AMBIGUOUS:
        snprintf(f->text, sizeof f->text,
                 "the server crashed or was replaced during COMMIT: its xid %s proves nothing any "
                 "more; compare the data to find out whether it committed",
                 f->xid);
        rm_pg_finish_end(f, RM_HAZARD, f->text);
        return;
    case PG_XACT_ABORTED:
        rm_pg_finish_end(f, RM_REFUSED, "the agent or its connection was lost before COMMIT was done");
        return;
    case PG_XACT_OPEN:
        rm_pg_finish_end(f, RM_UNKNOWN, "its transaction is still open");
        return;
    case PG_XACT_FORGOTTEN:
        rm_pg_finish_end(f, RM_HAZARD, "the server no longer knows its xid");
        return;
    default:
        rm_pg_error_text(r, f->text, sizeof f->text);
        rm_pg_finish_end(f, RM_UNKNOWN, f->text);
    }
}

static void finish_looked(struct pg_finish *f, const struct pg_reply *reply)
{
    const char *alive = reply->n == 2 ? rm_pg_value(reply->results[0], 0) : NULL;
    const PGresult *prepared = reply->n == 2 ? reply->results[1] : NULL;

    if (alive == NULL || PQresultStatus(prepared) != PGRES_TUPLES_OK) {
        rm_pg_finish_end(f, RM_UNKNOWN, "cannot be looked up");
    } else if (PQntuples(prepared) > 0) {
        rm_pg_finish_take_proof(f, prepared);
        finish_ask_standby(f);
    } else if (strcmp(alive, "0") != 0) {
        rm_pg_finish_end(f, RM_UNKNOWN, "the backend that prepares it is still running");
    } else {
        rm_pg_finish_end(f, RM_NOT_FOUND, NULL);
    }
}

static void finish_take_standby(struct pg_finish *f, enum pg_standby standby)
{
    if (standby == PG_STANDBY_HAS)
        rm_pg_finish_end(f, RM_DONE, NULL);
    else if (standby == PG_STANDBY_LACKS)
        rm_pg_finish_end(f, RM_UNKNOWN, PG_STANDBY_LACKS_TEXT);
}

static void finish_replied(struct pg_job *job, struct pg_conn *c, const struct pg_reply *reply)
{
    struct pg_finish *f = finish_of(job);
    const PGresult *first = rm_pg_result(reply, 0);

    switch (f->phase) {
    case PG_FINISH_OWNER:
        rm_pg_command_take_owner(f, reply);
        return;
    case PG_FINISH_COMMAND:
        finish_take_results(f, reply);
        return;
    case PG_FINISH_RESET:
        if (rm_pg_conn_take_reset(f->conn, reply))
            f->resume(f);
        return;
    case PG_FINISH_HISTORY:
        finish_take_history(f, rm_pg_result(reply, reply->n - 1));
        return;
    case PG_FINISH_XID_STATUS:
        finish_proved(f, first);
        return;
    case PG_FINISH_LOOK:
        finish_looked(f, reply);
        return;
    case PG_FINISH_ONE_PHASE:
        finish_take_one_phase_status(f, first);
        return;
    case PG_FINISH_STANDBY:
        finish_take_standby(f, rm_pg_standby_replied(c, reply, f->level));
        return;
    }
}

/* Starting a job */

/* Allocates a job, and aborts the agent if memory runs out. That is safe: prepared branches stay prepared, and
 * the agent discovers them after its restart. */
static struct pg_finish *finish_new(struct pg_rm *rm, enum pg_finish_phase phase, const char *gid,
                                    rm_answer_cb done, void *arg)
{
    struct pg_finish *f = memory_require(1, sizeof *f, "a request to finish a branch");

    f->rm = rm;
    f->phase = phase;
    f->done = done;
    f->arg = arg;
    f->job.sets_role = phase == PG_FINISH_COMMAND || phase == PG_FINISH_OWNER;
    f->job.start = finish_send_first;
    f->job.replied = finish_replied;
    f->job.base.dropped = finish_dropped;
    snprintf(f->gid, sizeof f->gid, "%s", gid);
    return f;
}

/* Queues a commit or rollback. Reading pg_prepared_xacts is slow if many branches are prepared, so the agent
 * guesses the owner instead; error 42501 reveals a wrong guess. Only a commit without a proof reads that view
 * first, to get the branch's xid. */
static void finish_submit(struct pg_rm *rm, const struct rm_finish *what, bool commit, rm_answer_cb done,
                          void *arg)
{
    struct pg_proof vote;
    bool look_up = commit && what->by_application && !pg_proof_parse(what->proof, &vote);
    struct pg_finish *f = finish_new(rm, look_up ? PG_FINISH_OWNER : PG_FINISH_COMMAND, what->gid, done, arg);

    f->commit = commit;
    if (commit)
        f->level = pg_proof_level(what->proof);
    f->job.base.first = what->awaited;
    f->by_application = what->by_application;
    if (what->proof != NULL)
        snprintf(f->proof, sizeof f->proof, "%s", what->proof);
    rm_pool_submit(&rm->pool, &f->job.base);
}

void rm_pg_commit(struct rm *rm, const struct rm_finish *what, rm_answer_cb done, void *arg)
{
    finish_submit(pg_rm_of(rm), what, true, done, arg);
}

void rm_pg_rollback(struct rm *rm, const struct rm_finish *what, rm_answer_cb done, void *arg)
{
    finish_submit(pg_rm_of(rm), what, false, done, arg);
}

void rm_pg_look(struct rm *rm, const struct rm_look *l, rm_answer_cb done, void *arg)
{
    struct pg_finish *f;

    if (l->backend != NULL) {
        rm_pg_settle(rm, l, done, arg);
        return;
    }
    f = finish_new(pg_rm_of(rm), PG_FINISH_LOOK, l->gid, done, arg);
    if (l->work != NULL) {
        snprintf(f->backend, sizeof f->backend, "%s", rm_pg_work_backend(l->work));
        /* A proof from pg_prepared_xacts would lack the level. */
        snprintf(f->proof, sizeof f->proof, "%s", rm_pg_work_vote(l->work));
    }
    rm_pool_submit(&pg_rm_of(rm)->pool, &f->job.base);
}

void rm_pg_status(struct rm *rm, const char *proof, rm_answer_cb done, void *arg)
{
    struct pg_finish *f = finish_new(pg_rm_of(rm), PG_FINISH_ONE_PHASE, "", done, arg);

    snprintf(f->proof, sizeof f->proof, "%s", proof);
    f->level = rm_pg_proof_level_one_phase(proof);
    if (!rm_pg_proof_parse_one_phase(proof, f->xid, f->epoch))
        strcpy(f->xid, "0"); /* no transaction has this xid, so its status is unknown */
    rm_pool_submit(&pg_rm_of(rm)->pool, &f->job.base);
}
