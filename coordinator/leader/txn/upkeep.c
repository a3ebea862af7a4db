/* upkeep: checks the transactions' timers, repeats lost proposals, and resumes decisions at a new leader. */
#include "coordinator/leader/txn/upkeep.h"

#include "coordinator/leader/txn/answers.h"
#include "coordinator/leader/txn/branch_tasks.h"
#include "coordinator/leader/txn/decisions.h"
#include "coordinator/leader/txn/parallel_commit.h"
#include "coordinator/leader/txn/transactions.h"

/* Time */

static const char *resource_without_vote(const struct leader_txn *t)
{
    for (size_t i = 0; i < t->commit.n; i++)
        if (t->commit.branches[i].state == BRANCH_VOTING)
            return t->commit.branches[i].resource;
    return "";
}

static void check_timers(struct leader *ld, struct leader_txn *t)
{
    if (t->commit.state == COMMIT_RESOLVING) {
        branch_tasks_hand_out(ld, t);
    } else if (commit_fsm_staged(&t->commit)) {
        parallel_commit_check_timers(ld, t);
    } else if (t->commit.state == COMMIT_DECIDING && t->is_abort_doubted) {
        transactions_do(ld, t, COMMIT_DO_PROPOSE);
    } else if (t->commit.state == COMMIT_PREPARING) {
        if (ld->now - t->since_ms < ld->options.vote_timeout_ms) {
            branch_tasks_ask_votes(ld, t);
            return;
        }
        transactions_blame(t, resource_without_vote(t), WIRE_CAUSE_UNAVAILABLE);
        transactions_reason(t, "resource %s did not vote within %u ms", resource_without_vote(t),
                            ld->options.vote_timeout_ms);
        t->origin = ORIGIN_COORDINATOR;
        t->cause = CAUSE_VOTE_TIMEOUT;
        transactions_step(ld, t, COMMIT_OVERDUE);
    }
}

static void upkeep_tick(struct leader *ld)
{
    struct leader_txn *t;

    while ((t = transactions_next_due(ld)) != NULL)
        check_timers(ld, t);
}

/* Lost proposals */

/* Asks the senders to repeat their requests. A staged transaction continues without them. */
static void proposal_lost(struct leader *ld, struct leader_txn *t)
{
    answers_ask_again(ld, t);
    if (ledger_branch_status(ld->ledger, &t->id) == STATUS_STAGED)
        parallel_commit_resume(ld, t);
    else
        transactions_step(ld, t, COMMIT_LOST);
}

static void upkeep_proposed(struct leader *ld, uint64_t proposal_id, bool committed)
{
    struct leader_txn *t, *next;

    if (committed)
        return;
    HASH_ITER(hh, ld->txns, t, next)
    {
        if (t->proposal_id != proposal_id)
            continue;
        if (t->commit.state == COMMIT_STAGING || t->commit.state == COMMIT_DECIDING)
            proposal_lost(ld, t);
        else if (t->commit.state == COMMIT_ENDING && !t->ending_queued)
            transactions_step(ld, t, COMMIT_LOST);
    }
}

/* A new leader */

static bool adopt_one(void *arg, const struct decision *decision)
{
    struct leader *ld = arg;

    if (!decision->ended)
        decisions_adopt(ld, decision);
    return true;
}

void upkeep_adopt_all(struct leader *ld)
{
    ledger_each_unsettled(ld->ledger, adopt_one, ld);
}

const struct leader_part upkeep_part = {
    .begin = upkeep_adopt_all,
    .tick = upkeep_tick,
    .log_waiting = transactions_flush,
    .proposed = upkeep_proposed,
    .clear = transactions_clear,
};
