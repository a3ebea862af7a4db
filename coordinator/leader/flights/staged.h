/* staged: the flights of staged transactions (docs/architecture.md, "Parallel commit"), and how they get a
 * verdict if their client says nothing.
 *
 * A staged transaction is committed as soon as all its branches are prepared. Its client knows that first,
 * and says so. Until then it may still be aborted. If the session ends, or the transaction's timeout is over,
 * agents settle the branches: after that, each branch is prepared or never will be.
 *
 * Any function here may free the flight, unless its comment says otherwise.
 */
#ifndef ASSENT_STAGED_H
#define ASSENT_STAGED_H

#include "coordinator/leader/base/leader_internal.h"

/* A DECIDE record was applied. The ledger has no decision, only that the transaction is staged. */
void staged_applied(struct leader *ld, struct flight *f, const struct record *r);
/* Loads the flight from the staged record in the ledger. If its session is over, agents must check its branches
 * at once. */
void staged_resume(struct leader *ld, struct flight *f);

/* The client requests COMMIT or ABORT, and names the branches as they are now. TX_EINVAL: one of them was not
 * staged; nothing has changed. */
int staged_decide(struct leader *ld, struct flight *f, const struct wire_decide *m, struct tx_error *e);
/* Proposes an operator's verdict. */
void staged_resolve(struct leader *ld, struct flight *f, enum verdict verdict);
/* An agent reports that the branch is prepared (PREPARED, FOUND), or that it never will be (REFUSED). */
void staged_vote(struct leader *ld, struct flight *f, struct commit_branch *b, const struct wire_report *r);

/* Has agents settle the branches that nothing is known about. Frees nothing. */
void staged_settle(struct leader *ld, struct flight *f);
/* Starts the inspection after the transaction's timeout, and repeats unanswered questions. Call it
 * regularly. */
void staged_tick(struct leader *ld, struct flight *f);

#endif
