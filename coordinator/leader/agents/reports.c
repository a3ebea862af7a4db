/* reports: turns agents' reports into votes, finished branches and heuristic outcomes. */
#include "coordinator/leader/agents/reports.h"

#include <string.h>

#include "coordinator/auth/authorize.h"
#include "coordinator/leader/core/pending.h"
#include "coordinator/leader/core/tasks.h"
#include "coordinator/leader/recovery/lineage.h"
#include "coordinator/leader/recovery/recovery.h"
#include "coordinator/leader/recovery/stale_reports.h"
#include "coordinator/leader/txn/branch_tasks.h"
#include "coordinator/leader/txn/parallel_commit.h"
#include "coordinator/leader/txn/quota.h"
#include "coordinator/leader/txn/transactions.h"
#include "coordinator/leader/txn/txn_events.h"
#include "coordinator/ledger/nonce_line.h"

/* How long a proof may follow an agent's hazard. The report that answers the resent task comes later than that.
 */
enum { PROOF_WAIT_MS = RESEND_MS / 2 };

static void explain_refusal(struct leader_txn *t, const char *owning_agent, const struct known_agent *voter,
                            const struct wire_report *r)
{
    bool is_stand_in = owning_agent != NULL && strcmp(owning_agent, voter->address) != 0;

    transactions_blame(t, r->resource, is_stand_in ? WIRE_CAUSE_UNAVAILABLE : r->cause);
    if (is_stand_in)
        transactions_reason(t, "branch %u on %s was not prepared, and its agent at %s did not vote",
                            (unsigned)r->branch, r->resource, owning_agent);
    else
        transactions_reason(t, "branch %u on %s voted no: %s", (unsigned)r->branch, r->resource,
                            r->text != NULL ? r->text : "no reason given");
}

static void take_vote(struct leader *ld, const struct known_agent *a, const struct wire_report *r,
                      enum commit_branch_state vote)
{
    struct leader_txn *t = transactions_find(ld, r->id.session, r->id.sequence);
    struct commit_branch *b = t == NULL ? NULL : commit_fsm_find(&t->commit, r->branch, r->resource);

    if (b == NULL || !txid_equal(&t->id, &r->id))
        return;
    if (commit_fsm_staged(&t->commit)) {
        if (vote != BRANCH_VOTED_READ_ONLY)
            parallel_commit_take_vote(ld, t, b, r);
        return;
    }
    if (b->kind != BRANCH_REMOTE)
        return;
    if (vote == BRANCH_VOTED_NO && t->commit.state == COMMIT_PREPARING) {
        explain_refusal(t, leader_txn_get_owning_agent(t, b), a, r);
        t->origin = ORIGIN_COORDINATOR;
        t->cause = CAUSE_VOTE_NO;
    }
    if (vote == BRANCH_VOTED_YES)
        branch_tasks_learn_agent(ld, t, b, a->address);
    transactions_do(ld, t, commit_fsm_vote(&t->commit, b, vote, leader_txn_keep_evidence(t, b, r->evidence)));
}

/* Returns whether the leader asked for a rollback only because the ledger had forgotten the transaction. That
 * happens if a scan saw the branch prepared, and the transaction was then committed, acknowledged and dropped
 * before the agent was asked. */
static bool was_forgotten(const struct leader *ld, const struct wire_report *r, enum heuristic kind)
{
    return kind == HEURISTIC_COMMIT && ledger_outcome(ld->ledger, &r->id) == STATUS_FORGOTTEN;
}

/* Logs the heuristic outcome of a branch that no transaction handles. Skips a transaction that is still
 * undecided, since its branch cannot contradict a decision. The number of these records is limited, because an
 * agent could name transactions of ended sessions without end. */
static void log_heuristic(struct leader *ld, const struct wire_report *r, enum heuristic kind)
{
    enum ledger_status status = ledger_branch_status(ld->ledger, &r->id);
    struct record record = {.type = RECORD_HEURISTIC, .session = r->id.session, .sequence = r->id.sequence};
    char text[TEXT_LIMIT + 1];

    if (!quota_keep_heuristic(ld, r->resource) || status == STATUS_FOREIGN || status == STATUS_OPEN ||
        status == STATUS_LOST || was_forgotten(ld, r, kind))
        return;
    /* ◆ Log nothing for an omitted branch. The record would add it to the COMMIT, and a later scan would commit
     * it. */
    if (kind != HEURISTIC_COMMIT && recovery_is_omitted(ld, &r->id, r->branch))
        return;
    record.heuristic.branch = r->branch;
    record.heuristic.kind = (uint8_t)kind;
    record.heuristic.resource = r->resource;
    record.heuristic.text = nonce_line_put(ledger_session(ld->ledger, r->id.session), &r->id, r->text, text);
    (void)leader_log(ld, &record);
}

/* Returns the transaction that the report is about, and sets *b to the branch. Returns NULL unless they exist
 * and are in the states `state` and `branch`. */
static struct leader_txn *txn_in_state(const struct leader *ld, const struct wire_report *r,
                                       enum commit_state state, enum commit_branch_state branch,
                                       struct commit_branch **b)
{
    struct leader_txn *t = transactions_find(ld, r->id.session, r->id.sequence);

    if (t == NULL || t->commit.state != state || !txid_equal(&t->id, &r->id))
        return NULL;
    *b = commit_fsm_find(&t->commit, r->branch, r->resource);
    return *b != NULL && (*b)->state == branch ? t : NULL;
}

static struct leader_txn *finishing_txn(const struct leader *ld, const struct wire_report *r,
                                        struct commit_branch **b)
{
    return txn_in_state(ld, r, COMMIT_RESOLVING, BRANCH_FINISHING, b);
}

static void take_heuristic(struct leader *ld, const struct wire_report *r, enum heuristic kind)
{
    struct commit_branch *b;
    struct leader_txn *t = finishing_txn(ld, r, &b);

    if (t != NULL)
        transactions_note_heuristic(ld, t, b, kind, r->text);
    else if (transactions_find(ld, r->id.session, r->id.sequence) == NULL)
        log_heuristic(ld, r, kind);
    (void)recovery_forget_branch(ld, &r->id, r->branch, r->resource);
}

/* Returns whether to ignore a hazard that lacks only a proof. The client or another agent may have just
 * committed the branch, and the agent may find a proof at its next look. */
static bool awaits_proof(struct leader *ld, const struct wire_report *r)
{
    struct commit_branch *b;
    struct leader_txn *t = finishing_txn(ld, r, &b);
    struct branch_task *branch_task;

    if (t == NULL)
        return true; /* somebody has reported the branch's end */
    branch_task = leader_txn_get_task(t, b);
    branch_task->task.stuck = false; /* the agent does not retry by itself any more */
    if (branch_task->hazard_due_ms == 0)
        branch_task->hazard_due_ms = ld->now + PROOF_WAIT_MS;
    return ld->now < branch_task->hazard_due_ms;
}

static void take_hazard(struct leader *ld, const struct wire_report *r)
{
    if (r->cause.reason == WIRE_REASON_UNPROVEN && awaits_proof(ld, r))
        (void)recovery_forget_branch(ld, &r->id, r->branch, r->resource);
    else
        take_heuristic(ld, r, HEURISTIC_HAZARD);
}

static bool is_hazard(const struct leader *ld, const struct wire_report *r)
{
    const struct decision *decision = ledger_decision(ld->ledger, r->id.session, r->id.sequence);

    for (size_t i = 0; decision != NULL && txid_equal(&decision->id, &r->id) && i < decision->n_branches; i++) {
        const struct decision_branch *b = &decision->branches[i];

        if (b->number == r->branch && strcmp(b->resource, r->resource) == 0)
            return b->heuristic == HEURISTIC_HAZARD;
    }
    return false;
}

/* Logs the real outcome of a branch that was reported as a hazard. That happens if the agent first reached the
 * wrong database server, and finished the branch when the right one was back. The operator still gets a record,
 * because the application has received TX_EHAZARD. */
static void end_hazard(struct leader *ld, const struct wire_report *r, enum heuristic kind)
{
    struct wire_report end = *r;

    end.text = kind == HEURISTIC_COMMIT ? "committed in the end" : "rolled back in the end";
    if (is_hazard(ld, r))
        log_heuristic(ld, &end, kind);
}

/* Handles a finished branch. If it ended against the decision, the outcome is heuristic. If an operator made
 * the decision, the outcome always counts as heuristic and stays visible (docs/internals/architecture.md,
 * "Recovery"). */
static void take_finished(struct leader *ld, const struct known_agent *a, const struct wire_report *r,
                          enum verdict as)
{
    enum heuristic kind = as == VERDICT_COMMIT ? HEURISTIC_COMMIT : HEURISTIC_ROLLBACK;
    struct commit_branch *b;
    struct leader_txn *t = finishing_txn(ld, r, &b);

    if (t != NULL)
        recovery_note_finished(ld, t, b);
    if (recovery_forget_branch(ld, &r->id, r->branch, r->resource) && t == NULL) {
        ld->counters.recovered++;
        txn_events_note_recovered(ld, r, as);
    }
    if (t != NULL && as == VERDICT_COMMIT)
        lineage_note_commit(ld, t, b, a);
    if (t == NULL)
        end_hazard(ld, r, kind);
    else if (t->commit.verdict != as)
        transactions_note_heuristic(ld, t, b, kind, "finished against the decision");
    else if (t->origin == ORIGIN_OPERATOR)
        transactions_note_heuristic(ld, t, b, kind, "decided by the operator");
    else {
        leader_txn_cancel_task(t, b);
        transactions_do(ld, t, commit_fsm_report(&t->commit, b));
    }
}

static void take_stuck(struct leader *ld, const struct wire_report *r)
{
    struct commit_branch *b;
    struct leader_txn *t = finishing_txn(ld, r, &b);

    if (t != NULL)
        tasks_stuck(&leader_txn_get_task(t, b)->task);
    else
        t = txn_in_state(ld, r, COMMIT_INSPECTING, BRANCH_VOTING, &b);
    if (t != NULL)
        transactions_problem(t, b, r->text);
    recovery_take_stuck(ld, r);
}

static void reports_dispatch(struct leader *ld, const struct known_agent *a, const struct wire_report *r)
{
    if (r->kind != REPORT_ANSWER && !leader_check_group(ld, &r->id))
        return;
    switch ((enum report_kind)r->kind) {
    case REPORT_PREPARED:
        take_vote(ld, a, r, BRANCH_VOTED_YES);
        break;
    case REPORT_READ_ONLY:
        take_vote(ld, a, r, BRANCH_VOTED_READ_ONLY);
        break;
    case REPORT_REFUSED:
        take_vote(ld, a, r, BRANCH_VOTED_NO);
        break;
    case REPORT_COMMITTED:
        take_finished(ld, a, r, VERDICT_COMMIT);
        break;
    case REPORT_ROLLED_BACK:
        take_finished(ld, a, r, VERDICT_ABORT);
        break;
    case REPORT_FOUND:
        if (!stale_reports_match(ld, r))
            recovery_take_report(ld, a, r);
        break;
    case REPORT_HEURISTIC_COMMIT:
        take_heuristic(ld, r, HEURISTIC_COMMIT);
        break;
    case REPORT_HEURISTIC_ROLLBACK:
        take_heuristic(ld, r, HEURISTIC_ROLLBACK);
        break;
    case REPORT_HAZARD:
        take_hazard(ld, r);
        break;
    case REPORT_STUCK:
        take_stuck(ld, r);
        break;
    case REPORT_ANSWER:
        pending_answered(ld, a, r);
        break;
    }
}

void reports_take(struct leader *ld, const struct known_agent *a, const struct sender *sender,
                  const struct wire_pull *m)
{
    for (size_t i = 0; i < m->n_reports; i++) {
        if (authorize_serves(sender, m->reports[i].resource))
            reports_dispatch(ld, a, &m->reports[i]);
    }
}
