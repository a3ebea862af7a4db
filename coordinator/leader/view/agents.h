/* view/agents: shows operators the agents of one resource. */
#ifndef ASSENT_LEADER_VIEW_AGENTS_H
#define ASSENT_LEADER_VIEW_AGENTS_H

#include "coordinator/leader/core/balance.h"

enum {
    VIEW_AGENT_LIMIT = 32, /* listed agents of a resource; keeps one resource far below the size of a message */
    /* A dead agent stays listed for this long. The leader cannot know whether it will ever return. */
    VIEW_SILENT_MS = 3600000,
};

/* The strings are valid until the next call into the leader. */
struct agent_view {
    const char *name;
    const char *address, *error; /* may be NULL */
    enum agent_state state;      /* never AGENT_GONE: such an agent shows as silent or down */
    bool has_wrong_server;       /* it is down for that reason */
    unsigned weight;
    double share;      /* see balance_share() */
    uint64_t heard_ms; /* the time since its last message */
};

/* Lists the resource's agents by name, and returns their number. Leaves out those that announced their stop and
 * have exited, and dead ones that a new agent has replaced. If there are too many, the live ones take
 * precedence. */
size_t view_agents(struct leader *ld, uint64_t now, const char *resource,
                   struct agent_view out[VIEW_AGENT_LIMIT]);
/* Returns the word for the state in JSON and in metrics. */
const char *view_agent_state(enum agent_state state);

#endif
