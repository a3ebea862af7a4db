/* parallel_commit: the phases that stage a transaction, confirm that it is committed, or abort it after a lost
 * vote. */
#include "libtx/txn/commit/parallel_commit.h"

#include "libtx/shared/util/crash_point.h"
#include "libtx/txn/commit/commit_internal.h"
#include "libtx/txn/commit/commit_order.h"
#include "libtx/txn/requests/identify.h"
#include "libtx/txn/requests/refusals.h"

/* Parallel commit needs branches that are certain to be prepared, and that agents can resolve. A branch that
 * turned out to have only read would look missing to recovery. */
bool commit_can_stage(struct commit *c)
{
    struct txn *t = c->txn;
    bool can = t->client->parallel && c->until == UNTIL_LOGGED && t->n_branches > 1 && !commit_has_order(c) &&
               !refusals_concern(t) && !txn_is_cut_off(t);

    for (size_t i = 0; can && i < t->n_branches; i++) {
        struct txn_branch *b = t->branches[i];

        b->session = b->kind == BRANCH_DIRECT && b->driver->session != NULL ? b->driver->session(b) : "";
        can = *b->session != '\0' &&
              (b->state == BRANCH_WRITER || (b->state == BRANCH_ACTIVE && commit_writes(c, b))) &&
              !identify_branch_mismatch(b);
    }
    for (size_t i = 0; !can && i < t->n_branches; i++)
        t->branches[i]->session = NULL;
    return can;
}

/* PHASE_STAGE */

void commit_enter_stage(struct commit *c)
{
    if (commit_send_request(c, VERDICT_STAGED, WAIT_DECIDED, true, c->deadline_ms, NULL) == TX_OK)
        crash_point(CRASH_CLIENT_STAGE_SENT);
    for (size_t i = 0; i < c->txn->n_branches; i++)
        commit_start(c, commit_get_branch(c, i), OP_PREPARE);
}

static struct txn_branch *find_branch(const struct commit *c, enum branch_state state)
{
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        if (commit_get_branch(c, i)->state == state)
            return commit_get_branch(c, i);
    }
    return NULL;
}

/* Takes the coordinator's reply to the staging request if it has arrived, and otherwise stops waiting for
 * it. */
static void stop_staging(struct commit *c)
{
    char reason[TEXT_LIMIT + 1];
    struct tx_error e;

    if (!rpc_is_open(&c->rpc))
        return;
    if (rpc_step(&c->rpc))
        (void)commit_read_reply(c, reason, &e);
    else
        commit_end_request(c, TX_ETIMEOUT);
}

bool commit_step_stage(struct commit *c)
{
    struct txn_branch *refused = find_branch(c, BRANCH_REFUSED), *lost = find_branch(c, BRANCH_UNKNOWN);

    if (refused == NULL && lost == NULL) {
        commit_advance(c, EVENT_PREPARED);
        return true;
    }
    stop_staging(c);
    if (refused != NULL) {
        commit_fail_branch(c, refused);
        commit_note_forced(c);
        commit_advance(c, EVENT_REFUSED);
        return true;
    }
    commit_advance(c, EVENT_VOTE_LOST);
    if (c->phase == PHASE_ROLLBACK)
        commit_fail_branch(c, lost);
    return true;
}

/* PHASE_CONFIRM */

/* If the staging request could not be sent, falls back to asking for an ordinary decision. */
void commit_enter_confirm(struct commit *c)
{
    if (!rpc_is_open(&c->rpc))
        commit_advance(c, EVENT_NO_REPLY);
}

/* The transaction is committed. Sends COMMIT to the coordinators in the background, so that agents commit the
 * branches. If this client dies first, recovery finds the outcome by itself. */
static void report_commit(struct commit *c)
{
    crash_point(CRASH_CLIENT_STAGED);
    commit_keep_resending(c, VERDICT_COMMIT);
    crash_point(CRASH_CLIENT_PARALLEL_TOLD);
    c->decision = DECISION_COMMIT;
}

/* Waits for the "staged" record to be logged. Without a useful reply, falls back to asking for an ordinary
 * decision. */
bool commit_step_confirm(struct commit *c)
{
    char reason[TEXT_LIMIT + 1];
    struct tx_error e;
    int rc = commit_poll_reply(c, reason, &e);

    if (rc == RPC_PENDING)
        return false;
    if (rc == TX_OK && c->decision == DECISION_STAGED)
        report_commit(c);
    if (rc == TX_OK || rc == TX_ESESSION)
        commit_follow_decision(c, rc, reason, &e);
    else
        commit_advance(c, EVENT_NO_REPLY);
    return true;
}

/* PHASE_UNSTAGE */

void commit_enter_unstage(struct commit *c)
{
    struct tx_error e;
    int rc = commit_send_request(c, VERDICT_ABORT, WAIT_DECIDED, true, c->deadline_ms, &e);

    if (rc != TX_OK)
        commit_follow_decision(c, rc, NULL, &e);
}

bool commit_step_unstage(struct commit *c)
{
    char reason[TEXT_LIMIT + 1];
    struct tx_error e;
    int rc;

    if (!rpc_step(&c->rpc))
        return false;
    rc = commit_read_reply(c, reason, &e);
    if (rpc_is_unanswered(rc))
        commit_keep_resending(c, VERDICT_ABORT);
    /* The branch's own error is clearer than the reason in the coordinator's log. */
    if (rc == TX_OK && c->decision == DECISION_ABORT)
        commit_fail_branch(c, find_branch(c, BRANCH_UNKNOWN));
    commit_follow_decision(c, rc, reason, &e);
    return true;
}
