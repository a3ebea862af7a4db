/* view/obstacle: whether a resource can work on its branches, and what it waits for if not. The views of
 * resources and of transactions both use it, so that they agree. */
#ifndef ASSENT_LEADER_VIEW_OBSTACLE_H
#define ASSENT_LEADER_VIEW_OBSTACLE_H

#include "coordinator/leader/core/state.h"

enum { VIEW_OBSTACLE_SIZE = TEXT_LIMIT + 4 * NAME_LIMIT + 128 };

/* Returns the agent whose state stands for the resource's: its first agent, or else a live one that cannot
 * serve it, or else a dead one. NULL if it has none. */
const struct agent_resource *view_shown_agent(const struct leader *ld, const struct served_resource *s);
/* Returns whether the agent is alive, and may finish branches on the server that it reaches. */
bool view_is_up(const struct leader *ld, const struct agent_resource *ar);

/* If no agent can work in the resource now, writes "waits for …" with the remedy, and returns true. `purpose`
 * completes "waits for an agent to". */
bool view_obstacle(const struct leader *ld, const char *resource, const char *purpose,
                   char out[VIEW_OBSTACLE_SIZE]);

/* An operator's decision lists only the branches that scans had seen. If `decision` is one, returns a
 * registered resource that cannot be scanned now, and so may have another branch. Otherwise returns NULL. */
const char *view_find_unscanned(const struct leader *ld, const struct decision *decision);

/* Writes advice on how to end an open transaction's direct branches. Returns false if it has none. */
bool view_advise_on_direct(const struct leader *ld, const struct txid *id, char out[VIEW_OBSTACLE_SIZE]);

#endif
