/* locks: clients' requests about named locks. Owners and queues are in the ledger, so the leader keeps
 * only the requests that it has not answered yet. It logs duplicates too; the ledger recognizes them. */
#ifndef ASSENT_LEADER_LOCKS_H
#define ASSENT_LEADER_LOCKS_H

#include "coordinator/leader/leader_internal.h"

struct locks *locks_new(void);

/* `cs` belongs to the request's session. */
void locks_request(struct leader *ld, struct client_session *cs, const struct reply_to *from,
                   const struct wire_lock *m);
void locks_proposed(struct leader *ld, uint64_t proposal_id, bool committed);
/* Answers the LOCK_AWAIT_* requests whose state has changed or whose time is over. */
void locks_flush(struct leader *ld);
void locks_clear(struct leader *ld, bool notify);
/* Checks whether an operator can break the lock; see leader_break_lock(). */
int locks_may_break(const struct leader *ld, const char *name, uint64_t token, struct tx_error *e);

#endif
