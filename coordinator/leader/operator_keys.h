/* operator_keys: decides whether a key may be revoked. The nodes must keep the keys that they need to connect
 * to each other, and an operator must keep access. A key that nobody uses does not make up for one that is in
 * use. Pure: it looks only at the ledger and at the request. */
#ifndef ASSENT_LEADER_OPERATOR_KEYS_H
#define ASSENT_LEADER_OPERATOR_KEYS_H

#include "coordinator/leader/leader_internal.h"

/* Checks whether the key may be revoked. Returns TX_EREFUSED if no majority of the nodes could connect without
 * it. Unless `force` is set, also refuses if one node would be cut off, or if no operator might be left. */
int key_guard(const struct leader *ld, const struct ledger_key *key, const struct leader_revocation *revocation,
              struct tx_error *e);

#endif
