/* operator/transactions: resolves and forgets transactions, and breaks their locks. */
#include "coordinator/leader/txn/transactions.h"
#include "coordinator/leader/agents/open_branches.h"
#include "coordinator/leader/calls/joins.h"
#include "coordinator/leader/clients/locks.h"
#include "coordinator/leader/clients/sessions.h"
#include "coordinator/leader/core/pending.h"
#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/deadlock/deadlock.h"
#include "coordinator/leader/operator/admit.h"
#include "coordinator/leader/recovery/recovery.h"
#include "coordinator/leader/txn/decision_notes.h"
#include "coordinator/leader/txn/parallel_commit.h"
#include "coordinator/leader/view/obstacle.h"
#include "coordinator/leader/view/transactions.h"

/* Resolving a transaction */

/* Checks whether an operator may decide a staged transaction. That is allowed only while agents inspect its
 * branches. Before that the client is still committing it, and may already have reported success. */
static int may_resolve_staged(const struct leader *ld, const struct txid *id, struct tx_error *e)
{
    const struct leader_txn *t = transactions_find(ld, id->session, id->sequence);

    if (t == NULL || t->commit.state == COMMIT_DECIDING)
        return err_set(e, TX_EREFUSED, "it is staged, and its decision is being logged");
    if (t->commit.state == COMMIT_STAGED)
        return err_set(e, TX_EREFUSED,
                       "its client is committing it; when its session is over, or at its timeout, agents find "
                       "out which branches are prepared, and that decides it");
    return TX_OK;
}

/* Finds a branch that its agent has reported as open, and that no scan has seen prepared. */
static bool find_open_branch(const struct leader *ld, const struct txid *id, struct unprepared_view *out)
{
    for (const struct unprepared_branch *u = open_branches_of(ld, id); u != NULL; u = open_branches_next(u)) {
        *out = open_branches_view(u);
        if (!recovery_has_branch(ld, id, out->number, out->resource))
            return true;
    }
    return false;
}

/* Also consults the client's report and the scans, because the leader lacks a join that is still on its way, or
 * that an earlier leader has admitted. */
static bool has_called_services(const struct leader *ld, const struct txid *id)
{
    struct open_txn_view reported;

    if (deadlock_view_txn(ld, id, &reported) && reported.spans_services)
        return true;
    for (const struct discovered_branch *b = recovery_branches_of(ld, id); b != NULL;
         b = recovery_next_branch(b)) {
        if (branch_is_joined(recovery_view_branch(ld, b).number))
            return true;
    }
    return joins_has_any(ld, id);
}

static int refuse_as_unprepared(const struct leader *ld, const struct txid *id, struct tx_error *e)
{
    char advice[VIEW_OBSTACLE_SIZE];

    if (view_advise_on_direct(ld, id, advice))
        return err_set(e, TX_ENOTFOUND, "no agent sees a prepared branch of it. To roll it back, %s", advice);
    return err_set(e, TX_ENOTFOUND, "no agent sees a prepared branch of it");
}

/* Checks that the transaction has no decision, that nobody is committing it, and that agents see a branch of
 * it. An open branch allows only ABORT, and so does a call to a service unless a restore has lost the
 * decision. */
static int may_resolve(const struct leader *ld, const struct txid *id, enum verdict verdict,
                       size_t n_discovered, struct tx_error *e)
{
    const struct decision *decision = ledger_decision(ld->ledger, id->session, id->sequence);
    enum ledger_status status = ledger_branch_status(ld->ledger, id);
    const struct leader_txn *t = transactions_find(ld, id->session, id->sequence);
    const char *doubt = recovery_explain_doubt(ld, id);
    struct unprepared_view open = {0};
    bool has_open = status != STATUS_ABORT && find_open_branch(ld, id, &open);

    if (status == STATUS_FOREIGN)
        return err_set(e, TX_ENOTFOUND, "no such transaction was ever begun in this group");
    if (status == STATUS_STAGED)
        return may_resolve_staged(ld, id, e);
    if (decision != NULL && status != STATUS_LOST)
        return err_set(e, TX_EREFUSED, "it is decided already: %s, by the %s", verdict_name(decision->verdict),
                       origin_name(decision->origin));
    if (doubt != NULL && (t != NULL ? t->is_abort_doubted : status == STATUS_ABORT))
        return err_set(e, TX_EREFUSED, "it cannot be decided yet, because %s", doubt);
    if (t != NULL)
        return err_set(e, TX_EREFUSED, "its client has asked for the commit, and it is being decided");
    if (sessions_ending(ld, id->session))
        return err_set(e, TX_EREFUSED, "its session is ending, which will abort it");
    if (status == STATUS_ABORT && n_discovered > 0)
        return err_set(e, TX_EREFUSED,
                       "its session is over or has acknowledged it, so it is aborted: its agents "
                       "roll back what is prepared");
    if (has_open && verdict == VERDICT_COMMIT)
        return err_set(e, TX_EREFUSED,
                       "branch %u in %s is not prepared, so a commit would lose its work and split the "
                       "transaction; resolve it as abort",
                       (unsigned)open.number, open.resource);
    if (status == STATUS_OPEN && verdict == VERDICT_COMMIT && has_called_services(ld, id))
        return err_set(e, TX_EREFUSED,
                       "it has called services, and only its application knows whether each call has succeeded "
                       "once, so a commit could lose or repeat work; resolve it as abort");
    if (n_discovered == 0 && (!has_open || status != STATUS_OPEN))
        return refuse_as_unprepared(ld, id, e);
    return transactions_full(ld)
               ? err_set(e, TX_EBUSY, "too many transactions are under way (max_transactions)")
               : 0;
}

int leader_resolve(struct leader *ld, uint64_t now, uint64_t wall, const struct txid *id, enum verdict verdict,
                   leader_done_cb done, void *arg, struct tx_error *e)
{
    struct branch_ref branches[BRANCH_LIMIT];
    struct leader_txn_start start = {
        .id = *id, .verdict = verdict, .origin = ORIGIN_OPERATOR, .agents_finish = true, .branches = branches};
    struct leader_txn *t;
    int rc = operator_admit(ld, now, wall, e);

    if (rc != 0)
        return rc;
    if (recovery_choose(ld, id, verdict)) {
        pending_add_verdict(ld, leader_barrier(ld), verdict, done, arg);
        return 0;
    }
    start.n = recovery_collect_branches(ld, id, branches);
    rc = may_resolve(ld, id, verdict, start.n, e);
    if (rc != 0)
        return rc;
    if (ledger_branch_status(ld->ledger, id) == STATUS_STAGED) {
        t = transactions_find(ld, id->session, id->sequence);
        parallel_commit_force(ld, t, verdict);
    } else {
        bool safe = verdict == VERDICT_ABORT && ledger_branch_status(ld->ledger, id) == STATUS_OPEN;

        t = transactions_add(ld, &start);
        transactions_reason(t, "%s", safe ? REASON_SAFE_ABORT : "decided by the operator");
        transactions_step(ld, t, COMMIT_CHOSEN);
    }
    pending_add_decision(ld, t, done, arg);
    return 0;
}

/* Forgetting a transaction */

/* Returns whether the transaction was staged in the backup and has no prepared branch any more. Then it was
 * finished in the part of the log that is lost. */
static bool is_leftover(const struct leader *ld, const struct txid *id, const struct decision *decision)
{
    return decision->verdict == VERDICT_STAGED && ledger_branch_status(ld->ledger, id) == STATUS_LOST &&
           transactions_find(ld, id->session, id->sequence) == NULL && recovery_branches_of(ld, id) == NULL;
}

/* Removes the record by logging an abort and its end: in an ended session, the record of an abort is dropped as
 * soon as it has ended. Both records must be in one log entry, so that no look-up reports the transaction as
 * aborted. */
static uint64_t drop_leftover(struct leader *ld, const struct txid *id)
{
    struct record decide = {.type = RECORD_DECIDE, .session = id->session, .sequence = id->sequence};
    struct record end = {.type = RECORD_END, .session = id->session, .sequence = id->sequence};

    decide.decide.verdict = VERDICT_ABORT;
    decide.decide.origin = ORIGIN_OPERATOR;
    leader_keep_together(ld);
    (void)leader_log(ld, &decide);
    return leader_log(ld, &end);
}

struct forget_check {
    const struct decision *decision;
    struct tx_error refusal;
};

/* Whether the record stays until this branch is finished, even if it is forgotten before. */
static bool record_waits_for(const struct decision *d, unsigned number)
{
    for (size_t i = 0; i < d->n_branches && !d->ended; i++) {
        if (d->branches[i].number == number)
            return d->branches[i].heuristic == HEURISTIC_NONE;
    }
    return false;
}

static void refuse_if_committing(void *arg, const struct leader_transaction *t)
{
    struct forget_check *check = arg;

    for (const struct leader_branch *b = t->branches; b < t->branches + t->n_branches; b++) {
        if (view_branch_is_finishing(b->state) && !record_waits_for(check->decision, b->number)) {
            err_set(&check->refusal, TX_EREFUSED,
                    "its branch in %s is still %s; txadmin show says what it waits for", b->resource,
                    view_branch_state_name(b->state));
            return;
        }
    }
}

int leader_refuse_unscanned(const struct leader *ld, const char *resource, struct tx_error *e)
{
    if (leader_has_broker(ld, resource))
        return err_set(e, TX_EREFUSED,
                       "%s cannot be asked, and a branch there needs this record. Start the broker and an "
                       "application that uses it, or if it is gone for good, run txadmin resource remove %s",
                       resource, resource);
    return err_set(e, TX_EREFUSED,
                   "%s cannot be asked, and a branch there would be rolled back once this commit is forgotten. "
                   "Bring it back, or if it is gone for good, run txadmin resource remove %s",
                   resource, resource);
}

/* Keeps the record while a branch may need it: without a record, recovery presumes an abort. */
static int may_forget(struct leader *ld, const struct decision *decision, struct tx_error *e)
{
    struct forget_check check = {.decision = decision};
    const char *unscanned;

    if (decision->heuristic == HEURISTIC_NONE)
        return err_set(e, TX_EREFUSED, "it has no heuristic outcome; its record is dropped automatically");
    if (decision->verdict != VERDICT_COMMIT)
        return TX_OK;
    (void)leader_show(ld, ld->now, ld->wall, &decision->id, refuse_if_committing, &check);
    if (check.refusal.code != TX_OK)
        return err_set(e, check.refusal.code, "%s", check.refusal.msg);
    unscanned = view_find_unscanned(ld, decision);
    return unscanned != NULL ? leader_refuse_unscanned(ld, unscanned, e) : TX_OK;
}

int leader_forget(struct leader *ld, uint64_t now, uint64_t wall, const struct txid *id, leader_done_cb done,
                  void *arg, struct tx_error *e)
{
    const struct decision *decision = ledger_decision(ld->ledger, id->session, id->sequence);
    struct record r = {.type = RECORD_FORGET, .session = id->session, .sequence = id->sequence};
    int rc = operator_admit(ld, now, wall, e);

    if (rc != 0)
        return rc;
    if (decision == NULL || ledger_branch_status(ld->ledger, id) == STATUS_FOREIGN)
        return err_set(e, TX_ENOTFOUND, "the ledger has no decision for this transaction");
    if (is_leftover(ld, id, decision)) {
        pending_add_proposal(ld, drop_leftover(ld, id), done, arg);
        return 0;
    }
    rc = may_forget(ld, decision, e);
    if (rc == TX_OK)
        pending_add_verdict(ld, leader_log(ld, &r), decision->verdict, done, arg);
    return rc;
}

/* Locks */

int leader_break_lock(struct leader *ld, uint64_t now, uint64_t wall, const char *name, uint64_t token,
                      leader_done_cb done, void *arg, struct tx_error *e)
{
    struct record r = {.type = RECORD_BREAK_LOCK, .break_lock = {name, token}};
    int rc = operator_admit(ld, now, wall, e);

    if (rc == TX_OK)
        rc = locks_may_break(ld, name, token, e);
    if (rc == TX_OK)
        pending_add_proposal(ld, leader_log(ld, &r), done, arg);
    return rc;
}
