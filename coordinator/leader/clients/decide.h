/* decide: serves WIRE_DECIDE, a client's request to commit, abort or stage a transaction. It checks the
 * request, and then starts the transaction (transactions.h), joins it, or answers from the ledger. */
#ifndef ASSENT_LEADER_CLIENTS_DECIDE_H
#define ASSENT_LEADER_CLIENTS_DECIDE_H

#include "coordinator/leader/core/state.h"

void decide_request(struct leader *ld, const struct reply_to *from, const struct wire_decide *m);

#endif
