/* shares: divides the max_transactions slots for flights among clients and resources.
 *
 * A client may have as many flights as it leaves free for all others, so half of them at most. If it reaches
 * that because one resource does not finish its branches, it still gets a small share in every other resource.
 * In one resource, all clients together leave a quarter of the slots to transactions that have no unfinished
 * branch there.
 *
 * Recovery rolls back what clients left behind. It counts as a client, because agents name those
 * transactions, not clients.
 */
#ifndef ASSENT_SHARES_H
#define ASSENT_SHARES_H

#include "coordinator/leader/base/leader_internal.h"

void shares_join(struct leader *ld, struct flight *f);
void shares_leave(struct leader *ld, struct flight *f);
/* Updates the counts after a step of the flight's commit: finished branches no longer count. */
void shares_update(struct leader *ld, struct flight *f);
/* Removes all branches of the flight from the counts. Call it before they are replaced. */
void shares_forget(struct flight *f);

/* Returns whether this client may begin another flight with these branches. `o` is NULL for a client without
 * a key, which has no share of its own. TX_EBUSY: the message names the limit. */
int shares_check(struct leader *ld, const struct owner *o, const struct branch_ref *branches, size_t n,
                 struct tx_error *e);
/* Returns whether another heuristic outcome in this resource can be kept for an operator. */
bool shares_keep_heuristic(const struct leader *ld, const char *resource);

#endif
