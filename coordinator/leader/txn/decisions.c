/* decisions: loads a logged decision into its transaction, and steps the state machine. */
#include "coordinator/leader/txn/decisions.h"

#include "coordinator/leader/core/balance.h"
#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/txn/decision_notes.h"
#include "coordinator/leader/txn/labels.h"
#include "coordinator/leader/txn/parallel_commit.h"
#include "coordinator/leader/txn/transactions.h"
#include "libtx/shared/db/postgresql.h"
#include "libtx/shared/util/crash_point.h"

/* Replaces the transaction's verdict and branches by the logged ones, because another proposal may have won.
 * The evidence is not copied; it stays in the record. */
static void load_decision(struct leader *ld, struct leader_txn *t, const struct decision *decision)
{
    struct branch_ref branches[BRANCH_LIMIT];
    struct decision_notes notes;

    decision_notes_parse(decision->reason, &notes);
    for (size_t i = 0; i < decision->n_branches; i++) {
        const struct decision_branch *from = &decision->branches[i];
        const struct commit_branch *known = commit_fsm_find(&t->commit, from->number, from->resource);

        branches[i] = (struct branch_ref){.number = from->number,
                                          .kind = from->kind,
                                          .resource = from->resource,
                                          .agent = known != NULL ? leader_txn_get_owning_agent(t, known) : NULL,
                                          .service = known != NULL ? leader_txn_get_service(t, known) : NULL};
        if (decision->verdict == VERDICT_COMMIT)
            branches[i].rank = notes.ranks[i];
    }
    leader_txn_set_branches(t, branches, decision->n_branches);
    for (size_t i = 0; i < decision->n_branches; i++) {
        struct commit_branch *b = &t->commit.branches[i];
        enum commit_order order =
            decision->verdict == VERDICT_COMMIT ? resources_commit_order(ld, b->resource) : ORDER_FIRST;
        /* ◆ Ask the ledger too, because FORGET erases the hazard of a branch that was given up. */
        bool is_done = decision->branches[i].heuristic != HEURISTIC_NONE ||
                       ledger_was_given_up(ld->ledger, &t->id, b->number);

        b->state = is_done ? BRANCH_DONE : BRANCH_FINISHING;
        if (order > b->order)
            b->order = (uint8_t)order;
    }
    t->commit.verdict = decision->verdict;
    t->commit.agents_finish = t->commit.agents_finish || decision->agents_finish;
    t->origin = decision->origin;
    t->since_ms = ld->now;
}

void decisions_adopt(struct leader *ld, const struct decision *decision)
{
    struct leader_txn_start start = {
        .id = decision->id, .origin = decision->origin, .agents_finish = decision->agents_finish};
    struct leader_txn *t;

    if (ledger_branch_status(ld->ledger, &decision->id) == STATUS_LOST)
        return;
    t = transactions_add(ld, &start);
    labels_keep(ld, &t->id, &t->label);
    if (decision->verdict == VERDICT_STAGED) {
        parallel_commit_resume(ld, t);
        return;
    }
    load_decision(ld, t, decision);
    transactions_step(ld, t, COMMIT_DECISION_LOGGED);
}

/* Returns whether a branch must wait for an asynchronous standby, and no agent's check could do that now. */
static bool lacks_confirming_agent(const struct leader *ld, const struct decision *decision)
{
    for (size_t i = 0; decision->verdict == VERDICT_COMMIT && i < decision->n_branches; i++) {
        const struct agent_resource *ar;

        if (pg_xid_info_streamed_timeline(decision->branches[i].evidence) == 0)
            continue;
        ar = resources_first_agent(ld, decision->branches[i].resource);
        if (ar == NULL || !balance_is_responsive(ld, ar) ||
            *ledger_get_position(ld->ledger, decision->branches[i].resource).problem != '\0')
            return true;
    }
    return false;
}

void decisions_applied(struct leader *ld, const struct record *r, const struct ledger_result *result)
{
    const struct decision *decision = ledger_decision(ld->ledger, r->session, r->sequence);
    struct leader_txn *t = transactions_find(ld, r->session, r->sequence);

    crash_point(CRASH_COORD_APPLIED);
    if (t == NULL) {
        if (decision != NULL && !decision->ended)
            decisions_adopt(ld, decision);
        return;
    }
    if (t->commit.state >= COMMIT_RESOLVING)
        return;
    if (result->verdict == VERDICT_STAGED) {
        parallel_commit_applied(ld, t, r);
        return;
    }
    if (result->verdict == VERDICT_NONE)
        leader_txn_keep_waiters(t, 0); /* the client has acknowledged the transaction, so nobody waits */
    if (result->verdict == VERDICT_NONE || decision == NULL) {
        transactions_step(ld, t, COMMIT_PRESUMED);
        return;
    }
    load_decision(ld, t, decision);
    /* ◆ Set this only here, where no earlier leader can have answered the client without it. */
    t->client_confirms = lacks_confirming_agent(ld, decision);
    transactions_step(ld, t, COMMIT_DECISION_LOGGED);
}

struct leader_txn *decisions_find_ending(const struct leader *ld, const struct record *r)
{
    struct leader_txn *t = transactions_find(ld, r->session, r->sequence);

    return t != NULL && (t->commit.state == COMMIT_RESOLVING || t->commit.state == COMMIT_ENDING) ? t : NULL;
}

void decisions_ended(struct leader *ld, const struct record *r)
{
    struct leader_txn *t = decisions_find_ending(ld, r);

    if (t != NULL)
        transactions_step(ld, t, COMMIT_ENDED);
}

/* Counts the branch as finished, now that its heuristic outcome is in the log. That holds even if another
 * leader proposed the record, or if the task was resent meanwhile. */
void decisions_heuristic(struct leader *ld, const struct record *r)
{
    const struct decision *decision = ledger_decision(ld->ledger, r->session, r->sequence);
    struct leader_txn *t = transactions_find(ld, r->session, r->sequence);
    struct commit_branch *b;

    if (t == NULL) {
        if (decision != NULL && !decision->ended)
            decisions_adopt(ld, decision);
        return;
    }
    b = commit_fsm_find(&t->commit, r->heuristic.branch, r->heuristic.resource);
    if (b != NULL && b->state == BRANCH_FINISHING) {
        leader_txn_cancel_task(t, b);
        transactions_do(ld, t, commit_fsm_report(&t->commit, b));
    }
}
