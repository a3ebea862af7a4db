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
#ifndef ASSENT_LEADER_TXN_QUOTA_H
#define ASSENT_LEADER_TXN_QUOTA_H

#include "coordinator/leader/core/state.h"

extern const struct leader_part quota_part;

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
/* Returns whether recovery may begin another abort of these branches. */
bool quota_admits_recovery(struct leader *ld, const struct branch_ref *branches, size_t n);
/* Returns whether another heuristic outcome in this resource can be kept for an operator. */
bool quota_keep_heuristic(const struct leader *ld, const char *resource);

/* Clients. All keys of one name are one client. */

/* Checks whether the key's client may open another session. TX_EBUSY: the message names the limit. */
int quota_check_session(const struct leader *ld, const uint8_t key[KEY_SIZE], struct tx_error *e);
/* Counts a session that is open or being opened. Returns the key's client, which is valid until the matching
 * quota_remove_session(). */
struct quota_client *quota_add_session(struct leader *ld, const uint8_t key[KEY_SIZE]);
/* `client` may be NULL. */
void quota_remove_session(struct leader *ld, struct quota_client *client);

/* Joins have slots of their own, and use those of the transaction's client. It is NULL if it has no key. */

/* TX_EBUSY: the message names the limit. */
int quota_check_join(const struct leader *ld, const struct quota_client *client, struct tx_error *e);
/* The client stays valid until its joins are removed. */
void quota_add_join(struct leader *ld, struct quota_client *client);
void quota_remove_joins(struct leader *ld, struct quota_client *client, size_t n);

#endif
