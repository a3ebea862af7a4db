/* commit_prepared: looks for a prepared branch in PostgreSQL, commits it, rolls it back, or establishes how it
 * ended; see driver.h.
 *
 * COMMIT PREPARED and ROLLBACK PREPARED work on any connection to the database. Only the branch's owner and
 * superusers may execute them. An agent that is a member of the owner's role must SET ROLE to it first;
 * pg_prepared_xacts shows who the owner is.
 *
 * If the server doesn't find the branch (42704), it may have been committed, rolled back, never prepared, or
 * not be prepared yet. Then pg_xact_status() shows what became of its xid, provided that the xid still means
 * the same transaction (timeline.c). A commit found that way counts only once the standby has it too. The
 * same holds if the server stopped waiting for the standby (standby.c). If a failover undoes a rollback,
 * the rollback is repeated.
 *
 * If a right is missing or the server refuses for another reason, the answer is RM_FAILED, with what to do. If
 * the branch is busy (55000) or the connection breaks, it is RM_UNKNOWN. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/postgresql.h"
#include "libtx/shared/util/memory.h"
#include "participant/postgresql/driver.h"

enum {
    FINISH_SQL_SIZE = GID_SIZE + 32,
    SOLE_OWNER_MS = 5000, /* how long the agent assumes that one role still owns all applications' branches */
};

/* SQL: how many roles besides the agent's have prepared transactions in this database. */
#define PG_OTHER_OWNERS                                                         \
    "SELECT pg_catalog.count(DISTINCT owner) FROM pg_catalog.pg_prepared_xacts" \
    " WHERE database OPERATOR(pg_catalog.=) pg_catalog.current_database()"      \
    " AND owner OPERATOR(pg_catalog.<>) session_user"

enum pg_finish_phase {
    PG_FINISH_OWNER,   /* asks which role owns the branch */
    PG_FINISH_COMMAND, /* COMMIT PREPARED or ROLLBACK PREPARED is sent */
    /* The branch is missing after a failover: asks whether its xid still means the same transaction. */
    PG_FINISH_HISTORY,
    PG_FINISH_XID_STATUS, /* the branch is missing: asks what became of its xid */
    PG_FINISH_RESET,      /* returns to the agent's role before a question */
    PG_FINISH_LOOK,       /* only checks whether the branch is prepared */
    PG_FINISH_ONE_PHASE,  /* only asks for the outcome of a commit in one phase */
    PG_FINISH_STANDBY,    /* waits until the standby has the result, too */
};

struct pg_finish {
    struct pg_job job; /* must be first, because it is cast to this struct */
    struct pg_rm *rm;
    struct pg_conn *conn; /* NULL until the pool starts the job */
    enum pg_finish_phase phase;
    bool commit, looked_up, by_application;
    enum pg_level level; /* what a commit must wait for; PG_LEVEL_UNSTATED in other jobs */
    bool sets;           /* SET ROLE or RESET ROLE was sent before the command */
    bool alone;          /* the branch failed in a batch, so it is retried alone */
    unsigned n_batched;  /* number of jobs in `batched`, which this job owns and sends with its own command */
    struct pg_finish *batched[PG_BATCH - 1];
    void (*resume)(struct pg_finish *f); /* the step to run after PG_FINISH_RESET */
    rm_answer_cb done;
    void *arg;
    char gid[GID_SIZE], evidence[EVIDENCE_LIMIT + 1], text[TEXT_LIMIT + 1];
    char owner[PG_USER_SIZE];        /* the role for SET ROLE; "": the agent's own */
    bool by_superuser;               /* the owner may be a superuser */
    char backend[PG_CONDITION_SIZE]; /* PG_FINISH_LOOK: the backend that may still be preparing the branch */
    struct pg_xid_info vote;         /* PG_FINISH_HISTORY, PG_FINISH_XID_STATUS: the contents of `evidence` */
    char xid[PG_XID_SIZE], epoch[PG_EPOCH_SIZE]; /* PG_FINISH_ONE_PHASE: the contents of `evidence` */
};

/* Gives the connection back, answers, and frees `f`. */
static void rm_pg_finish_end(struct pg_finish *f, enum rm_outcome outcome, const char *text)
{
    struct rm_answer a = {outcome, text, f->evidence[0] == '\0' ? NULL : f->evidence};

    if (f->conn != NULL)
        rm_pg_conn_release(f->conn, true);
    f->rm->growth.finished++;
    f->done(f->arg, &a);
    free(f);
}

/* If the branch has no evidence yet, makes one from its PG_PREPARED_ROW. */
static void rm_pg_finish_take_evidence(struct pg_finish *f, const PGresult *r)
{
    if (f->evidence[0] == '\0')
        rm_pg_evidence_of_prepared(f->conn, rm_pg_value(r, 1), rm_pg_value(r, 2), f->evidence);
}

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

/* Sending COMMIT PREPARED and ROLLBACK PREPARED, several at a time */

static void finish_format_role(const struct pg_finish *f, char *out, size_t size)
{
    char *quoted = PQescapeIdentifier(f->conn->pg, f->owner, strlen(f->owner));

    if (quoted == NULL)
        memory_exhausted("a statement");
    if (f->owner[0] == '\0')
        snprintf(out, size, "RESET ROLE");
    else
        snprintf(out, size, "SET ROLE %s", quoted);
    PQfreemem(quoted);
}

static void finish_format(const struct pg_finish *f, char out[FINISH_SQL_SIZE])
{
    snprintf(out, FINISH_SQL_SIZE, "%s PREPARED '%s'", f->commit ? "COMMIT" : "ROLLBACK", f->gid);
}

/* Adds similar queued branches to this one's batch. It takes only a fair share, so that all connections stay
 * busy. */
static void finish_gather(struct pg_finish *f)
{
    struct pg_rm *rm = f->rm;
    unsigned share = rm->pool.queue.n_finishing / (rm->pool.n_conns + 1);

    while (!f->alone && f->n_batched < PG_BATCH - 1 && f->n_batched < share &&
           rm->pool.queue.finishing != NULL) {
        struct pg_finish *next = (struct pg_finish *)rm->pool.queue.finishing;

        if (next->job.start != f->job.start || next->job.base.first != f->job.base.first ||
            next->phase != PG_FINISH_COMMAND || next->alone || next->by_application != f->by_application ||
            next->level != f->level)
            return;
        rm_queue_remove(&rm->pool.queue, &next->job.base);
        f->batched[f->n_batched++] = next;
    }
}

/* Sends the batch's commands, and any change of role or level, in one round trip. Each command is a transaction
 * of its own. */
static void finish_send_commands(struct pg_finish *f)
{
    char level[48], set[2 * PG_USER_SIZE + 16], sql[PG_BATCH][FINISH_SQL_SIZE];
    const char *batch[PG_RESULTS];
    unsigned n = 0;

    f->phase = PG_FINISH_COMMAND;
    f->sets = strcmp(f->owner, f->conn->role) != 0;
    finish_format_role(f, set, sizeof set);
    if (f->level != PG_LEVEL_UNSTATED) {
        snprintf(level, sizeof level, "SET synchronous_commit TO '%s'", pg_level_setting(f->level));
        batch[n++] = level;
    }
    if (f->sets)
        batch[n++] = set;
    for (unsigned i = 0; i <= f->n_batched; i++) {
        finish_format(i == 0 ? f : f->batched[i - 1], sql[i]);
        batch[n++] = sql[i];
    }
    if (f->level != PG_LEVEL_UNSTATED)
        batch[n++] = "SET synchronous_commit TO DEFAULT";
    if (n == 1)
        rm_pg_send(f->conn, sql[0]);
    else
        rm_pg_send_batch(f->conn, batch, n);
}

/* Removes the results of setting and resetting the level from the reply to a batch. Returns false if the level
 * could not be set. If it could not be reset, the connection is not used again. */
static bool rm_pg_command_take_level(struct pg_finish *f, struct pg_reply *reply)
{
    bool was_set = rm_pg_is_tag(rm_pg_result(reply, 0), "SET");

    if (f->level == PG_LEVEL_UNSTATED)
        return true;
    if (!rm_pg_is_tag(rm_pg_result(reply, reply->n - 1), "SET"))
        f->conn->base.broken = true;
    reply->n = reply->n > 2 ? reply->n - 2 : 0;
    for (int i = 0; i < reply->n; i++)
        reply->results[i] = reply->results[i + 1];
    return was_set;
}

/* Guesses that this branch has the same owner as the one finished last. The guess is made only when the branch
 * gets a connection, so that thousands of queued branches benefit from the first one's look-up. */
static void finish_guess_owner(struct pg_finish *f)
{
    if (f->by_application && !f->rm->superuser)
        snprintf(f->owner, sizeof f->owner, "%s", f->rm->owner);
}

/* Sends COMMIT PREPARED or ROLLBACK PREPARED for this branch, in one batch with other queued branches. */
static void rm_pg_command_send(struct pg_finish *f)
{
    finish_guess_owner(f);
    finish_gather(f);
    finish_send_commands(f);
}

/* Finding the role that owns a branch */

/* If the connection has an application's role, sends RESET ROLE, returns true, and calls `resume` later. Call
 * it before a query, because an application's role may lack the rights. */
static bool rm_pg_command_reset_role(struct pg_finish *f, void (*resume)(struct pg_finish *f))
{
    if (f->conn->role[0] == '\0')
        return false;
    f->phase = PG_FINISH_RESET;
    f->resume = resume;
    rm_pg_send(f->conn, "RESET ROLE");
    return true;
}

/* Asks the server which role has prepared the branch. */
static void rm_pg_command_ask_owner(struct pg_finish *f)
{
    char sql[sizeof PG_PREPARED_ROW + GID_SIZE + 8];
    const char *const batch[] = {sql, PG_OTHER_OWNERS};

    if (rm_pg_command_reset_role(f, rm_pg_command_ask_owner))
        return;
    f->phase = PG_FINISH_OWNER;
    f->looked_up = true;
    f->owner[0] = '\0';
    snprintf(sql, sizeof sql, PG_PREPARED_ROW "'%s'", f->gid);
    rm_pg_send_batch(f->conn, batch, 2);
}

/* Caches the owner if no other role, except the agent's, has prepared transactions. Without the cache, the
 * agent might read pg_prepared_xacts for each of thousands of refused branches, and that view is slow when it
 * is long. */
static void finish_note_sole_owner(struct pg_rm *rm, const char *owner, bool by_superuser, const char *others)
{
    bool sole = owner != NULL && others != NULL && strcmp(others, "1") == 0 && strcmp(owner, rm->user) != 0;

    snprintf(rm->sole_owner, sizeof rm->sole_owner, "%s", sole ? owner : "");
    rm->by_superuser = by_superuser;
    rm->sole_owner_ms = rm_pool_now(&rm->pool);
}

/* Takes the reply to rm_pg_command_ask_owner(), and sends the command as that owner. */
static void rm_pg_command_take_owner(struct pg_finish *f, const struct pg_reply *reply)
{
    const PGresult *r = rm_pg_result(reply, 0);
    const char *owner = rm_pg_value(r, 0), *superuser = owner != NULL ? rm_pg_value(r, 4) : NULL;

    f->by_superuser = superuser != NULL && strcmp(superuser, "t") == 0;
    finish_note_sole_owner(f->rm, owner, f->by_superuser,
                           reply->n == 2 ? rm_pg_value(reply->results[1], 0) : NULL);
    if (PQresultStatus(r) != PGRES_TUPLES_OK) {
        rm_pg_error_text(r, f->text, sizeof f->text);
        rm_pg_finish_end(f, RM_FAILED, f->text);
        return;
    }
    if (owner != NULL) {
        rm_pg_finish_take_evidence(f, r);
        if (!f->rm->superuser && strcmp(owner, f->rm->user) != 0)
            snprintf(f->owner, sizeof f->owner, "%s", owner);
    }
    finish_send_commands(f);
}

/* Handles a command that was denied for lack of a privilege. Retries as the branch's owner, and if that fails
 * too, reports the remedy. It never advises making the agent a superuser. */
static void rm_pg_command_refused(struct pg_finish *f, const PGresult *r)
{
    char error[TEXT_LIMIT + 1], sql[FINISH_SQL_SIZE];

    if (!f->looked_up && f->rm->sole_owner[0] != '\0' &&
        rm_pool_now(&f->rm->pool) - f->rm->sole_owner_ms < SOLE_OWNER_MS) {
        snprintf(f->owner, sizeof f->owner, "%s", f->rm->sole_owner);
        f->by_superuser = f->rm->by_superuser;
        f->looked_up = true;
        finish_send_commands(f);
        return;
    }
    if (!f->looked_up) {
        rm_pg_command_ask_owner(f);
        return;
    }
    rm_pg_error_text(r, error, sizeof error);
    finish_format(f, sql);
    if (f->by_superuser)
        snprintf(f->text, sizeof f->text, "not allowed: \"%.63s\" prepared it as a superuser. Run as one: %s",
                 f->owner, sql);
    else
        snprintf(f->text, sizeof f->text,
                 "not allowed: GRANT \"%.63s\" TO \"%.63s\" lets the agent finish it (%.60s)",
                 f->owner[0] == '\0' ? "its owner" : f->owner, f->rm->user, error);
    rm_pg_finish_end(f, RM_FAILED, f->text);
}

/* Notes which role the connection has now. If that is uncertain, the connection is not used again. */
static void rm_pg_command_note_role(struct pg_finish *f, const struct pg_reply *reply)
{
    struct pg_conn *c = f->conn;
    int n = 1 + (int)f->n_batched + (f->sets ? 1 : 0);

    if (reply->n != n)
        c->base.broken = true;
    if (f->sets && rm_pg_is_tag(rm_pg_result(reply, 0), f->owner[0] == '\0' ? "RESET" : "SET"))
        snprintf(c->role, sizeof c->role, "%s", f->owner);
}

/* Asking what became of a branch */

static void finish_ask_evidence(struct pg_finish *f)
{
    const char *xid = f->vote.xid;
    struct rm_statement s = {
        "SELECT pg_catalog.pg_xact_status($1::pg_catalog.xid8), pg_catalog.pg_current_wal_insert_lsn()", 1,
        &xid, false, NULL};

    if (rm_pg_command_reset_role(f, finish_ask_evidence))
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
    rm_pg_timeline_question(f->conn, question);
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
static void finish_without_evidence(struct pg_finish *f, const char *why)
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

    if (pg_xid_info_parse(f->evidence, &f->vote))
        why = rm_pg_lineage(f->conn, &f->vote, &ask, f->text);
    if (why != NULL)
        finish_without_evidence(f, why);
    else if (ask)
        finish_ask_history(f);
    else
        finish_ask_evidence(f);
}

static void finish_take_history(struct pg_finish *f, const PGresult *r)
{
    bool again = false;
    const char *why = rm_pg_timeline_answer(f->conn, &f->vote, r, &again, f->text);

    if (again)
        rm_pg_finish_end(f, RM_UNKNOWN, why);
    else if (why != NULL)
        finish_without_evidence(f, why);
    else
        finish_ask_evidence(f);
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
        finish_without_evidence(f, "not prepared, and the server was restored to a state from before the vote");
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
        finish_without_evidence(f, "not prepared, and the server no longer knows its xid");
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
        rm_pg_finish_take_evidence(f, prepared);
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
 * guesses the owner instead; error 42501 reveals a wrong guess. Only a commit without evidence reads that view
 * first, to get the branch's xid. */
static void finish_submit(struct pg_rm *rm, const struct rm_finish *what, bool commit, rm_answer_cb done,
                          void *arg)
{
    struct pg_xid_info vote;
    bool look_up = commit && what->by_application && !pg_xid_info_parse(what->evidence, &vote);
    struct pg_finish *f = finish_new(rm, look_up ? PG_FINISH_OWNER : PG_FINISH_COMMAND, what->gid, done, arg);

    f->commit = commit;
    if (commit)
        f->level = pg_xid_info_level(what->evidence);
    f->job.base.first = what->awaited;
    f->by_application = what->by_application;
    if (what->evidence != NULL)
        snprintf(f->evidence, sizeof f->evidence, "%s", what->evidence);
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

void rm_pg_find_prepared(struct rm *rm, const struct rm_look *l, rm_answer_cb done, void *arg)
{
    struct pg_finish *f;

    if (l->backend != NULL) {
        rm_pg_resolve_staged(rm, l, done, arg);
        return;
    }
    f = finish_new(pg_rm_of(rm), PG_FINISH_LOOK, l->gid, done, arg);
    if (l->work != NULL) {
        snprintf(f->backend, sizeof f->backend, "%s", rm_pg_branch_backend(l->work));
        /* Evidence from pg_prepared_xacts would lack the level. */
        snprintf(f->evidence, sizeof f->evidence, "%s", rm_pg_branch_vote(l->work));
    }
    rm_pool_submit(&pg_rm_of(rm)->pool, &f->job.base);
}

void rm_pg_status(struct rm *rm, const char *evidence, rm_answer_cb done, void *arg)
{
    struct pg_finish *f = finish_new(pg_rm_of(rm), PG_FINISH_ONE_PHASE, "", done, arg);

    snprintf(f->evidence, sizeof f->evidence, "%s", evidence);
    f->level = rm_pg_evidence_level_one_phase(evidence);
    if (!rm_pg_evidence_parse_one_phase(evidence, f->xid, f->epoch))
        strcpy(f->xid, "0"); /* no transaction has this xid, so its status is unknown */
    rm_pool_submit(&pg_rm_of(rm)->pool, &f->job.base);
}
