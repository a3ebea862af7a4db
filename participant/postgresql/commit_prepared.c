/* commit_prepared: starts an operation on a prepared branch, and sends COMMIT PREPARED or ROLLBACK PREPARED. */
#include "participant/postgresql/commit_prepared.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/memory.h"

void commit_prepared_end(struct pg_commit_prepared *p, enum rm_outcome outcome, const char *text)
{
    struct rm_answer a = {outcome, text, p->evidence[0] == '\0' ? NULL : p->evidence, {0}, NULL};

    if (outcome == RM_HAZARD && p->is_unproven)
        a.cause.reason = WIRE_REASON_UNPROVEN;
    if (p->conn != NULL)
        rm_pg_conn_release(p->conn, true);
    p->rm->pool_size.finished++;
    p->done(p->arg, &a);
    free(p);
}

void commit_prepared_take_evidence(struct pg_commit_prepared *p, const PGresult *r)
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

void commit_prepared_format(const struct pg_commit_prepared *p, char out[COMMAND_SQL_SIZE])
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

void commit_prepared_send_commands(struct pg_commit_prepared *p)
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

/* Sends COMMIT PREPARED or ROLLBACK PREPARED for this branch, in one batch with other queued branches. */
static void commit_prepared_send_batch(struct pg_commit_prepared *p)
{
    commit_prepared_guess_owner(p);
    commit_prepared_gather(p);
    commit_prepared_send_commands(p);
}

static bool commit_prepared_is_done(const struct pg_commit_prepared *p, const PGresult *r)
{
    return rm_pg_is_tag(r, p->commit ? "COMMIT PREPARED" : "ROLLBACK PREPARED");
}

/* Returns whether the command's success ends the operation. `waited`: a synchronous standby has its result. */
static bool commit_prepared_is_final(const struct pg_commit_prepared *p, bool waited)
{
    bool may_have_standby = p->rm->standbys.is_awaited || p->vote.lsn == 0;

    return !p->commit || (waited && !(p->awaits_streaming && may_have_standby));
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
        if (done && commit_prepared_is_final(other, waited)) {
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
        if (commit_prepared_is_final(p, waited))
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

/* Passing the connection and its replies to the present phase */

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
    /* Wait for an asynchronous standby only if the evidence does not make the leader do so. */
    p->awaits_streaming = p->level != PG_LEVEL_STREAMED;
    if (p->level == PG_LEVEL_STREAMED)
        p->level = PG_LEVEL_UNSTATED;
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
    p->awaits_streaming = true;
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
