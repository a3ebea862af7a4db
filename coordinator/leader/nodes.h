/* nodes: the group's members, and where they listen for clients. The ledger has the list, and clients and
 * agents get it with their answers, together with the coordinators' keys (trust.h).
 *
 * Every node keeps reporting its address to the others. The leader compares it with the ledger and corrects the
 * ledger.
 */
#ifndef ASSENT_LEADER_NODES_H
#define ASSENT_LEADER_NODES_H

#include "coordinator/leader/leader_internal.h"

struct nodes *nodes_new(void);

/* Updates the ledger's list of nodes. Call it when this node becomes the leader. */
void nodes_begin(struct leader *ld);
/* Returns the coordinators' addresses and keys for a message, valid until the next call. */
struct wire_nodes nodes_list(struct leader *ld);

#endif
