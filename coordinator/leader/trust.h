/* trust: distributes the group's keys. A new leader writes the keys from its own keys file into the ledger.
 * Clients and agents are sent the keys that they must trust. */
#ifndef ASSENT_LEADER_TRUST_H
#define ASSENT_LEADER_TRUST_H

#include "coordinator/leader/leader_internal.h"

struct trust *trust_new(void);

/* Proposes the new keys of this node's keys file. Call it when this node becomes the leader. */
void trust_begin(struct leader *ld);
void trust_tick(struct leader *ld);
void trust_proposed(struct leader *ld, uint64_t proposal_id, bool committed);
void trust_clear(struct leader *ld);
/* Call it after RECORD_RESTORE has replaced all keys. The leader then adds those of its keys file again. */
void trust_restored(struct leader *ld);
/* Returns whether a change of the keys is under way, by an operator or by this node. Another change must wait.
 * Otherwise two changes could revoke the last two operator keys, each relying on the other key. */
bool trust_busy(const struct leader *ld);

/* Adds the coordinators' keys to the message. They are borrowed until the ledger's keys change. */
void trust_nodes(struct leader *ld, struct wire_nodes *nodes);
/* Returns the ledger_keys_version() of the keys that trust_nodes() has last added; 0: none. */
uint64_t trust_nodes_version(const struct leader *ld);
/* Puts all clients' keys into `out` and returns how many there are. They are borrowed until the next
 * record is applied. */
size_t trust_clients(const struct leader *ld, struct wire_client_key out[KEY_LIMIT]);

#endif
