/* parallel_commit: staged transactions (docs/internals/architecture.md, "Parallel commit"), and how they get a
 * verdict if their client says nothing.
 *
 * A staged transaction is committed as soon as all its branches are prepared. Until then it may still be
 * aborted. Its client is the first to know, and reports it. If the session ends, or the transaction's timeout
 * is over, agents resolve the branches: after that, each branch is prepared or never will be.
 *
 * Any function here may free the transaction, unless its comment says otherwise.
 */
#ifndef ASSENT_LEADER_TXN_PARALLEL_COMMIT_H
#define ASSENT_LEADER_TXN_PARALLEL_COMMIT_H

#include "coordinator/leader/core/state.h"

/* Handles an applied DECIDE record after which the transaction is staged, and still has no decision. */
void parallel_commit_applied(struct leader *ld, struct leader_txn *t, const struct record *r);
/* Loads the transaction from the staged record in the ledger. If its session is over, agents must check its
 * branches at once. */
void parallel_commit_resume(struct leader *ld, struct leader_txn *t);

/* Handles the client's COMMIT or ABORT, whose branches replace the staged ones. TX_EINVAL: one of them was not
 * staged or is named twice; nothing has changed. */
int parallel_commit_decide(struct leader *ld, struct leader_txn *t, const struct wire_decide *m,
                           struct tx_error *e);
/* Proposes an operator's verdict. */
void parallel_commit_force(struct leader *ld, struct leader_txn *t, enum verdict verdict);
/* An agent reports that the branch is prepared (PREPARED, FOUND), or that it never will be (REFUSED). */
void parallel_commit_take_vote(struct leader *ld, struct leader_txn *t, struct commit_branch *b,
                               const struct wire_report *r);

/* Starts the inspection after the transaction's timeout, and repeats unanswered questions. Call it
 * regularly. */
void parallel_commit_check_timers(struct leader *ld, struct leader_txn *t);

#endif
