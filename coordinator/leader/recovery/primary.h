/* primary: which server is a resource's primary, and so which agents get its work
 * (docs/internals/architecture.md, "The right server").
 *
 * An agent reports the server that it reaches, and waits for a verdict (standing.h). A broker's instance
 * reports none, and needs no verdict. */
#ifndef ASSENT_LEADER_RECOVERY_PRIMARY_H
#define ASSENT_LEADER_RECOVERY_PRIMARY_H

#include "coordinator/leader/core/state.h"

extern const struct leader_part primary_part;

/* Takes the servers in a PULL, after resources_take_list(), and sets `up` in the agent's resources. */
void primary_take_pull(struct leader *ld, struct known_agent *a, const struct wire_pull *m);
/* Returns whether the agent has not been sent a new verdict yet. */
bool primary_verdicts_due(const struct known_agent *a);
/* Writes the verdicts that the agent has not confirmed to `out`, and returns their number. */
size_t primary_take_verdicts(struct known_agent *a, struct wire_standing out[RESOURCE_LIMIT]);

/* Returns for how long the agent, a service, has been known to lack the position's commit; otherwise 0. */
uint64_t primary_doubted_ms(const struct leader *ld, const struct known_agent *a);

/* Returns another agent that finishes branches on a different server than this one does, or NULL. */
const struct agent_resource *primary_find_disagreeing(const struct leader *ld, const struct agent_resource *ar);

#endif
