/* operator_resolve: resolves and forgets transactions, and breaks locks. See leader.h. */
#include "coordinator/leader/flights.h"
#include "coordinator/leader/lock_calls.h"
#include "coordinator/leader/operator.h"
#include "coordinator/leader/pending.h"
#include "coordinator/leader/recovery.h"
#include "coordinator/leader/sessions.h"
#include "coordinator/leader/staged.h"
#include "coordinator/leader/suspects.h"
#include "coordinator/leader/unprepared.h"

/* Resolving a transaction */

/* Checks whether an operator may decide a staged transaction. That is allowed only while agents inspect its
 * branches. Before that the client is still committing it, and may already have reported success. */
static int may_resolve_staged(const struct leader *ld, const struct txid *id, struct tx_error *e)
{
    const struct flight *f = flights_find(ld, id->session, id->sequence);

    if (f == NULL || f->commit.state == COMMIT_DECIDING)
        return err_set(e, TX_EREFUSED, "it is staged, and its decision is being logged");
    if (f->commit.state == COMMIT_STAGED)
        return err_set(e, TX_EREFUSED,
                       "its client is committing it; when its session is over, or at its timeout, agents find "
                       "out which branches are prepared, and that decides it");
    return TX_OK;
}

/* Returns a branch that its agent has reported as open, and that no scan has seen prepared; or NULL. */
static const struct unprepared_branch *find_open_branch(const struct leader *ld, const struct txid *id)
{
    const struct unprepared_branch *u = unprepared_branches_of(ld, id);

    while (u != NULL && recovery_find_branch(ld, id, u->number, u->resource) != NULL)
        u = u->next;
    return u;
}

/* An operator may decide a transaction that has no decision, if nobody is committing it and agents see a branch
 * of it. An open branch allows only ABORT. */
static int may_resolve(const struct leader *ld, const struct txid *id, enum verdict verdict,
                       size_t n_discovered, struct tx_error *e)
{
    const struct decision *decision = ledger_decision(ld->ledger, id->session, id->sequence);
    enum ledger_status status = ledger_branch_status(ld->ledger, id);
    const struct unprepared_branch *open = status == STATUS_ABORT ? NULL : find_open_branch(ld, id);

    if (status == STATUS_FOREIGN)
        return err_set(e, TX_ENOTFOUND, "no such transaction was ever begun in this group");
    if (status == STATUS_STAGED)
        return may_resolve_staged(ld, id, e);
    if (decision != NULL && status != STATUS_LOST)
        return err_set(e, TX_EREFUSED, "it is decided already: %s, by the %s", verdict_name(decision->verdict),
                       origin_name(decision->origin));
    if (flights_find(ld, id->session, id->sequence) != NULL)
        return err_set(e, TX_EREFUSED, "its client has asked for the commit, and it is being decided");
    if (sessions_ending(ld, id->session))
        return err_set(e, TX_EREFUSED, "its session is ending, which will abort it");
    if (status == STATUS_ABORT && n_discovered > 0)
        return err_set(e, TX_EREFUSED,
                       "its session is over or has acknowledged it, so it is aborted: its agents "
                       "roll back what is prepared");
    if (open != NULL && verdict == VERDICT_COMMIT)
        return err_set(e, TX_EREFUSED,
                       "branch %u in %s is not prepared, so a commit would lose its work and split the "
                       "transaction; resolve it as abort",
                       (unsigned)open->number, open->resource);
    if (n_discovered == 0 && (open == NULL || status != STATUS_OPEN))
        return err_set(e, TX_ENOTFOUND, "no agent sees a prepared branch of it");
    return flights_full(ld) ? err_set(e, TX_EBUSY, "too many transactions are under way (max_transactions)")
                            : 0;
}

int leader_resolve(struct leader *ld, uint64_t now, uint64_t wall, const struct txid *id, enum verdict verdict,
                   leader_done_cb done, void *arg, struct tx_error *e)
{
    struct branch_ref branches[BRANCH_LIMIT];
    struct flight_start start = {
        .id = *id, .verdict = verdict, .origin = ORIGIN_OPERATOR, .agents_finish = true, .branches = branches};
    struct flight *f;
    struct pending_proposal *a;
    int rc = operator_admit(ld, now, wall, e);

    if (rc != 0)
        return rc;
    if (recovery_choose(ld, id, verdict)) {
        pending_add_proposal(ld, leader_barrier(ld), done, arg)->verdict = verdict;
        return 0;
    }
    start.n = recovery_collect_branches(ld, id, branches);
    rc = may_resolve(ld, id, verdict, start.n, e);
    if (rc != 0)
        return rc;
    if (ledger_branch_status(ld->ledger, id) == STATUS_STAGED) {
        f = flights_find(ld, id->session, id->sequence);
        staged_resolve(ld, f, verdict);
    } else {
        bool safe = verdict == VERDICT_ABORT && ledger_branch_status(ld->ledger, id) == STATUS_OPEN;

        f = flights_add(ld, &start);
        flights_reason(f, "%s", safe ? REASON_SAFE_ABORT : "decided by the operator");
        flights_step(ld, f, COMMIT_CHOSEN);
    }
    a = pending_add_proposal(ld, f->ticket, done, arg);
    a->resolve = true;
    a->key = (struct flight_key){f->id.session, f->id.sequence};
    return 0;
}

/* Forgetting a transaction */

/* Returns whether the transaction was staged in the backup and has no prepared branch any more. Then it was
 * finished in the part of the log that is lost. */
static bool is_leftover(const struct leader *ld, const struct txid *id, const struct decision *decision)
{
    return decision->verdict == VERDICT_STAGED && ledger_branch_status(ld->ledger, id) == STATUS_LOST &&
           flights_find(ld, id->session, id->sequence) == NULL && recovery_branches_of(ld, id) == NULL;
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
        (void)pending_add_proposal(ld, drop_leftover(ld, id), done, arg);
        return 0;
    }
    if (decision->heuristic == HEURISTIC_NONE)
        return err_set(e, TX_EREFUSED, "it has no heuristic outcome; its record is dropped automatically");
    pending_add_proposal(ld, leader_log(ld, &r), done, arg)->verdict = decision->verdict;
    return 0;
}

/* Locks */

int leader_break_lock(struct leader *ld, uint64_t now, uint64_t wall, const char *name, uint64_t token,
                      leader_done_cb done, void *arg, struct tx_error *e)
{
    struct record r = {.type = RECORD_BREAK_LOCK, .break_lock = {name, token}};
    int rc = operator_admit(ld, now, wall, e);

    if (rc == TX_OK)
        rc = lock_calls_may_break(ld, name, token, e);
    if (rc == TX_OK)
        (void)pending_add_proposal(ld, leader_log(ld, &r), done, arg);
    return rc;
}
