/* decisions: brings a transaction in line with its records, once the ledger has applied them. Any function here
 * may free the transaction. */
#ifndef ASSENT_LEADER_TXN_DECISIONS_H
#define ASSENT_LEADER_TXN_DECISIONS_H

#include "coordinator/leader/txn/leader_txn.h"

/* Handles a RECORD_DECIDE. */
void decisions_applied(struct leader *ld, const struct record *r, const struct ledger_result *result);
/* Returns the transaction that this RECORD_END ends, if its branches were being finished; otherwise NULL. */
struct leader_txn *decisions_find_ending(const struct leader *ld, const struct record *r);
/* Handles a RECORD_END. */
void decisions_ended(struct leader *ld, const struct record *r);
/* Handles a RECORD_HEURISTIC or RECORD_GIVE_UP. */
void decisions_heuristic(struct leader *ld, const struct record *r);
/* Creates a transaction for a decision that has none and is not ended, and resumes it. Does nothing if a
 * restore has left the transaction to an operator. */
void decisions_adopt(struct leader *ld, const struct decision *decision);

#endif
