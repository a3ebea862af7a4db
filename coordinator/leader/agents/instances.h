/* instances: admits the programs that recover a message broker. Each counts as an agent of that one resource.
 */
#ifndef ASSENT_LEADER_AGENTS_INSTANCES_H
#define ASSENT_LEADER_AGENTS_INSTANCES_H

#include "coordinator/leader/core/state.h"

/* Returns whether the sender may recover the broker that its PULL names, and otherwise answers with the reason.
 * The first PULL for a broker registers it, and has to be repeated. */
bool instances_admit(struct leader *ld, const struct sender *sender, const struct reply_to *from,
                     const struct wire_pull *m);
/* Writes the instance's name among the agents, which no txagentd or service can have. */
void instances_make_name(const struct wire_pull *m, char out[NAME_LIMIT + 1]);

#endif
