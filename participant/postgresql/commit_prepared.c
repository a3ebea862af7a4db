/* commit_prepared: finds a prepared branch in PostgreSQL, commits it, rolls it back, or establishes how it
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

#include "libtx/shared/db/identity.h"
#include "libtx/shared/db/postgresql.h"
#include "libtx/shared/util/memory.h"
#include "libtx/shared/util/utf8.h"
#include "participant/postgresql/marker.h"

enum {
    COMMAND_SQL_SIZE = GID_SIZE + 32,
    SOLE_OWNER_MS = 5000, /* how long the agent assumes that one role still owns all applications' branches */
};

/* SQL: how many roles besides the agent's have prepared transactions in this database. */
#define PG_OTHER_OWNERS                                                         \
    "SELECT pg_catalog.count(DISTINCT owner) FROM pg_catalog.pg_prepared_xacts" \
    " WHERE database OPERATOR(pg_catalog.=) pg_catalog.current_database()"      \
    " AND owner OPERATOR(pg_catalog.<>) session_user"
/* SQL to which one more column must be appended. */
#define XID_STATUS_SQL "SELECT pg_catalog.pg_xact_status($1::pg_catalog.xid8), "

enum pg_commit_prepared_phase {
    PHASE_OWNER,   /* asks which role owns the branch */
    PHASE_COMMAND, /* COMMIT PREPARED or ROLLBACK PREPARED is sent */
    /* The branch is missing after a failover: asks whether its xid still means the same transaction. */
    PHASE_HISTORY,
    PHASE_MARKER,     /* asks the markers instead, because there is no history */
    PHASE_XID_STATUS, /* the branch is missing: asks what became of its xid */
    PHASE_RESET,      /* returns to the agent's role before a question */
    PHASE_FIND,       /* only checks whether the branch is prepared */
    PHASE_DATABASE,   /* checks that a client's delegation is about this database */
    PHASE_ONE_PHASE,  /* only asks for the outcome of a commit in one phase */
    PHASE_STANDBY,    /* waits until the standby has the result, too */
};

/* How the agent chose the role in which it sends the command. */
enum pg_owner_source {
    OWNER_GUESSED,
    OWNER_CACHED, /* pg_rm.sole_owner; wrong if the branch is newer than that, or is the agent's own */
    OWNER_READ,
    OWNER_MISSING, /* pg_prepared_xacts did not list the branch */
};

struct pg_commit_prepared {
    struct pg_operation op; /* must be first, because it is cast to this struct */
    struct pg_rm *rm;
    struct pg_conn *conn; /* NULL until the pool starts the operation */
    enum pg_commit_prepared_phase phase;
    enum pg_owner_source owner_source;
    bool commit, by_application;
    enum pg_level level; /* what a commit must wait for; PG_LEVEL_UNSTATED in other operations */
    bool sets;           /* SET ROLE or RESET ROLE was sent before the command */
    bool alone;          /* the branch failed in a batch, so it is retried alone */
    unsigned n_batched;  /* entries in `batched`; this operation owns them, and sends them with its command */
    struct pg_commit_prepared *batched[PG_BATCH - 1];
    void (*resume)(struct pg_commit_prepared *p); /* the step to run after PHASE_RESET */
    rm_answer_cb done;
    void *arg;
    char gid[GID_SIZE], evidence[EVIDENCE_LIMIT + 1], text[TEXT_LIMIT + 1];
    char owner[PG_USER_SIZE];        /* the role for SET ROLE; "": the agent's own */
    bool by_superuser;               /* the owner may be a superuser, or has been dropped */
    char backend[PG_CONDITION_SIZE]; /* PHASE_FIND: the backend that may still be preparing the branch */
    struct pg_xid_info vote;         /* the contents of a prepared branch's `evidence` */
    bool is_unproven; /* PHASE_XID_STATUS: the xid may mean another transaction; `text` says why */
    char xid[PG_XID_SIZE], epoch[PG_EPOCH_SIZE]; /* PHASE_ONE_PHASE: the contents of `evidence` */
    char identity[PG_IDENTITY_SIZE];             /* the database that a client's delegation names */
    bool only_confirms;                          /* the client's delegation is DELEGATION_OP_CONFIRM */
};

/* Gives the connection back, answers, and frees `p`. */
static void commit_prepared_end(struct pg_commit_prepared *p, enum rm_outcome outcome, const char *text)
{
    struct rm_answer a = {outcome, text, p->evidence[0] == '\0' ? NULL : p->evidence, {0}};

    if (outcome == RM_HAZARD && p->is_unproven)
        a.cause.reason = WIRE_REASON_UNPROVEN;
    if (p->conn != NULL)
        rm_pg_conn_release(p->conn, true);
    p->rm->pool_size.finished++;
    p->done(p->arg, &a);
    free(p);
}

/* If the branch has no evidence yet, makes it from its PG_PREPARED_ROW. */
static void commit_prepared_take_evidence(struct pg_commit_prepared *p, const PGresult *r)
{
    if (p->evidence[0] == '\0')
        rm_pg_evidence_of_prepared(p->conn, rm_pg_value(r, 1), rm_pg_value(r, 2), p->evidence);
}

static struct pg_commit_prepared *commit_prepared_of(struct pg_operation *op)
{
    return (struct pg_commit_prepared *)op;
}

static void commit_prepared_dropped(struct rm_operation *op, int code, const char *text)
{
    struct pg_commit_prepared *p = (struct pg_commit_prepared *)op;

    (void)code;
    p->conn = NULL;
    for (unsigned i = 0; i < p->n_batched; i++)
        commit_prepared_end(p->batched[i], RM_UNKNOWN, text);
    commit_prepared_end(p, RM_UNKNOWN, text);
}

/* Sending COMMIT PREPARED and ROLLBACK PREPARED, several at a time */

static void commit_prepared_format_role(const struct pg_commit_prepared *p, char *out, size_t size)
{
    char *quoted = PQescapeIdentifier(p->conn->pg, p->owner, strlen(p->owner));

    if (quoted == NULL)
        memory_exhausted("a statement");
    if (p->owner[0] == '\0')
        snprintf(out, size, "RESET ROLE");
    else
        snprintf(out, size, "SET ROLE %s", quoted);
    PQfreemem(quoted);
}

static void commit_prepared_format(const struct pg_commit_prepared *p, char out[COMMAND_SQL_SIZE])
{
    snprintf(out, COMMAND_SQL_SIZE, "%s PREPARED '%s'", p->commit ? "COMMIT" : "ROLLBACK", p->gid);
}

/* Adds similar queued branches to this one's batch. It takes only a fair share, so that all connections stay
 * busy. */
static void commit_prepared_gather(struct pg_commit_prepared *p)
{
    struct pg_rm *rm = p->rm;
    unsigned share = rm->pool.queue.n_short / (rm->pool.n_conns + 1);

    while (!p->alone && p->n_batched < PG_BATCH - 1 && p->n_batched < share &&
           rm->pool.queue.short_ops != NULL) {
        struct pg_commit_prepared *next = (struct pg_commit_prepared *)rm->pool.queue.short_ops;

        if (next->op.start != p->op.start || next->op.base.first != p->op.base.first ||
            next->phase != PHASE_COMMAND || next->alone || next->by_application != p->by_application ||
            next->level != p->level)
            return;
        rm_queue_remove(&rm->pool.queue, &next->op.base);
        p->batched[p->n_batched++] = next;
    }
}

/* Sends the batch's commands, and any change of role or level, in one round trip. Each command is a transaction
 * of its own. */
static void commit_prepared_send_commands(struct pg_commit_prepared *p)
{
    char level[48], set[2 * PG_USER_SIZE + 16], sql[PG_BATCH][COMMAND_SQL_SIZE];
    const char *batch[PG_RESULTS];
    unsigned n = 0;

    p->phase = PHASE_COMMAND;
    p->sets = strcmp(p->owner, p->conn->role) != 0;
    commit_prepared_format_role(p, set, sizeof set);
    if (p->level != PG_LEVEL_UNSTATED) {
        snprintf(level, sizeof level, "SET synchronous_commit TO '%s'", pg_level_setting(p->level));
        batch[n++] = level;
    }
    if (p->sets)
        batch[n++] = set;
    for (unsigned i = 0; i <= p->n_batched; i++) {
        commit_prepared_format(i == 0 ? p : p->batched[i - 1], sql[i]);
        batch[n++] = sql[i];
    }
    if (p->level != PG_LEVEL_UNSTATED)
        batch[n++] = "SET synchronous_commit TO DEFAULT";
    if (n == 1)
        rm_pg_send(p->conn, sql[0]);
    else
        rm_pg_send_batch(p->conn, batch, n);
}

/* Removes the results of setting and resetting the level from the reply to a batch. Returns false if the level
 * could not be set. If it could not be reset, the connection is not used again. */
static bool commit_prepared_take_level(struct pg_commit_prepared *p, struct pg_reply *reply)
{
    bool was_set = rm_pg_is_tag(rm_pg_result(reply, 0), "SET");

    if (p->level == PG_LEVEL_UNSTATED)
        return true;
    if (!rm_pg_is_tag(rm_pg_result(reply, reply->n - 1), "SET"))
        p->conn->base.broken = true;
    reply->n = reply->n > 2 ? reply->n - 2 : 0;
    for (int i = 0; i < reply->n; i++)
        reply->results[i] = reply->results[i + 1];
    return was_set;
}

/* Guesses that this branch has the same owner as the one finished last. The guess is made only when the branch
 * gets a connection, so that thousands of queued branches benefit from the first one's look-up. */
static void commit_prepared_guess_owner(struct pg_commit_prepared *p)
{
    if (p->by_application && !p->rm->superuser)
        snprintf(p->owner, sizeof p->owner, "%s", p->rm->owner);
}

/* Sends COMMIT PREPARED or ROLLBACK PREPARED for this branch, in one batch with other queued branches. */
static void commit_prepared_send_batch(struct pg_commit_prepared *p)
{
    commit_prepared_guess_owner(p);
    commit_prepared_gather(p);
    commit_prepared_send_commands(p);
}

/* Finding the role that owns a branch */

/* If the connection has an application's role, sends RESET ROLE, returns true, and calls `resume` later. Call
 * it before a query, because an application's role may lack the rights. */
static bool commit_prepared_reset_role(struct pg_commit_prepared *p,
                                       void (*resume)(struct pg_commit_prepared *p))
{
    if (p->conn->role[0] == '\0')
        return false;
    p->phase = PHASE_RESET;
    p->resume = resume;
    rm_pg_send(p->conn, "RESET ROLE");
    return true;
}

/* Asks the server which role has prepared the branch. */
static void commit_prepared_ask_owner(struct pg_commit_prepared *p)
{
    char sql[sizeof PG_PREPARED_ROW + GID_SIZE + 8];
    const char *const batch[] = {sql, PG_OTHER_OWNERS};

    if (commit_prepared_reset_role(p, commit_prepared_ask_owner))
        return;
    p->phase = PHASE_OWNER;
    p->owner[0] = '\0';
    snprintf(sql, sizeof sql, PG_PREPARED_ROW "'%s'", p->gid);
    rm_pg_send_batch(p->conn, batch, 2);
}

/* Caches the owner if no other role, except the agent's, has prepared transactions. Without the cache, the
 * agent might read pg_prepared_xacts for each of thousands of refused branches, and that view is slow when it
 * is long. */
static void commit_prepared_note_sole_owner(struct pg_rm *rm, const char *owner, bool by_superuser,
                                            const char *others)
{
    bool sole = owner != NULL && others != NULL && strcmp(others, "1") == 0 && strcmp(owner, rm->user) != 0;

    snprintf(rm->sole_owner, sizeof rm->sole_owner, "%s", sole ? owner : "");
    rm->by_superuser = by_superuser;
    rm->sole_owner_ms = rm_pool_now(&rm->pool);
}

/* Takes the reply to commit_prepared_ask_owner(), and sends the command as that owner. */
static void commit_prepared_take_owner(struct pg_commit_prepared *p, const struct pg_reply *reply)
{
    const PGresult *r = rm_pg_result(reply, 0);
    const char *owner = rm_pg_value(r, 0), *superuser = owner != NULL ? rm_pg_value(r, 4) : NULL;

    p->owner_source = owner != NULL ? OWNER_READ : OWNER_MISSING;
    p->by_superuser = superuser != NULL && strcmp(superuser, "t") == 0;
    commit_prepared_note_sole_owner(p->rm, owner, p->by_superuser,
                                    reply->n == 2 ? rm_pg_value(reply->results[1], 0) : NULL);
    if (PQresultStatus(r) != PGRES_TUPLES_OK) {
        rm_pg_error_text(r, p->text, sizeof p->text);
        commit_prepared_end(p, RM_FAILED, p->text);
        return;
    }
    if (owner != NULL) {
        commit_prepared_take_evidence(p, r);
        if (!p->rm->superuser && strcmp(owner, p->rm->user) != 0)
            snprintf(p->owner, sizeof p->owner, "%s", owner);
    }
    commit_prepared_send_commands(p);
}

/* Handles a command that was denied for lack of a privilege. Retries as the branch's owner, and if that fails
 * too, reports the remedy. It never advises making the agent a superuser. */
static void commit_prepared_refused(struct pg_commit_prepared *p, const PGresult *r)
{
    char error[TEXT_LIMIT + 1], sql[COMMAND_SQL_SIZE];

    if (p->owner_source == OWNER_GUESSED && p->rm->sole_owner[0] != '\0' &&
        rm_pool_now(&p->rm->pool) - p->rm->sole_owner_ms < SOLE_OWNER_MS) {
        snprintf(p->owner, sizeof p->owner, "%s", p->rm->sole_owner);
        p->by_superuser = p->rm->by_superuser;
        p->owner_source = OWNER_CACHED;
        commit_prepared_send_commands(p);
        return;
    }
    /* If the server refuses although the agent has taken the cached role, that role is not the owner. */
    if (p->owner_source == OWNER_GUESSED ||
        (p->owner_source == OWNER_CACHED && strcmp(p->conn->role, p->owner) == 0)) {
        commit_prepared_ask_owner(p);
        return;
    }
    if (p->owner_source == OWNER_MISSING) {
        commit_prepared_end(p, RM_UNKNOWN, "it was prepared while the agent looked for its owner");
        return;
    }
    rm_pg_error_text(r, error, sizeof error);
    commit_prepared_format(p, sql);
    if (p->by_superuser && p->owner[0] == '\0')
        snprintf(p->text, sizeof p->text,
                 "not allowed: the role that prepared it has been dropped. Run as a superuser: %s", sql);
    else if (p->by_superuser)
        snprintf(p->text, sizeof p->text, "not allowed: \"%.63s\" prepared it as a superuser. Run as one: %s",
                 p->owner, sql);
    else
        snprintf(p->text, sizeof p->text,
                 "not allowed: GRANT \"%.63s\" TO \"%.63s\" lets the agent finish it (%.60s)",
                 p->owner[0] == '\0' ? "its owner" : p->owner, p->rm->user, error);
    commit_prepared_end(p, RM_FAILED, p->text);
}

/* Notes which role the connection has now. If that is uncertain, the connection is not used again. */
static void commit_prepared_note_role(struct pg_commit_prepared *p, const struct pg_reply *reply)
{
    struct pg_conn *c = p->conn;
    int n = 1 + (int)p->n_batched + (p->sets ? 1 : 0);

    if (reply->n != n)
        c->base.broken = true;
    if (p->sets && rm_pg_is_tag(rm_pg_result(reply, 0), p->owner[0] == '\0' ? "RESET" : "SET"))
        snprintf(c->role, sizeof c->role, "%s", p->owner);
}

/* Asking what became of a branch */

static void commit_prepared_ask_xid_status(struct pg_commit_prepared *p)
{
    const char *xid = p->vote.xid;
    struct rm_statement s = {.text = p->conn->hides_wal ? XID_STATUS_SQL "NULL"
                                                        : XID_STATUS_SQL
                                         "pg_catalog.pg_current_wal_insert_lsn()",
                             .n_values = 1,
                             .values = &xid};

    if (commit_prepared_reset_role(p, commit_prepared_ask_xid_status))
        return;
    p->phase = PHASE_XID_STATUS;
    rm_pg_send_statement(p->conn, &s);
}

static void commit_prepared_ask_history(struct pg_commit_prepared *p)
{
    char question[96];

    if (commit_prepared_reset_role(p, commit_prepared_ask_history))
        return;
    p->phase = PHASE_HISTORY;
    rm_pg_timeline_question(p->conn, question);
    rm_pg_send(p->conn, question);
}

static void commit_prepared_ask_marker(struct pg_commit_prepared *p)
{
    const char *const batch[] = {pg_markers_sql, PG_RECOVERY_END_SQL};

    if (commit_prepared_reset_role(p, commit_prepared_ask_marker))
        return;
    p->phase = PHASE_MARKER;
    rm_pg_send_batch(p->conn, batch, rm_pg_has_history_of(p->conn, p->vote.timeline) ? 2 : 1);
}

/* Returns the SQL for a value to compare with p->epoch. */
static const char *commit_prepared_incarnation(const struct pg_commit_prepared *p)
{
    return pg_incarnation(PQserverVersion(p->conn->pg),
                          p->conn->hides_wal || pg_incarnation_hides_wal(p->epoch));
}

static void commit_prepared_ask_status(struct pg_commit_prepared *p)
{
    const char *xid = p->xid;
    char sql[512];
    struct rm_statement s = {.text = sql, .n_values = 1, .values = &xid};

    snprintf(sql, sizeof sql, XID_STATUS_SQL "%s", commit_prepared_incarnation(p));
    rm_pg_send_statement(p->conn, &s);
}

static void commit_prepared_ask_standby(struct pg_commit_prepared *p)
{
    if (commit_prepared_reset_role(p, commit_prepared_ask_standby))
        return;
    p->phase = PHASE_STANDBY;
    rm_pg_standby_ask(p->conn);
}

static void commit_prepared_ask_database(struct pg_commit_prepared *p)
{
    char sql[768];

    snprintf(sql, sizeof sql, "SELECT " PG_DATABASE_NUMBER ", pg_catalog.current_database(), %s",
             commit_prepared_incarnation(p));
    rm_pg_send(p->conn, sql);
}

static void commit_prepared_ask_prepared(struct pg_commit_prepared *p)
{
    char alive[256], sql[sizeof PG_PREPARED_ROW + GID_SIZE + 8];
    const char *const batch[] = {alive, sql};

    /* First asks whether the backend still exists, and then whether the branch is prepared. In this order, "no"
     * to both is final. */
    snprintf(alive, sizeof alive, "SELECT pg_catalog.count(*) FROM pg_catalog.pg_stat_activity WHERE %s",
             p->backend[0] == '\0' ? "false" : p->backend);
    snprintf(sql, sizeof sql, PG_PREPARED_ROW "'%s'", p->gid);
    rm_pg_send_batch(p->conn, batch, 2);
}

static void commit_prepared_send_first(struct pg_operation *op, struct pg_conn *c)
{
    struct pg_commit_prepared *p = commit_prepared_of(op);

    p->conn = c;
    switch (p->phase) {
    case PHASE_FIND:
        commit_prepared_ask_prepared(p);
        return;
    case PHASE_DATABASE:
        commit_prepared_ask_database(p);
        return;
    case PHASE_ONE_PHASE:
        commit_prepared_ask_status(p);
        return;
    case PHASE_OWNER:
        commit_prepared_ask_owner(p);
        return;
    case PHASE_STANDBY:
        commit_prepared_ask_standby(p);
        return;
    default:
        commit_prepared_send_batch(p);
    }
}

/* Handling replies */

/* Ends the operation for a branch that is not prepared, when nothing proves what became of it. */
static void commit_prepared_without_evidence(struct pg_commit_prepared *p, const char *why)
{
    if (p->commit)
        commit_prepared_end(p, RM_HAZARD, why);
    else
        commit_prepared_end(p, RM_NOT_FOUND, NULL);
}

/* Handles SQLSTATE 42704: the branch is finished already, or was never prepared. */
static void commit_prepared_not_there(struct pg_commit_prepared *p)
{
    bool ask = false;
    const char *why = "not prepared, and without an xid its outcome is unknown";

    if (pg_xid_info_parse(p->evidence, &p->vote))
        why = rm_pg_timeline_check(p->conn, &p->vote, &ask, p->text);
    if (why != NULL)
        commit_prepared_without_evidence(p, why);
    else if (ask && rm_pg_has_history_of(p->conn, p->vote.timeline))
        commit_prepared_ask_history(p);
    else if (ask)
        commit_prepared_ask_marker(p);
    else
        commit_prepared_ask_xid_status(p);
}

static void commit_prepared_take_history(struct pg_commit_prepared *p, const PGresult *r)
{
    bool again = false;
    const char *why = rm_pg_timeline_answer(p->conn, &p->vote, r, &again, p->text);

    if (rm_pg_is_history_denied(r))
        commit_prepared_ask_marker(p);
    else if (again)
        commit_prepared_end(p, RM_UNKNOWN, why);
    else if (why != NULL)
        commit_prepared_without_evidence(p, why);
    else
        commit_prepared_ask_xid_status(p);
}

/* Asks for the status of a commit's xid even if it is unproven, because any other than "committed" shows a
 * loss. */
static void commit_prepared_take_markers(struct pg_commit_prepared *p, const struct pg_reply *reply)
{
    const PGresult *markers = rm_pg_result(reply, 0);
    enum pg_descent descent;

    if (PQresultStatus(markers) != PGRES_TUPLES_OK && !rm_pg_is_sqlstate(markers, "42501")) {
        rm_pg_error_text(markers, p->text, sizeof p->text);
        commit_prepared_end(p, RM_UNKNOWN, p->text);
        return;
    }
    descent = rm_pg_timeline_descent(p->conn, &p->vote, markers, rm_pg_result(reply, 1), p->text);
    p->is_unproven = descent == PG_DESCENT_UNPROVEN && p->commit;
    if (descent == PG_DESCENT_PROVEN || p->is_unproven)
        commit_prepared_ask_xid_status(p);
    else
        commit_prepared_without_evidence(p, p->text);
}

static bool commit_prepared_is_done(const struct pg_commit_prepared *p, const PGresult *r)
{
    return rm_pg_is_tag(r, p->commit ? "COMMIT PREPARED" : "ROLLBACK PREPARED");
}

/* Takes the results for the rest of the batch. A branch that failed is retried alone, to find out why. A commit
 * that the standby may lack is queued again to wait for the standby. */
static void commit_prepared_take_batch(struct pg_commit_prepared *p, const struct pg_reply *reply, bool waited)
{
    int at = p->sets ? 2 : 1;

    for (unsigned i = 0; i < p->n_batched; i++, at++) {
        struct pg_commit_prepared *other = p->batched[i];
        bool done = at < reply->n && commit_prepared_is_done(other, reply->results[at]);

        other->alone = true;
        if (done)
            rm_pg_timeline_note_prepared(p->conn, &other->vote);
        if (done && (waited || !other->commit)) {
            commit_prepared_end(other, RM_DONE, NULL);
            continue;
        }
        other->phase = done ? PHASE_STANDBY : PHASE_COMMAND;
        rm_pool_submit(&p->rm->pool, &other->op.base);
    }
    p->n_batched = 0;
}

static void commit_prepared_take_results(struct pg_commit_prepared *p, const struct pg_reply *whole)
{
    struct pg_reply reply = *whole;
    bool had_level = commit_prepared_take_level(p, &reply);
    const PGresult *set = p->sets ? rm_pg_result(&reply, 0) : NULL;
    const PGresult *r = rm_pg_result(&reply, p->sets ? 1 : 0);
    /* Whether the server has waited for the standby. */
    bool waited = !rm_pg_standby_gave_up(p->conn) && !p->rm->skips_standby && had_level;

    commit_prepared_note_role(p, &reply);
    commit_prepared_take_batch(p, &reply, waited);
    if (commit_prepared_is_done(p, r)) {
        rm_pg_timeline_note_prepared(p->conn, &p->vote);
        if (p->owner[0] != '\0')
            snprintf(p->rm->owner, sizeof p->rm->owner, "%s", p->owner);
        if (waited || !p->commit)
            commit_prepared_end(p, RM_DONE, NULL);
        else
            commit_prepared_ask_standby(p);
    } else if (rm_pg_is_sqlstate(r, "42704"))
        commit_prepared_not_there(p);
    else if (set != NULL && !rm_pg_is_tag(set, p->owner[0] == '\0' ? "RESET" : "SET"))
        commit_prepared_refused(p, set);
    else if (rm_pg_is_sqlstate(r, "42501"))
        commit_prepared_refused(p, r);
    else if (rm_pg_is_sqlstate(r, "55000"))
        commit_prepared_end(p, RM_UNKNOWN, "another session is busy with it");
    else {
        rm_pg_error_text(r, p->text, sizeof p->text);
        commit_prepared_end(p, RM_FAILED, p->text);
    }
}

static enum pg_xact commit_prepared_read_status(const PGresult *r)
{
    return pg_xact_read(PQresultErrorField(r, PG_DIAG_SQLSTATE),
                        PQresultStatus(r) == PGRES_TUPLES_OK ? rm_pg_text(r, 0) : NULL);
}

/* Whether the WAL is shorter than it was at the vote. That happens only if the server was restored to an older
 * state. */
static bool commit_prepared_log_was_cut(const struct pg_commit_prepared *p, const PGresult *r)
{
    const char *end = rm_pg_value(r, 1);

    return end != NULL && pg_lsn_parse(end) < p->vote.lsn;
}

static void commit_prepared_take_xid_status(struct pg_commit_prepared *p, const PGresult *r)
{
    enum pg_xact status = commit_prepared_read_status(r);

    if (p->is_unproven && status != PG_XACT_ERROR) {
        p->is_unproven = status == PG_XACT_COMMITTED && !commit_prepared_log_was_cut(p, r);
        commit_prepared_end(p, RM_HAZARD, p->text);
        return;
    }
    if (commit_prepared_log_was_cut(p, r)) {
        commit_prepared_without_evidence(
            p, "not prepared, and the server was restored to a state from before the vote");
        return;
    }
    switch (status) {
    case PG_XACT_COMMITTED:
        if (p->commit)
            commit_prepared_ask_standby(p);
        else
            commit_prepared_end(p, RM_HEURISTIC_COMMIT,
                                "somebody committed it by hand (pg_xact_status: committed)");
        return;
    case PG_XACT_ABORTED:
        if (p->commit && p->vote.timeline != 0 && !rm_pg_is_on_timeline(p->conn, p->vote.timeline))
            commit_prepared_end(
                p, RM_HAZARD,
                "rolled back: its PREPARE was lost in a failover, or somebody rolled it back by hand");
        else if (p->commit)
            commit_prepared_end(p, RM_HEURISTIC_ROLLBACK,
                                "somebody rolled it back by hand (pg_xact_status: aborted)");
        else
            commit_prepared_end(p, RM_NOT_FOUND, NULL);
        return;
    case PG_XACT_OPEN: /* about to be prepared, or another session is just finishing it */
        if (p->commit)
            commit_prepared_end(p, RM_UNKNOWN, "its PREPARE is still under way");
        else
            commit_prepared_end(p, RM_NOT_FOUND, NULL);
        return;
    case PG_XACT_FORGOTTEN:
    case PG_XACT_UNISSUED:
        commit_prepared_without_evidence(p, "not prepared, and the server no longer knows its xid");
        return;
    default:
        rm_pg_error_text(r, p->text, sizeof p->text);
        commit_prepared_end(p, RM_UNKNOWN, p->text);
    }
}

static void commit_prepared_take_one_phase_status(struct pg_commit_prepared *p, const PGresult *r)
{
    switch (pg_xact_one_phase_outcome(commit_prepared_read_status(r), p->epoch, rm_pg_text(r, 1))) {
    case PG_XACT_COMMITTED:
        commit_prepared_ask_standby(p);
        return;
    case PG_XACT_AMBIGUOUS:
        snprintf(p->text, sizeof p->text,
                 "the server crashed or was replaced during COMMIT: its xid %s proves nothing any "
                 "more; compare the data to find out whether it committed",
                 p->xid);
        commit_prepared_end(p, RM_HAZARD, p->text);
        return;
    case PG_XACT_ABORTED:
        commit_prepared_end(p, RM_REFUSED, "the agent or its connection was lost before COMMIT was done");
        return;
    case PG_XACT_OPEN:
        commit_prepared_end(p, RM_UNKNOWN, "its transaction is still open");
        return;
    case PG_XACT_FORGOTTEN:
        commit_prepared_end(p, RM_HAZARD, "the server no longer knows its xid");
        return;
    default:
        rm_pg_error_text(r, p->text, sizeof p->text);
        commit_prepared_end(p, RM_UNKNOWN, p->text);
    }
}

/* The operation continues on the same connection, so it stays in this database and incarnation. A later
 * incarnation may have lost the branch, and its standby would confirm nothing about it. */
static void commit_prepared_take_database(struct pg_commit_prepared *p, const PGresult *r)
{
    char here[PG_IDENTITY_SIZE];

    identity_format_pg(p->conn->system, rm_pg_text(r, 0), rm_pg_text(r, 1), here);
    if (rm_pg_value(r, 0) == NULL) {
        rm_pg_error_text(r, p->text, sizeof p->text);
        commit_prepared_end(p, RM_UNKNOWN, p->text);
    } else if (!identity_same(here, p->identity)) {
        utf8_format(p->text, sizeof p->text, RM_OTHER_DATABASE_TEXT, identity_name(p->identity));
        commit_prepared_end(p, RM_NOT_FOUND, p->text);
    } else if (!p->only_confirms && p->xid[0] == '\0') {
        commit_prepared_end(p, RM_HAZARD, "without an xid its outcome is unknown; check the data yourself");
    } else if (!p->only_confirms) {
        p->phase = PHASE_ONE_PHASE;
        commit_prepared_ask_status(p);
    } else if (p->epoch[0] == '\0' || strcmp(p->epoch, rm_pg_text(r, 2)) != 0) {
        commit_prepared_end(p, RM_NOT_FOUND,
                            "the server may have crashed or been replaced meanwhile, so its standby proves "
                            "nothing; check the data yourself");
    } else {
        commit_prepared_ask_standby(p);
    }
}

static void commit_prepared_take_prepared(struct pg_commit_prepared *p, const struct pg_reply *reply)
{
    const char *alive = reply->n == 2 ? rm_pg_value(reply->results[0], 0) : NULL;
    const PGresult *prepared = reply->n == 2 ? reply->results[1] : NULL;

    if (alive == NULL || PQresultStatus(prepared) != PGRES_TUPLES_OK) {
        commit_prepared_end(p, RM_UNKNOWN, "cannot be looked up");
    } else if (PQntuples(prepared) > 0) {
        commit_prepared_take_evidence(p, prepared);
        commit_prepared_ask_standby(p);
    } else if (strcmp(alive, "0") != 0) {
        commit_prepared_end(p, RM_UNKNOWN, "the backend that prepares it is still running");
    } else {
        commit_prepared_end(p, RM_NOT_FOUND, NULL);
    }
}

static void commit_prepared_take_standby(struct pg_commit_prepared *p, enum pg_standby standby)
{
    if (standby == PG_STANDBY_HAS)
        commit_prepared_end(p, RM_DONE, NULL);
    else if (standby == PG_STANDBY_LACKS)
        commit_prepared_end(p, RM_UNKNOWN, PG_STANDBY_LACKS_TEXT);
}

static void commit_prepared_replied(struct pg_operation *op, struct pg_conn *c, const struct pg_reply *reply)
{
    struct pg_commit_prepared *p = commit_prepared_of(op);
    const PGresult *first = rm_pg_result(reply, 0);

    switch (p->phase) {
    case PHASE_OWNER:
        commit_prepared_take_owner(p, reply);
        return;
    case PHASE_COMMAND:
        commit_prepared_take_results(p, reply);
        return;
    case PHASE_RESET:
        if (rm_pg_conn_take_reset(p->conn, reply))
            p->resume(p);
        return;
    case PHASE_HISTORY:
        commit_prepared_take_history(p, rm_pg_result(reply, reply->n - 1));
        return;
    case PHASE_MARKER:
        commit_prepared_take_markers(p, reply);
        return;
    case PHASE_XID_STATUS:
        commit_prepared_take_xid_status(p, first);
        return;
    case PHASE_FIND:
        commit_prepared_take_prepared(p, reply);
        return;
    case PHASE_DATABASE:
        commit_prepared_take_database(p, first);
        return;
    case PHASE_ONE_PHASE:
        commit_prepared_take_one_phase_status(p, first);
        return;
    case PHASE_STANDBY:
        commit_prepared_take_standby(p, rm_pg_standby_replied(c, reply, p->level));
        return;
    }
}

/* Starting an operation */

/* Allocates an operation, and aborts the agent if memory runs out. That is safe: prepared branches stay
 * prepared, and the agent discovers them after its restart. */
static struct pg_commit_prepared *commit_prepared_new(struct pg_rm *rm, enum pg_commit_prepared_phase phase,
                                                      const char *gid, rm_answer_cb done, void *arg)
{
    struct pg_commit_prepared *p = memory_require(1, sizeof *p, "a request to finish a branch");

    p->rm = rm;
    p->phase = phase;
    p->done = done;
    p->arg = arg;
    p->op.sets_role = phase == PHASE_COMMAND || phase == PHASE_OWNER;
    p->op.start = commit_prepared_send_first;
    p->op.replied = commit_prepared_replied;
    p->op.base.dropped = commit_prepared_dropped;
    snprintf(p->gid, sizeof p->gid, "%s", gid);
    return p;
}

/* Queues a commit or rollback. Reading pg_prepared_xacts is slow if many branches are prepared, so the agent
 * guesses the owner instead; error 42501 reveals a wrong guess. Only a commit without evidence reads that view
 * first, to get the branch's xid. */
static void commit_prepared_submit(struct pg_rm *rm, const struct rm_prepared *what, bool commit,
                                   rm_answer_cb done, void *arg)
{
    struct pg_xid_info vote;
    bool has_vote = commit && pg_xid_info_parse(what->evidence, &vote);
    bool look_up = commit && what->by_application && !has_vote;
    struct pg_commit_prepared *p =
        commit_prepared_new(rm, look_up ? PHASE_OWNER : PHASE_COMMAND, what->gid, done, arg);

    p->commit = commit;
    if (has_vote)
        p->vote = vote;
    if (commit)
        p->level = pg_xid_info_level(what->evidence);
    p->op.base.first = what->awaited;
    p->by_application = what->by_application;
    if (what->evidence != NULL)
        snprintf(p->evidence, sizeof p->evidence, "%s", what->evidence);
    rm_pool_submit(&rm->pool, &p->op.base);
}

void rm_pg_commit(struct rm *rm, const struct rm_prepared *what, rm_answer_cb done, void *arg)
{
    commit_prepared_submit(pg_rm_of(rm), what, true, done, arg);
}

void rm_pg_rollback(struct rm *rm, const struct rm_prepared *what, rm_answer_cb done, void *arg)
{
    commit_prepared_submit(pg_rm_of(rm), what, false, done, arg);
}

void rm_pg_find_prepared(struct rm *rm, const struct rm_find_request *request, rm_answer_cb done, void *arg)
{
    struct pg_commit_prepared *p;

    if (request->backend != NULL) {
        rm_pg_resolve_staged(rm, request, done, arg);
        return;
    }
    p = commit_prepared_new(pg_rm_of(rm), PHASE_FIND, request->gid, done, arg);
    if (request->rm_branch != NULL) {
        snprintf(p->backend, sizeof p->backend, "%s", rm_pg_branch_backend(request->rm_branch));
        /* Evidence from pg_prepared_xacts would lack the level. */
        snprintf(p->evidence, sizeof p->evidence, "%s", rm_pg_branch_vote(request->rm_branch));
    }
    rm_pool_submit(&pg_rm_of(rm)->pool, &p->op.base);
}

void rm_pg_status(struct rm *rm, const char *evidence, rm_answer_cb done, void *arg)
{
    struct pg_commit_prepared *p = commit_prepared_new(pg_rm_of(rm), PHASE_ONE_PHASE, "", done, arg);

    snprintf(p->evidence, sizeof p->evidence, "%s", evidence);
    p->level = rm_pg_evidence_level_one_phase(evidence);
    if (!rm_pg_evidence_parse_one_phase(evidence, p->xid, p->epoch))
        strcpy(p->xid, "0"); /* no transaction has this xid, so its status is unknown */
    rm_pool_submit(&pg_rm_of(rm)->pool, &p->op.base);
}

static void commit_prepared_submit_delegation(struct pg_rm *rm, const struct wire_delegation *m,
                                              bool only_confirms, rm_answer_cb done, void *arg)
{
    struct pg_commit_prepared *p = commit_prepared_new(rm, PHASE_DATABASE, "", done, arg);
    size_t digits = strspn(m->xid, "0123456789");

    p->only_confirms = only_confirms;
    p->level = (enum pg_level)m->level;
    p->op.base.first = true;
    snprintf(p->identity, sizeof p->identity, "%s", m->identity);
    snprintf(p->epoch, sizeof p->epoch, "%s", m->incarnation);
    if (digits < 20 && m->xid[digits] == '\0')
        snprintf(p->xid, sizeof p->xid, "%s", m->xid);
    rm_pool_submit(&rm->pool, &p->op.base);
}

void rm_pg_look_up(struct rm *rm, const struct wire_delegation *m, rm_answer_cb done, void *arg)
{
    commit_prepared_submit_delegation(pg_rm_of(rm), m, false, done, arg);
}

void rm_pg_confirm(struct rm *rm, const struct wire_delegation *m, rm_answer_cb done, void *arg)
{
    commit_prepared_submit_delegation(pg_rm_of(rm), m, true, done, arg);
}
