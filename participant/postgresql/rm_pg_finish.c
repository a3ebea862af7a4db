/* rm_pg_finish: looks for a prepared branch in PostgreSQL, commits it, rolls it back, or establishes how it
 * ended; see rm_pg.h.
 *
 * COMMIT PREPARED and ROLLBACK PREPARED work on any connection to the database. Only the branch's owner and
 * superusers may execute them. An agent that is a member of the owner's role must SET ROLE to it first;
 * pg_prepared_xacts shows who the owner is.
 *
 * If the server doesn't find the branch (42704), it may have been committed, rolled back, never prepared, or
 * not be prepared yet. Then pg_xact_status() shows what became of its xid, if that is still the branch's own
 * (rm_pg_lineage.c); otherwise nothing does. Such a result counts only when the standby has it, too, and so
 * does a commit if the server stopped waiting for the standby (rm_pg_standby.c). If a failover undoes a
 * rollback, the rollback is repeated.
 *
 * If a right is missing or the server refuses for another reason, the answer is RM_FAILED, with what to do. If
 * the branch is busy (55000) or the connection breaks, it is RM_UNKNOWN.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/memory.h"
#include "participant/postgresql/connection/rm_pg.h"

enum {
    FINISH_SQL_SIZE = GID_SIZE + 32,
    SOLE_OWNER_MS = 5000, /* for so long the agent assumes that one role has prepared everything there */
};

/* SQL: how many other roles have prepared transactions in this database. */
#define PG_OTHER_OWNERS                                                         \
    "SELECT pg_catalog.count(DISTINCT owner) FROM pg_catalog.pg_prepared_xacts" \
    " WHERE database OPERATOR(pg_catalog.=) pg_catalog.current_database()"      \
    " AND owner OPERATOR(pg_catalog.<>) session_user"

enum pg_finish_phase {
    PG_IN_OWNER,   /* asks who the owner is */
    PG_IN_DO,      /* COMMIT PREPARED or ROLLBACK PREPARED is sent */
    PG_IN_HISTORY, /* not found after a failover: asks whether the xid is still the branch's own */
    PG_IN_PROOF,   /* not found: asks what became of the xid */
    PG_IN_LOOK,    /* only looks whether the branch is prepared */
    PG_IN_PROVE,   /* only asks for the outcome of a commit in one phase */
    PG_IN_STANDBY, /* the server has done it; waits until the standby has it, too */
};

struct pg_finish {
    struct pg_job job; /* must be first, because it is cast to this struct */
    struct rm *rm;
    struct pg_conn *conn; /* NULL before start() */
    enum pg_finish_phase phase;
    bool commit, looked_up, by_application;
    bool sets, resets; /* SET ROLE was sent before the command, RESET ROLE after it */
    bool alone;        /* must not be sent together with others, because one of them failed */
    unsigned n_mates;  /* branches that are sent together with this one; owned */
    struct pg_finish *mates[PG_BATCH - 1];
    rm_answer_cb done;
    void *arg;
    char gid[GID_SIZE], proof[PROOF_LIMIT + 1], text[TEXT_LIMIT + 1];
    char owner[PG_USER_SIZE];        /* the role to take on; "": none */
    bool by_superuser;               /* the owner may be a superuser */
    char backend[PG_CONDITION_SIZE]; /* PG_IN_LOOK: the backend that may still be preparing the branch */
    struct pg_proof vote;            /* PG_IN_HISTORY, PG_IN_PROOF: the contents of `proof` */
    char xid[PG_XID_SIZE], epoch[PG_EPOCH_SIZE]; /* PG_IN_PROVE: the contents of `proof` */
};

static struct pg_finish *finish_of(struct pg_job *job)
{
    return (struct pg_finish *)job;
}

static void finish_end(struct pg_finish *f, enum rm_outcome outcome, const char *text)
{
    struct rm_answer a = {outcome, text, f->proof[0] == '\0' ? NULL : f->proof};

    if (f->conn != NULL)
        rm_pg_conn_release(f->conn, true);
    f->rm->growth.finished++;
    f->done(f->arg, &a);
    free(f);
}

static void finish_dropped(struct pg_job *job, int code, const char *text)
{
    struct pg_finish *f = finish_of(job);

    (void)code;
    f->conn = NULL;
    for (unsigned i = 0; i < f->n_mates; i++)
        finish_end(f->mates[i], RM_UNKNOWN, text);
    finish_end(f, RM_UNKNOWN, text);
}

/* sending */

static void finish_ask_owner(struct pg_finish *f)
{
    char sql[sizeof PG_PREPARED_ROW + GID_SIZE + 8];
    const char *const batch[] = {sql, PG_OTHER_OWNERS};

    f->phase = PG_IN_OWNER;
    f->looked_up = true;
    f->owner[0] = '\0';
    snprintf(sql, sizeof sql, PG_PREPARED_ROW "'%s'", f->gid);
    rm_pg_send_batch(f->conn, batch, 2);
}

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

/* Takes along other branches that wait for the same. It takes only a fair share, so that each connection has
 * some. */
static void finish_gather(struct pg_finish *f)
{
    struct rm *rm = f->rm;
    unsigned share = rm->n_finishing / (rm->n_conns + 1);

    while (!f->alone && f->n_mates < PG_BATCH - 1 && f->n_mates < share && rm->finishing != NULL) {
        struct pg_finish *next = finish_of(rm->finishing);

        if (next->job.start != f->job.start || next->job.first != f->job.first || next->phase != PG_IN_DO ||
            next->alone || next->by_application != f->by_application)
            return;
        f->mates[f->n_mates++] = finish_of(rm_pg_pool_take(rm));
    }
}

/* One round trip is enough, even if the role must be changed and changed back. Each command is a transaction of
 * its own. If the connection goes on to another branch, it keeps the role, since that branch most likely has
 * the same owner. */
static void finish_do(struct pg_finish *f)
{
    char set[2 * PG_USER_SIZE + 16], sql[PG_BATCH][FINISH_SQL_SIZE];
    const char *batch[PG_RESULTS];
    unsigned n = 0;

    f->phase = PG_IN_DO;
    f->sets = strcmp(f->owner, f->conn->role) != 0;
    f->resets = f->owner[0] != '\0' && f->rm->finishing == NULL;
    finish_format_role(f, set, sizeof set);
    if (f->sets)
        batch[n++] = set;
    for (unsigned i = 0; i <= f->n_mates; i++) {
        finish_format(i == 0 ? f : f->mates[i - 1], sql[i]);
        batch[n++] = sql[i];
    }
    if (f->resets)
        batch[n++] = "RESET ROLE";
    if (n == 1)
        rm_pg_send(f->conn, sql[0]);
    else
        rm_pg_send_batch(f->conn, batch, n);
}

static void finish_ask_proof(struct pg_finish *f)
{
    const char *xid = f->vote.xid;
    struct rm_statement s = {
        "SELECT pg_catalog.pg_xact_status($1::pg_catalog.xid8), pg_catalog.pg_current_wal_insert_lsn()", 1,
        &xid, false};

    f->phase = PG_IN_PROOF;
    rm_pg_send_statement(f->conn, &s);
}

static void finish_ask_history(struct pg_finish *f)
{
    char sql[96];

    f->phase = PG_IN_HISTORY;
    rm_pg_lineage_question(f->conn, sql);
    rm_pg_send(f->conn, sql);
}

static void finish_ask_status(struct pg_finish *f)
{
    const char *xid = f->xid;
    char sql[512];
    struct rm_statement s = {sql, 1, &xid, false};

    snprintf(sql, sizeof sql, "SELECT pg_catalog.pg_xact_status($1::pg_catalog.xid8), %s",
             pg_incarnation(PQserverVersion(f->conn->pg)));
    rm_pg_send_statement(f->conn, &s);
}

static void finish_ask_standby(struct pg_finish *f)
{
    f->phase = PG_IN_STANDBY;
    rm_pg_standby_ask(f->conn);
}

static void finish_look(struct pg_finish *f)
{
    char alive[256], sql[sizeof PG_PREPARED_ROW + GID_SIZE + 8];
    const char *const batch[] = {alive, sql};

    /* First asks whether the backend still exists, then what it has left. If it is gone and has left nothing,
     * that is final. */
    snprintf(alive, sizeof alive, "SELECT pg_catalog.count(*) FROM pg_catalog.pg_stat_activity WHERE %s",
             f->backend[0] == '\0' ? "false" : f->backend);
    snprintf(sql, sizeof sql, PG_PREPARED_ROW "'%s'", f->gid);
    rm_pg_send_batch(f->conn, batch, 2);
}

/* Assumes that the owner is that of the last branch. This happens only when the branch gets a connection. So if
 * thousands are queued at once, each can use what the ones before it have found out. */
static void finish_guess_owner(struct pg_finish *f)
{
    if (f->by_application && !f->rm->superuser)
        snprintf(f->owner, sizeof f->owner, "%s", f->rm->owner);
}

static void finish_start(struct pg_job *job, struct pg_conn *c)
{
    struct pg_finish *f = finish_of(job);

    f->conn = c;
    f->job.deadline_ms = uv_now(f->rm->options.loop) + PG_FINISH_TIMEOUT_MS;
    switch (f->phase) {
    case PG_IN_LOOK:
        finish_look(f);
        return;
    case PG_IN_PROVE:
        finish_ask_status(f);
        return;
    case PG_IN_OWNER:
        finish_ask_owner(f);
        return;
    case PG_IN_STANDBY:
        finish_ask_standby(f);
        return;
    default:
        finish_guess_owner(f);
        finish_gather(f);
        finish_do(f);
    }
}

/* answers */

static void finish_take_proof(struct pg_finish *f, const PGresult *r)
{
    if (f->proof[0] == '\0')
        rm_pg_proof_of_prepared(f->conn, rm_pg_value(r, 1), rm_pg_value(r, 2), f->proof);
}

/* If there is only one owner, the agent remembers it. Reading pg_prepared_xacts takes longer the more is
 * prepared, and the server may refuse thousands of branches to the agent. */
static void finish_note_sole_owner(struct rm *rm, const char *owner, bool by_superuser, const char *others)
{
    bool sole = owner != NULL && others != NULL && strcmp(others, "1") == 0 && strcmp(owner, rm->user) != 0;

    snprintf(rm->sole_owner, sizeof rm->sole_owner, "%s", sole ? owner : "");
    rm->by_superuser = by_superuser;
    rm->sole_owner_ms = uv_now(rm->options.loop);
}

static void finish_owner_known(struct pg_finish *f, const struct pg_reply *reply)
{
    const PGresult *r = reply->n > 0 ? reply->results[0] : NULL;
    const char *owner = rm_pg_value(r, 0), *superuser = owner != NULL ? rm_pg_value(r, 4) : NULL;

    f->by_superuser = superuser != NULL && strcmp(superuser, "t") == 0;
    finish_note_sole_owner(f->rm, owner, f->by_superuser,
                           reply->n == 2 ? rm_pg_value(reply->results[1], 0) : NULL);
    if (PQresultStatus(r) != PGRES_TUPLES_OK) {
        rm_pg_error_text(r, f->text, sizeof f->text);
        finish_end(f, RM_FAILED, f->text);
        return;
    }
    if (owner != NULL) {
        finish_take_proof(f, r);
        if (!f->rm->superuser && strcmp(owner, f->rm->user) != 0)
            snprintf(f->owner, sizeof f->owner, "%s", owner);
    }
    finish_do(f);
}

/* The branch is not prepared, and nothing proves what became of it. */
static void finish_unproved(struct pg_finish *f, const char *why)
{
    if (f->commit)
        finish_end(f, RM_HAZARD, why);
    else
        finish_end(f, RM_NOT_FOUND, NULL);
}

/* 42704: the branch is gone, or was never there. */
static void finish_not_there(struct pg_finish *f)
{
    bool ask = false;
    const char *why = "not prepared, and without an xid nobody can tell what became of it";

    if (pg_proof_parse(f->proof, &f->vote))
        why = rm_pg_lineage(f->conn, &f->vote, &ask, f->text);
    if (why != NULL)
        finish_unproved(f, why);
    else if (ask)
        finish_ask_history(f);
    else
        finish_ask_proof(f);
}

static void finish_history_known(struct pg_finish *f, const PGresult *r)
{
    bool again = false;
    const char *why = rm_pg_lineage_answer(f->conn, &f->vote, r, &again, f->text);

    if (again)
        finish_end(f, RM_UNKNOWN, why);
    else if (why != NULL)
        finish_unproved(f, why);
    else
        finish_ask_proof(f);
}

/* The server refuses because of a missing right. Tries again as the branch's owner, and then reports what would
 * help; but never advises to make the agent a superuser. */
static void finish_not_allowed(struct pg_finish *f, const PGresult *r)
{
    char error[TEXT_LIMIT + 1], sql[FINISH_SQL_SIZE];

    if (!f->looked_up && f->rm->sole_owner[0] != '\0' &&
        uv_now(f->rm->options.loop) - f->rm->sole_owner_ms < SOLE_OWNER_MS) {
        snprintf(f->owner, sizeof f->owner, "%s", f->rm->sole_owner);
        f->by_superuser = f->rm->by_superuser;
        f->looked_up = true;
        finish_do(f);
        return;
    }
    if (!f->looked_up) {
        finish_ask_owner(f);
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
    finish_end(f, RM_FAILED, f->text);
}

/* Notes which role the connection has now. If that is uncertain, the connection is not used again. */
static void finish_note_role(struct pg_finish *f, const struct pg_reply *reply)
{
    struct pg_conn *c = f->conn;
    int n = 1 + (int)f->n_mates + (f->sets ? 1 : 0) + (f->resets ? 1 : 0);

    if (reply->n != n || (f->resets && !rm_pg_is_tag(reply->results[n - 1], "RESET")))
        c->broken = true;
    if (f->sets && rm_pg_is_tag(reply->results[0], f->owner[0] == '\0' ? "RESET" : "SET"))
        snprintf(c->role, sizeof c->role, "%s", f->owner);
    if (f->resets)
        c->role[0] = '\0';
}

static bool finish_is_done(const struct pg_finish *f, const PGresult *r)
{
    return rm_pg_is_tag(r, f->commit ? "COMMIT PREPARED" : "ROLLBACK PREPARED");
}

/* Branches that were not finished are sent again, each alone, to find out why. If the standby may lack a
 * commit, that branch asks the standby. */
static void finish_mates(struct pg_finish *f, const struct pg_reply *reply, bool waited)
{
    int at = f->sets ? 2 : 1;

    for (unsigned i = 0; i < f->n_mates; i++, at++) {
        struct pg_finish *mate = f->mates[i];
        bool done = at < reply->n && finish_is_done(mate, reply->results[at]);

        mate->alone = true;
        if (done && (waited || !mate->commit)) {
            finish_end(mate, RM_DONE, NULL);
            continue;
        }
        mate->phase = done ? PG_IN_STANDBY : PG_IN_DO;
        rm_pg_pool_submit(f->rm, &mate->job);
    }
    f->n_mates = 0;
}

static void finish_done(struct pg_finish *f, const struct pg_reply *reply)
{
    const PGresult *set = f->sets && reply->n > 0 ? reply->results[0] : NULL;
    const PGresult *r = reply->n > (f->sets ? 1 : 0) ? reply->results[f->sets ? 1 : 0] : NULL;
    bool waited = !rm_pg_standby_gave_up(f->conn) && !f->rm->hasty; /* the server has waited for the standby */

    finish_note_role(f, reply);
    finish_mates(f, reply, waited);
    if (finish_is_done(f, r)) {
        if (f->owner[0] != '\0')
            snprintf(f->rm->owner, sizeof f->rm->owner, "%s", f->owner);
        if (waited || !f->commit)
            finish_end(f, RM_DONE, NULL);
        else
            finish_ask_standby(f);
    } else if (rm_pg_is_sqlstate(r, "42704"))
        finish_not_there(f);
    else if (set != NULL && !rm_pg_is_tag(set, f->owner[0] == '\0' ? "RESET" : "SET"))
        finish_not_allowed(f, set);
    else if (rm_pg_is_sqlstate(r, "42501"))
        finish_not_allowed(f, r);
    else if (rm_pg_is_sqlstate(r, "55000"))
        finish_end(f, RM_UNKNOWN, "another session is busy with it");
    else {
        rm_pg_error_text(r, f->text, sizeof f->text);
        finish_end(f, RM_FAILED, f->text);
    }
}

enum xid_fate {
    XID_COMMITTED,
    XID_ABORTED,
    XID_OPEN,
    XID_FORGOTTEN, /* the xid is too old */
    XID_UNISSUED,  /* never given out: the data directory was replaced or restored since the proof */
    XID_ERROR,
};

static enum xid_fate finish_fate(const PGresult *r)
{
    const char *status = rm_pg_value(r, 0);

    if (rm_pg_is_sqlstate(r, "22023"))
        return XID_UNISSUED;
    if (PQresultStatus(r) != PGRES_TUPLES_OK)
        return XID_ERROR;
    if (status == NULL)
        return XID_FORGOTTEN;
    if (strcmp(status, "committed") == 0)
        return XID_COMMITTED;
    return strcmp(status, "aborted") == 0 ? XID_ABORTED : XID_OPEN;
}

/* Whether the log is shorter than it was at the vote. That happens only if the server was put back to an older
 * state. */
static bool finish_log_was_cut(const struct pg_finish *f, const PGresult *r)
{
    const char *end = rm_pg_value(r, 1);

    return end != NULL && pg_lsn_parse(end) < f->vote.lsn;
}

static void finish_proved(struct pg_finish *f, const PGresult *r)
{
    if (finish_log_was_cut(f, r)) {
        finish_unproved(f, "not prepared, and the server was put back to a state before the vote");
        return;
    }
    switch (finish_fate(r)) {
    case XID_COMMITTED:
        if (f->commit)
            finish_ask_standby(f);
        else
            finish_end(f, RM_HEURISTIC_COMMIT, "somebody committed it by hand (pg_xact_status: committed)");
        return;
    case XID_ABORTED:
        if (f->commit && f->vote.timeline != 0 && f->vote.timeline != f->conn->timeline)
            finish_end(f, RM_HAZARD,
                       "rolled back: its PREPARE was lost in a failover, or somebody rolled it back by hand");
        else if (f->commit)
            finish_end(f, RM_HEURISTIC_ROLLBACK, "somebody rolled it back by hand (pg_xact_status: aborted)");
        else
            finish_end(f, RM_NOT_FOUND, NULL);
        return;
    case XID_OPEN: /* about to be prepared, or another session is just finishing it */
        if (f->commit)
            finish_end(f, RM_UNKNOWN, "its PREPARE is still under way");
        else
            finish_end(f, RM_NOT_FOUND, NULL);
        return;
    case XID_FORGOTTEN:
    case XID_UNISSUED:
        finish_unproved(f, "not prepared, and the server no longer knows its xid");
        return;
    default:
        rm_pg_error_text(r, f->text, sizeof f->text);
        finish_end(f, RM_UNKNOWN, f->text);
    }
}

/* If the epoch is another one, "committed" may refer to a different transaction with the same xid, see
 * pg_proof.h. If the server never gave out the xid, the transaction has left nothing there, since this is no
 * standby. */
static void finish_status_known(struct pg_finish *f, const PGresult *r)
{
    const char *epoch = rm_pg_value(r, 1);

    switch (finish_fate(r)) {
    case XID_COMMITTED:
        if (epoch != NULL && f->epoch[0] != '\0' && strcmp(epoch, f->epoch) == 0) {
            finish_ask_standby(f);
            return;
        }
        snprintf(
            f->text, sizeof f->text,
            "the server crashed or was replaced during COMMIT: its xid %s tells nothing any more, only the "
            "data tells whether it is committed",
            f->xid);
        finish_end(f, RM_HAZARD, f->text);
        return;
    case XID_ABORTED:
    case XID_UNISSUED:
        finish_end(f, RM_REFUSED, "the agent or its connection was lost before COMMIT was done");
        return;
    case XID_OPEN:
        finish_end(f, RM_UNKNOWN, "its transaction is still open");
        return;
    case XID_FORGOTTEN:
        finish_end(f, RM_HAZARD, "the server no longer knows its xid");
        return;
    default:
        rm_pg_error_text(r, f->text, sizeof f->text);
        finish_end(f, RM_UNKNOWN, f->text);
    }
}

static void finish_looked(struct pg_finish *f, const struct pg_reply *reply)
{
    const char *alive = reply->n == 2 ? rm_pg_value(reply->results[0], 0) : NULL;
    const PGresult *prepared = reply->n == 2 ? reply->results[1] : NULL;

    if (alive == NULL || PQresultStatus(prepared) != PGRES_TUPLES_OK) {
        finish_end(f, RM_UNKNOWN, "cannot be looked up");
    } else if (PQntuples(prepared) > 0) {
        finish_take_proof(f, prepared);
        finish_ask_standby(f);
    } else if (strcmp(alive, "0") != 0) {
        finish_end(f, RM_UNKNOWN, "the backend that prepares it is still at it");
    } else {
        finish_end(f, RM_NOT_FOUND, NULL);
    }
}

static void finish_standby_known(struct pg_finish *f, enum pg_standby standby)
{
    if (standby == PG_STANDBY_HAS)
        finish_end(f, RM_DONE, NULL);
    else if (standby == PG_STANDBY_LACKS)
        finish_end(f, RM_UNKNOWN, PG_STANDBY_LACKS_TEXT);
}

static void finish_replied(struct pg_job *job, struct pg_conn *c, const struct pg_reply *reply)
{
    struct pg_finish *f = finish_of(job);
    const PGresult *first = reply->n > 0 ? reply->results[0] : NULL;

    switch (f->phase) {
    case PG_IN_OWNER:
        finish_owner_known(f, reply);
        return;
    case PG_IN_DO:
        finish_done(f, reply);
        return;
    case PG_IN_HISTORY:
        finish_history_known(f, first);
        return;
    case PG_IN_PROOF:
        finish_proved(f, first);
        return;
    case PG_IN_LOOK:
        finish_looked(f, reply);
        return;
    case PG_IN_PROVE:
        finish_status_known(f, first);
        return;
    case PG_IN_STANDBY:
        finish_standby_known(f, rm_pg_standby_replied(c, reply));
        return;
    }
}

/* beginning */

/* If memory runs out, the agent ends. Whatever is prepared stays so, and the next start finds it. */
static struct pg_finish *finish_new(struct rm *rm, enum pg_finish_phase phase, const char *gid,
                                    rm_answer_cb done, void *arg)
{
    struct pg_finish *f = calloc(1, sizeof *f);

    if (f == NULL)
        memory_exhausted("an order");
    f->rm = rm;
    f->phase = phase;
    f->done = done;
    f->arg = arg;
    f->job.sets_role = phase == PG_IN_DO || phase == PG_IN_OWNER;
    f->job.start = finish_start;
    f->job.replied = finish_replied;
    f->job.dropped = finish_dropped;
    snprintf(f->gid, sizeof f->gid, "%s", gid);
    return f;
}

/* Reading pg_prepared_xacts takes longer the more is prepared, so the agent avoids it. It assumes that the
 * owner is that of the last branch, and the error 42501 shows if not. But a commit without a proof needs the
 * row, for its xid. */
static void finish_submit(struct rm *rm, const struct rm_finish *what, bool commit, rm_answer_cb done,
                          void *arg)
{
    struct pg_proof vote;
    bool look_up = commit && what->by_application && !pg_proof_parse(what->proof, &vote);
    struct pg_finish *f = finish_new(rm, look_up ? PG_IN_OWNER : PG_IN_DO, what->gid, done, arg);

    f->commit = commit;
    f->job.first = what->awaited;
    f->by_application = what->by_application;
    if (what->proof != NULL)
        snprintf(f->proof, sizeof f->proof, "%s", what->proof);
    rm_pg_pool_submit(rm, &f->job);
}

void rm_pg_commit(struct rm *rm, const struct rm_finish *what, rm_answer_cb done, void *arg)
{
    finish_submit(rm, what, true, done, arg);
}

void rm_pg_rollback(struct rm *rm, const struct rm_finish *what, rm_answer_cb done, void *arg)
{
    finish_submit(rm, what, false, done, arg);
}

void rm_pg_look(struct rm *rm, const struct rm_look *l, rm_answer_cb done, void *arg)
{
    struct pg_finish *f;

    if (l->backend != NULL) {
        rm_pg_settle(rm, l, done, arg);
        return;
    }
    f = finish_new(rm, PG_IN_LOOK, l->gid, done, arg);
    if (l->work != NULL)
        snprintf(f->backend, sizeof f->backend, "%s", rm_pg_work_backend(l->work));
    rm_pg_pool_submit(rm, &f->job);
}

void rm_pg_status(struct rm *rm, const char *proof, rm_answer_cb done, void *arg)
{
    struct pg_finish *f = finish_new(rm, PG_IN_PROVE, "", done, arg);

    snprintf(f->proof, sizeof f->proof, "%s", proof);
    if (!rm_pg_proof_parse_one_phase(proof, f->xid, f->epoch))
        strcpy(f->xid, "0"); /* no transaction has this xid, so its status is unknown */
    rm_pg_pool_submit(rm, &f->job);
}
