/* ledger_decide: the write-once register. It determines the answer to a proposal, and whether the proposal
 * creates a record or replaces a staged one. */
#include "coordinator/ledger/ledger.h"

#include <assert.h>
#include <stdio.h>

#include "coordinator/ledger/ledger_table.h"

/* Builds the decision for a DECIDE record. The result borrows from the record and from `branches`. */
static struct decision decision_of(uint64_t index, const struct record *r,
                                   struct decision_branch branches[BRANCH_LIMIT])
{
    struct decision d = {.id = {.sequence = r->sequence},
                         .verdict = (enum verdict)r->decide.verdict,
                         .origin = (enum origin)r->decide.origin,
                         .agents_finish = r->decide.agents_finish != 0,
                         .at_ms = r->at_ms,
                         .index = index,
                         .reason = r->decide.reason,
                         .n_branches = r->decide.n_branches,
                         .branches = branches};

    assert(d.n_branches <= BRANCH_LIMIT);
    for (size_t i = 0; i < d.n_branches; i++) {
        const struct branch_ref *from = &r->decide.branches[i];

        branches[i] = (struct decision_branch){
            .number = from->number, .kind = from->kind, .resource = from->resource, .evidence = from->evidence};
    }
    return d;
}

static int decision_make(struct ledger *l, uint64_t index, const struct record *r)
{
    struct decision_branch branches[BRANCH_LIMIT];
    struct session_entry *s = ledger_get_session(l, r);
    struct decision d = decision_of(index, r, branches);

    return s == NULL ? TX_ENOMEM : ledger_make_record(l, s, &d, false);
}

/* ◆ Returns whether the record may decide a staged transaction.
 *
 * All its branches may be prepared, and txn_commit() may have reported success already. So an ABORT
 * that ignores the state of the branches must fail: one that a leader proposed before it knew of the staged
 * record, or because of the branches' age. But the client requests an abort only if it has not reported a
 * commit. An inspection requests one only if a branch can never be prepared. */
static bool decides_staged(const struct record *r)
{
    switch ((enum origin)r->decide.origin) {
    case ORIGIN_CLIENT:
    case ORIGIN_INSPECTION:
    case ORIGIN_OPERATOR:
        return r->decide.verdict != VERDICT_STAGED;
    case ORIGIN_COORDINATOR:
    case ORIGIN_RECOVERY:
        break;
    }
    return r->decide.verdict == VERDICT_COMMIT;
}

/* Replaces a staged record by the decision, which has its own branches and evidence. */
static int decide_staged(struct ledger *l, uint64_t index, const struct record *r, struct decision_entry *e,
                         struct ledger_result *result)
{
    struct decision_branch branches[BRANCH_LIMIT];
    struct decision d = decision_of(index, r, branches);

    if (ledger_staged_lost(l, e) && r->decide.origin != ORIGIN_OPERATOR)
        return 0;
    result->first = decides_staged(r);
    result->verdict = result->first ? d.verdict : VERDICT_STAGED;
    return result->first && ledger_replace_decision(l, e, &d) == NULL ? TX_ENOMEM : 0;
}

/* Returns whether the proposal makes a record.
 *
 * The fence: if a transaction has no record when its session ends, it cannot become committed any more, not
 * even by an operator. Every node may call it aborted from then on, and may have done so already. An ABORT is
 * recorded only if agents must roll back branches.
 */
static bool decide_makes_record(const struct ledger *l, const struct record *r)
{
    const struct session_entry *s = ledger_known_session(l, r->session);

    if (s != NULL && s->s.state == SESSION_OPEN)
        return true;
    return s != NULL && r->decide.verdict == VERDICT_ABORT && r->decide.n_branches > 0;
}

/* ◆ A transaction that has lost a lock is aborted instead of committed or staged, whoever asks. The reason is
 * appended to the proposal's text. A staged record's evidence proves no outcome, so it is dropped. */
static int decide_without_lock(struct ledger *l, uint64_t index, const struct record *r, const char *lock)
{
    struct decision_branch branches[BRANCH_LIMIT];
    struct decision d = decision_of(index, r, branches);
    char reason[TEXT_LIMIT + 1];

    for (size_t i = 0; d.verdict == VERDICT_STAGED && i < d.n_branches; i++)
        branches[i].evidence = NULL;
    snprintf(reason, sizeof reason, "%s%san operator has broken its lock \"%s\"",
             d.reason != NULL ? d.reason : "", d.reason != NULL ? "\n" : "", lock);
    d.verdict = VERDICT_ABORT;
    d.origin = ORIGIN_COORDINATOR;
    d.reason = reason;
    return ledger_make_record(l, ledger_find_session(l, r->session), &d, false);
}

static int decide_first(struct ledger *l, uint64_t index, const struct record *r, struct ledger_result *result)
{
    const char *lock = r->decide.verdict != VERDICT_ABORT ? ledger_lost_lock(l, r->session, r->sequence) : NULL;

    result->verdict = lock != NULL ? VERDICT_ABORT : (enum verdict)r->decide.verdict;
    result->first = true;
    return lock != NULL ? decide_without_lock(l, index, r, lock) : decision_make(l, index, r);
}

/* ◆ Returns whether the record may decide a transaction whose decision a restore may have lost. A client may
 * have seen that decision, so only an operator may decide. The exception is an ABORT for a transaction that
 * began after the restore, which the lost log cannot contain. */
static bool decides_lost(const struct record *r)
{
    return r->decide.origin == ORIGIN_OPERATOR ||
           (r->decide.origin == ORIGIN_INSPECTION && r->decide.verdict == VERDICT_ABORT);
}

/* The verdict is NONE if the transaction was acknowledged or its session's retention time is over. A record of
 * COMMIT may have existed and been removed, so ABORT could be wrong. */
int ledger_decide(struct ledger *l, uint64_t index, const struct record *r, struct ledger_result *result)
{
    const struct session_entry *s = ledger_known_session(l, r->session);
    struct decision_entry *e = ledger_find_decision(l, r->session, r->sequence);

    if (e != NULL && e->d.verdict == VERDICT_STAGED)
        return decide_staged(l, index, r, e, result);
    if (e != NULL) {
        result->verdict = e->presumed ? VERDICT_NONE : e->d.verdict;
        return 0;
    }
    if (s != NULL && ranges_contains(&s->acknowledged, r->sequence))
        return 0;
    if (ledger_is_lost(l, r->session, r->sequence))
        return decides_lost(r) ? decide_first(l, index, r, result) : 0;
    if (decide_makes_record(l, r))
        return decide_first(l, index, r, result);
    if (s != NULL || ledger_never_opened(l, r->session)) {
        result->verdict = VERDICT_ABORT;
        result->fenced = r->decide.verdict != VERDICT_ABORT;
    }
    return 0;
}
