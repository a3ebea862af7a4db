/* drains: carries out an operator's drain of a resource (enum drain_state). The ledger has the state. The
 * leader passes it to the resource's agents in rounds of questions, and changes it when their answers allow
 * that. */
#ifndef ASSENT_LEADER_OPERATOR_DRAINS_H
#define ASSENT_LEADER_OPERATOR_DRAINS_H

#include "coordinator/leader/core/state.h"
#include "coordinator/leader/view/obstacle.h"

extern const struct leader_part drains_part;

/* A RECORD_DRAIN was applied. If it repeats a drain that is done, the agents connect for one more scan. The
 * ledger's state changes only if they discover a branch, because the server may be down for the operator's
 * work. */
void drains_changed(struct leader *ld, const char *resource, enum drain_change change);
/* Writes what a drain or resume of the resource still waits for. Returns false if nothing is pending. */
bool drains_explain(const struct leader *ld, const char *resource, char out[VIEW_OBSTACLE_SIZE]);
/* Returns the names of the other prepared transactions that a finished drain's last scan saw on the server; "":
 * none. Returns NULL if no agent could scan, or if that was before this leader's election. */
const char *drains_get_others(const struct leader *ld, const char *resource);

#endif
