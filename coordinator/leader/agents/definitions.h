/* definitions: what the registry says about the resources that an agent serves: which agents must be sent a
 * definition, and which of them may work there. */
#ifndef ASSENT_DEFINITIONS_H
#define ASSENT_DEFINITIONS_H

#include "coordinator/leader/base/leader_internal.h"

/* Decides whether the agent in this seat may get work there, and whether it must be sent the definition. Call
 * it whenever the agent or the registry has changed. */
void definitions_judge(struct leader *d, struct seat *seat);
bool definitions_due(const struct known_agent *a);
/* Puts the definitions that the agent must be sent into d->definitions, and returns how many there are. If
 * the message is lost, they are due again when the agent next sends its resources. */
size_t definitions_take(struct leader *d, struct known_agent *a);

#endif
