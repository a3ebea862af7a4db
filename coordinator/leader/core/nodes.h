/* nodes: the group's members, and where they listen for clients. The ledger has the list, and clients and
 * agents get it with their answers, together with the coordinators' keys (trust.h).
 *
 * Every node keeps reporting its address to the others. The leader compares it with the ledger and corrects the
 * ledger.
 */
#ifndef ASSENT_LEADER_CORE_NODES_H
#define ASSENT_LEADER_CORE_NODES_H

#include "coordinator/leader/core/interface.h"

extern const struct leader_part nodes_part;

/* Returns the coordinators' addresses and keys for a message, valid until the next call. */
struct wire_nodes nodes_list(struct leader *ld);

/* For the server */

/* Sets the group's members. The leader removes the addresses of other nodes from the ledger. */
void leader_set_members(struct leader *ld, uint64_t now, const uint64_t *ids, size_t n);
/* Node `id` has greeted this one, and reported where it listens for clients. If it is a member, the leader
 * writes the address into the ledger. */
void leader_set_node_address(struct leader *ld, uint64_t now, uint64_t id, const char *address);

#endif
