/* balance: which of a resource's agents can take tasks, and how many of them each one gets. */
#ifndef ASSENT_LEADER_CORE_BALANCE_H
#define ASSENT_LEADER_CORE_BALANCE_H

#include "coordinator/leader/core/interface.h"

struct agent_resource;
struct known_agent;

/* An agent's state for one resource, from best to worst. New tasks go to the agents in the best state that any
 * of them has. */
enum agent_state {
    AGENT_SERVING,
    AGENT_SPARE,    /* its weight is 0 */
    AGENT_STOPPING, /* it finishes the branches that it owns, and then exits */
    AGENT_SILENT,   /* it has missed several PULLs, and may be dead */
    AGENT_DOWN,     /* it cannot reach the resource, or its server is not checked yet */
    AGENT_GONE,     /* it no longer counts as alive, or has the wrong kind of resource or the wrong server */
};

enum agent_state balance_state(const struct leader *ld, const struct agent_resource *ar);
/* Returns whether the agent is heard from, and reaches the resource. */
bool balance_is_responsive(const struct leader *ld, const struct agent_resource *ar);
/* Returns whether the agent has missed several requests for work. */
bool balance_is_silent(const struct leader *ld, const struct known_agent *a);
/* Returns the time since the agent's newest PULL, without the time in which the leader itself stalled. */
uint64_t balance_silence_ms(const struct leader *ld, const struct known_agent *a);
/* Returns the part of the resource's new tasks that this agent is meant to get, from 0 to 1. */
double balance_share(const struct leader *ld, const struct agent_resource *ar);

#endif
