/* parallel_commit: takes a staged transaction from its record to a verdict. */
#include "coordinator/leader/txn/parallel_commit.h"

#include "coordinator/leader/txn/answers.h"
#include "coordinator/leader/txn/branch_tasks.h"
#include "coordinator/leader/txn/transactions.h"
#include "libtx/shared/util/crash_point.h"

/* The staged record */

/* Copies the staged record's branches into the transaction, without their evidence. In a staged record evidence
 * only names the database session for branch_tasks_inspect(). */
static void load_staged_record(struct leader *ld, struct leader_txn *t, const struct decision *decision)
{
    struct branch_ref branches[BRANCH_LIMIT];

    for (size_t i = 0; i < decision->n_branches; i++)
        branches[i] = (struct branch_ref){.number = decision->branches[i].number,
                                          .kind = decision->branches[i].kind,
                                          .resource = decision->branches[i].resource};
    leader_txn_set_branches(t, branches, decision->n_branches);
    for (size_t i = 0; i < t->commit.n; i++)
        t->commit.branches[i].state = BRANCH_VOTING;
    t->commit.verdict = VERDICT_STAGED;
    t->commit.agents_finish = decision->agents_finish;
    t->origin = decision->origin;
    t->since_ms = ld->now;
}

void parallel_commit_resume(struct leader *ld, struct leader_txn *t)
{
    load_staged_record(ld, t, ledger_decision(ld->ledger, t->id.session, t->id.sequence));
    leader_txn_set_text(&t->reason, NULL); /* drop the reason of an abort that the ledger refused */
    leader_txn_set_text(&t->blamed, NULL);
    transactions_step(ld, t, COMMIT_STAGE_LOGGED);
    if (t->client_session == NULL)
        transactions_step(ld, t, COMMIT_CLIENT_SILENT);
}

/* Moves the transaction to the staged state, unless it is there or waits for a verdict that it has proposed. It
 * also moves after an abort that this leader proposed before it knew of the staged record, because the ledger
 * refuses that. */
void parallel_commit_applied(struct leader *ld, struct leader_txn *t, const struct record *r)
{
    bool refused = r->decide.verdict == VERDICT_ABORT && t->commit.verdict == VERDICT_ABORT;

    if (commit_fsm_staged(&t->commit) || (t->commit.state == COMMIT_DECIDING && !refused))
        return;
    if (t->commit.state == COMMIT_STAGING)
        crash_point(CRASH_COORD_STAGED);
    else
        answers_ask_again(ld, t); /* the waiting requests asked for a verdict, not for staging */
    parallel_commit_resume(ld, t);
}

/* Verdicts */

/* Checks that the decision names only staged branches, each of them once. */
static int check_staged_branches(const struct leader_txn *t, const struct wire_decide *m, struct tx_error *e)
{
    for (size_t i = 0; i < m->n_branches; i++) {
        const struct branch_ref *b = &m->branches[i];

        if (b->kind != BRANCH_DIRECT || commit_fsm_find(&t->commit, b->number, b->resource) == NULL)
            return err_set(e, TX_EINVAL, "branch %u on %s was not staged", (unsigned)b->number, b->resource);
        for (size_t k = 0; k < i; k++) {
            if (m->branches[k].number == b->number)
                return err_set(e, TX_EINVAL, "branch %u is named twice", (unsigned)b->number);
        }
    }
    return TX_OK;
}

int parallel_commit_decide(struct leader *ld, struct leader_txn *t, const struct wire_decide *m,
                           struct tx_error *e)
{
    if (check_staged_branches(t, m, e) != TX_OK)
        return TX_EINVAL;
    leader_txn_set_branches(t, m->branches, m->n_branches);
    t->origin = ORIGIN_CLIENT;
    t->commit.agents_finish = m->agents_finish != 0;
    if (m->verdict == VERDICT_ABORT)
        transactions_reason(t, "rolled back by the application");
    transactions_step(ld, t, m->verdict == VERDICT_COMMIT ? COMMIT_ASKED : COMMIT_CHOSEN);
    return TX_OK;
}

void parallel_commit_force(struct leader *ld, struct leader_txn *t, enum verdict verdict)
{
    t->origin = ORIGIN_OPERATOR;
    t->commit.agents_finish = true;
    transactions_reason(t, "decided by the operator");
    transactions_step(ld, t, verdict == VERDICT_COMMIT ? COMMIT_ASKED : COMMIT_CHOSEN);
}

/* Also leaves all branches to the agents, because the client is gone, or gets its answer only with the
 * decision. */
void parallel_commit_take_vote(struct leader *ld, struct leader_txn *t, struct commit_branch *b,
                               const struct wire_report *r)
{
    bool refused = r->kind == REPORT_REFUSED;

    if (b->state != BRANCH_VOTING)
        return;
    t->origin = ORIGIN_INSPECTION;
    t->commit.agents_finish = true;
    if (refused) {
        transactions_blame(t, b->resource, WIRE_CAUSE_UNAVAILABLE);
        transactions_reason(t, "branch %u on %s is not prepared, and can no longer be prepared: %s",
                            (unsigned)b->number, b->resource, r->text != NULL ? r->text : "no reason given");
    }
    transactions_do(ld, t,
                    commit_fsm_vote(&t->commit, b, refused ? BRANCH_VOTED_NO : BRANCH_VOTED_YES,
                                    leader_txn_keep_evidence(t, b, r->evidence)));
}

void parallel_commit_check_timers(struct leader *ld, struct leader_txn *t)
{
    const struct session *s = ledger_session(ld->ledger, t->id.session);

    if (t->commit.state == COMMIT_INSPECTING)
        branch_tasks_inspect(ld, t);
    else if (s != NULL && ld->now - t->since_ms > s->transaction_timeout_ms)
        transactions_step(ld, t, COMMIT_CLIENT_SILENT);
}
