/* staged: the flights of transactions that are staged (docs/architecture.md, «Parallel commit»), and how they
 * come to a verdict where their client says nothing.
 *
 * Such a one is committed as soon as all its branches are prepared, and its client, which knows first, says so.
 * Until then it may become either. Once its session is over, or it is staged for longer than the transaction's
 * timeout, agents settle its branches: each is prepared by then or never will be.
 *
 * Called by flights (records, time), decide (its client), reports and found (agents), driver_operator; calls
 * flights. Any call may free the flight, unless it says otherwise.
 */
#ifndef ASSENT_STAGED_H
#define ASSENT_STAGED_H

#include "coordinator/leader/base/driver_internal.h"

/* A DECIDE was applied, and no decision stands but that it is staged. */
void staged_applied(struct driver *d, struct flight *f, const struct record *r);
/* It stands staged: takes it over from the ledger, and has it looked at where nobody else will. */
void staged_hold(struct driver *d, struct flight *f);

/* Its client asks for COMMIT or ABORT, with the branches as they are by now. TX_EINVAL: there is one among them
 * that was not staged; nothing has happened then. */
int staged_decide(struct driver *d, struct flight *f, const struct wire_decide *m, struct tx_error *e);
/* An operator decides. */
void staged_resolve(struct driver *d, struct flight *f, enum verdict verdict);
/* An agent has found the branch prepared (PREPARED, FOUND), or found that it never will be (REFUSED). */
void staged_vote(struct driver *d, struct flight *f, struct commit_branch *b, const struct wire_report *r);

/* Has agents settle the branches of which nothing is known. Frees nothing. */
void staged_settle(struct driver *d, struct flight *f);
/* From time to time. */
void staged_look(struct driver *d, struct flight *f);

#endif
