/*
 * sim_sabotage_staged: breaks the coordinator's rules for staged transactions on purpose. sim_sabotage.c breaks
 * the ledger's rules for decisions, and sim_sabotage_client.c the client's.
 */
#include "coordinator/leader/txn/branch_tasks.h"
#include "coordinator/leader/txn/parallel_commit.h"
#include "coordinator/ledger/ledger.h"
#include "tests/sim/sim.h"

enum ledger_status __real_ledger_branch_status(const struct ledger *l, const struct txid *id);
enum ledger_status __wrap_ledger_branch_status(const struct ledger *l, const struct txid *id);
enum ledger_status __real_ledger_outcome(const struct ledger *l, const struct txid *id);
enum ledger_status __wrap_ledger_outcome(const struct ledger *l, const struct txid *id);
void __real_parallel_commit_take_vote(struct leader *d, struct leader_txn *f, struct commit_branch *b,
                                      const struct wire_report *r);
void __wrap_parallel_commit_take_vote(struct leader *d, struct leader_txn *f, struct commit_branch *b,
                                      const struct wire_report *r);
void __real_branch_tasks_inspect(struct leader *d, struct leader_txn *f);
void __wrap_branch_tasks_inspect(struct leader *d, struct leader_txn *f);

/* With STAGED_IS_PRESUMED, answers as if a staged transaction had no record. */
static enum ledger_status presume(const struct ledger *l, const struct txid *id, enum ledger_status status)
{
    const struct session *s = ledger_session(l, id->session);

    if (status != STATUS_STAGED || sim_options.sabotage != SABOTAGE_STAGED_IS_PRESUMED)
        return status;
    return s != NULL && s->state == SESSION_OPEN ? STATUS_OPEN : STATUS_ABORT;
}

enum ledger_status __wrap_ledger_branch_status(const struct ledger *l, const struct txid *id)
{
    return presume(l, id, __real_ledger_branch_status(l, id));
}

enum ledger_status __wrap_ledger_outcome(const struct ledger *l, const struct txid *id)
{
    return presume(l, id, __real_ledger_outcome(l, id));
}

void __wrap_parallel_commit_take_vote(struct leader *d, struct leader_txn *f, struct commit_branch *b,
                                      const struct wire_report *r)
{
    struct wire_report other = *r;

    if (sim_options.sabotage == SABOTAGE_NO_RECOVERY)
        return;
    if (sim_options.sabotage == SABOTAGE_ABORT_UNSEEN)
        other.kind = REPORT_REFUSED;
    __real_parallel_commit_take_vote(d, f, b, &other);
}

void __wrap_branch_tasks_inspect(struct leader *d, struct leader_txn *f)
{
    if (sim_options.sabotage != SABOTAGE_NO_RECOVERY)
        __real_branch_tasks_inspect(d, f);
}
