/* commit_rollback: rolls back the branches, and hands those over to agents that the client cannot finish. */
#include <assert.h>

#include "libtx/txn/commit/commit_internal.h"
#include "libtx/txn/commit/commit_order.h"

enum { SESSION_POLL_MS = 25 };

static bool commit_is_unprepared(const struct txn_branch *b)
{
    return b->state == BRANCH_ACTIVE || b->state == BRANCH_WRITER || b->state == BRANCH_REFUSED;
}

/* Returns whether a branch that needs no pooler holds locks that agents cannot release. */
static bool commit_holds_locks(const struct commit *c)
{
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        const struct txn_branch *b = commit_get_branch(c, i);

        if (b->kind == BRANCH_DIRECT && !b->is_pooled &&
            (commit_is_unprepared(b) || b->state == BRANCH_HOLDING))
            return true;
    }
    return commit_is_attached(c, RANK_LOCKER);
}

/* A joined transaction cannot ask for an ABORT. Its refusal lists these branches, and its caller does so. */
static void commit_leave_pooled(struct commit *c)
{
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        struct txn_branch *b = commit_get_branch(c, i);

        if (b->state == BRANCH_PREPARED && b->is_pooled)
            b->state = BRANCH_LEFT;
    }
}

/* All sessions of a pooler may be waiting for the locks of the other branches. So while those locks are held,
 * the pooled branches wait for a second run of this phase. */
void commit_enter_rollback(struct commit *c)
{
    bool skips_pooled = commit_holds_locks(c);

    assert(!rpc_is_open(&c->rpc)); /* otherwise c->decision would be out of date */
    if (c->txn->join != NULL)
        commit_leave_pooled(c);
    if (commit_is_pooled(c) && !skips_pooled)
        commit_keep_resending(c, VERDICT_ABORT);
    if (commit_is_pooled(c))
        commit_end_readers(c);
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        struct txn_branch *b = commit_get_branch(c, i);

        if (b->state == BRANCH_PREPARED && !(b->is_pooled && skips_pooled))
            commit_start(c, b, OP_ROLLBACK_PREPARED);
        else if (commit_is_unprepared(b))
            commit_start(c, b, OP_ROLLBACK);
    }
}

size_t commit_pending_rollbacks(const struct commit *c)
{
    size_t n = 0;

    for (size_t i = 0; i < c->txn->n_branches; i++)
        n += commit_get_branch(c, i)->rollback_pending;
    return n;
}

/* Returns whether a server has refused to roll back a branch that had voted yes. The usual reason is that the
 * server does not find the branch: an agent was faster, or somebody has committed it by hand. */
static bool commit_refused(const struct commit *c)
{
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        if (commit_get_branch(c, i)->state == BRANCH_LEFT && commit_get_branch(c, i)->answer == ANSWER_NO)
            return true;
    }
    return false;
}

/* Agents are needed if a branch could not be rolled back, or if an earlier request may have left a "staged"
 * record in the log. The ABORT also keeps a late request to a service from joining. */
static bool commit_needs_agents(const struct commit *c)
{
    size_t lost = commit_count(c, BRANCH_DIRECT, BRANCH_LEFT) + commit_count(c, BRANCH_DIRECT, BRANCH_UNKNOWN) +
                  commit_pending_rollbacks(c);

    return lost > 0 || commit_was_requested(c) || c->txn->calls.has_unanswered;
}

/* After the rollback, decides whether to ask the coordinator to log an ABORT. A branch that may return needs
 * that record too, because recovery would take it for a lost commit. */
bool commit_step_rollback(struct commit *c)
{
    bool asks = commit_needs_agents(c);

    for (size_t i = 0; i < c->txn->n_branches; i++)
        asks = asks || commit_may_return(commit_get_branch(c, i));
    asks = asks && c->decision != DECISION_ABORT;
    if (commit_is_pooled(c))
        commit_advance(c, EVENT_BRANCHES_REMAIN);
    else if (c->txn->join != NULL)
        commit_advance(c, EVENT_DONE);
    else if (c->txn->needs_session)
        commit_advance(c, EVENT_SESSION_NEEDED);
    else
        commit_advance(c, asks || commit_refused(c) ? EVENT_AGENTS_FINISH : EVENT_DONE);
    return true;
}

/* Asks the coordinator to abort, so that agents finish the remaining branches. A server that has refused a
 * rollback is up, so its agent can soon report the outcome, and the client waits for that. */
void commit_enter_hand_over(struct commit *c)
{
    enum wire_wait wait = commit_refused(c) ? WAIT_COMPLETED : WAIT_DECIDED;

    if (commit_send_request(c, VERDICT_ABORT, wait, commit_needs_agents(c), c->deadline_ms, NULL) != TX_OK)
        commit_advance(c, EVENT_DONE);
}

/* Returns whether any branch is certain never to commit. */
static bool commit_rolled_back(const struct commit *c)
{
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        const struct txn_branch *b = commit_get_branch(c, i);

        if (!b->rollback_pending && (b->state == BRANCH_ROLLED_BACK || b->state == BRANCH_REFUSED))
            return true;
    }
    return false;
}

/* ◆ A restored group does not presume ABORT for a session from before the restore; an operator decides. The
 * operator may commit if all branches are still prepared. So the outcome is in doubt unless one is rolled
 * back. */
static void commit_not_handed_over(struct commit *c, const struct tx_error *e)
{
    if (c->code == TX_EROLLBACK && !commit_rolled_back(c))
        c->code = err_set(&c->error, TX_EINDOUBT,
                          "no branch of %s could be rolled back, so an operator decides it: %s", c->txn->text,
                          e->msg);
}

/* Waits for the reply to the ABORT request. The outcome is an abort, whether a coordinator replied or not.
 * Either nobody ever asked for a commit, or the ABORT is logged, or the transaction was staged and one branch
 * will never be prepared. The one exception: an operator may have forced a commit in the meantime. */
bool commit_step_hand_over(struct commit *c)
{
    char reason[TEXT_LIMIT + 1];
    struct tx_error e;
    int rc;

    if (!rpc_step(&c->rpc))
        return false;
    rc = commit_read_reply(c, reason, &e);
    if (rpc_is_unanswered(rc))
        commit_keep_resending(c, VERDICT_ABORT);
    if (rc == TX_ESESSION)
        commit_not_handed_over(c, &e);
    commit_note_forced(c);
    commit_advance(c, EVENT_DONE);
    return true;
}

/* PHASE_SESSION. It waits as long as a begin would have, so that retries bridge an outage. Readers end first,
 * because no lock may be held meanwhile. */

void commit_enter_session(struct commit *c)
{
    commit_end_readers(c);
}

bool commit_step_session(struct commit *c)
{
    struct tx_client *client = c->txn->client;
    bool is_patient = !c->txn->is_impatient && !rpcs_is_failing(client->rpcs);
    uint64_t now = clock_now_ms();

    if (now < c->deadline_ms && is_patient && session_is_in_outage(&client->session)) {
        c->again_ms = now + SESSION_POLL_MS;
        return false;
    }
    c->again_ms = 0;
    commit_advance(c, EVENT_DONE);
    return true;
}
