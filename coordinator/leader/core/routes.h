/* routes: which of a resource's agents gets a task (docs/internals/architecture.md, "Several agents"). */
#ifndef ASSENT_LEADER_CORE_ROUTES_H
#define ASSENT_LEADER_CORE_ROUTES_H

#include "coordinator/leader/core/state.h"

/* Returns the agent that the task is meant for, or NULL if it must wait for one. */
struct agent_resource *routes_preferred(const struct leader *ld, const struct served_resource *s,
                                        const struct task *task);
/* Returns the agent for the next attempt: the preferred one, or one after the other if there is no progress. */
struct agent_resource *routes_next(const struct leader *ld, const struct served_resource *s,
                                   const struct task *task);
/* Returns whether this agent got the task last and has sent no PULL since then. It may have died. */
bool routes_is_doubtful(const struct task *task, const struct known_agent *a);
/* Returns whether the task went to an agent that is now silent or down, and a responsive one would get it. */
bool routes_is_stranded(const struct leader *ld, const struct served_resource *s, const struct task *task);
/* Returns whether the resource's agents have changed since the last call in a way that may move tasks. */
bool routes_refresh(const struct leader *ld, struct served_resource *s);

#endif
