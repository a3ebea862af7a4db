/* trust: distributes the group's keys. A new leader writes the keys from its own keys file into the ledger.
 * Clients and agents are sent the keys that they must trust. */
#ifndef ASSENT_LEADER_CORE_TRUST_H
#define ASSENT_LEADER_CORE_TRUST_H

#include "coordinator/leader/core/interface.h"

extern const struct leader_part trust_part;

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

/* For the server */

/* Adds the key of an operator who is named in another node's keys file to the group's keys. Returns true if
 * it has proposed that. Returns false if the ledger already has the key, if the name belongs to a key with
 * other rights, if another change of the keys is under way, or if this node does not lead. */
bool leader_add_operator(struct leader *ld, uint64_t now, const struct key_entry *entry);

/* A live session or agent whose list of the coordinators' keys is older than a given ledger_keys_version(). It
 * does not trust a node that uses a newer key. */
struct leader_stale_peer {
    uint64_t session; /* 0 for an agent */
    const char *name; /* the application's or the agent's name */
};
void leader_each_stale_peer(struct leader *ld, uint64_t now, uint64_t version,
                            void (*f)(void *arg, const struct leader_stale_peer *u), void *arg);

#endif
