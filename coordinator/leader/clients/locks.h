/* locks: clients' requests about named locks. Owners and queues are in the ledger, so the leader keeps
 * only the requests that it has not answered yet. It logs duplicates too; the ledger recognizes them. */
#ifndef ASSENT_LEADER_CLIENTS_LOCKS_H
#define ASSENT_LEADER_CLIENTS_LOCKS_H

#include "coordinator/leader/core/state.h"

extern const struct leader_part locks_part;

/* `cs` belongs to the request's session. */
void locks_request(struct leader *ld, struct client_session *cs, const struct reply_to *from,
                   const struct wire_lock *m);
/* Checks whether an operator can break the lock; see leader_break_lock(). */
int locks_may_break(const struct leader *ld, const char *name, uint64_t token, struct tx_error *e);

#endif
