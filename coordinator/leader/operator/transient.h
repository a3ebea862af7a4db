/* transient: states of a leader that end by themselves. An operator's request should wait for that, and not
 * fail. */
#ifndef ASSENT_LEADER_OPERATOR_TRANSIENT_H
#define ASSENT_LEADER_OPERATOR_TRANSIENT_H

#include "coordinator/leader/core/interface.h"

/* Returns whether this node took the lead so recently that agents and nodes may still be connecting to it. */
bool transient_is_new(const struct leader *ld, uint64_t now);
/* Returns whether this node is a new leader, and the resource's agent has not connected to it yet. NULL stands
 * for any resource. Resources that were added under this leader don't count. */
bool transient_awaits_agent(const struct leader *ld, uint64_t now, uint64_t wall, const char *resource);
/* Returns whether a change of the keys must wait for other requests to end. */
bool transient_keys_are_busy(const struct leader *ld);

#endif
