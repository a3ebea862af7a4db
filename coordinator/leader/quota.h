/* quota: divides the max_transactions slots for transactions among clients and resources.
 *
 * A client may use as many slots as remain free for the others, so half of them at most. If it reaches that
 * limit because one resource does not finish its branches, it still gets a small quota in every other resource.
 * The transactions with an unfinished branch in any one resource must leave a quarter of the slots to other
 * transactions.
 *
 * The aborts that recovery proposes count as one extra client. They start from agents' reports, so they must
 * not use up the quota of the transaction's own client.
 */
#ifndef ASSENT_LEADER_QUOTA_H
#define ASSENT_LEADER_QUOTA_H

#include "coordinator/leader/leader_internal.h"

void quota_join(struct leader *ld, struct leader_txn *t);
void quota_leave(struct leader *ld, struct leader_txn *t);
/* Updates the counts after a step of the transaction's commit: finished branches no longer count. */
void quota_update(struct leader *ld, struct leader_txn *t);
/* Removes all branches of the transaction from the counts. Call it before they are replaced. */
void quota_forget(struct leader_txn *t);

/* Checks whether this client may begin another transaction with these branches. `client` is NULL for a client
 * without a key, which has no quota of its own. TX_EBUSY: the message names the limit. */
int quota_check(struct leader *ld, const struct quota_client *client, const struct branch_ref *branches,
                size_t n, struct tx_error *e);
/* Returns whether another heuristic outcome in this resource can be kept for an operator. */
bool quota_keep_heuristic(const struct leader *ld, const char *resource);

/* Clients. All keys of one name are one client. */

/* Returns the client that this key belongs to; NULL if it has no sessions or transactions. */
struct quota_client *quota_client_find(const struct leader *ld, const uint8_t key[KEY_SIZE]);
/* Returns the client that this key belongs to, and creates it if it is new. */
struct quota_client *quota_client_get(struct leader *ld, const uint8_t key[KEY_SIZE]);
/* Frees the client if it has no sessions or transactions left. */
void quota_client_free_if_unused(struct leader *ld, struct quota_client *client);

#endif
