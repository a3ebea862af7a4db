/* key_guard: decides whether a key may be revoked. The nodes must keep the keys that they need to connect to
 * each other, and an operator must keep access. A key that nobody uses does not make up for one that is in use.
 * Pure: it looks only at the ledger and at the request. */
#ifndef ASSENT_KEY_GUARD_H
#define ASSENT_KEY_GUARD_H

#include "coordinator/leader/leader_internal.h"

/* Counts the active keys with this role, except `except` (NULL: all count). */
size_t key_guard_count(const struct leader *ld, unsigned role, const uint8_t *except);
/* Checks whether the key may be revoked. Returns TX_EREFUSED if no majority of the nodes could connect without
 * it. Unless `force` is set, also refuses if one node would be cut off, or if no operator might be left. */
int key_guard(const struct leader *ld, const struct ledger_key *key, const struct leader_revocation *revocation,
              struct tx_error *e);

#endif
