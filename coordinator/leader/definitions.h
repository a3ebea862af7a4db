/* definitions: sends agents the definition (kind and settings) of their resources from the registry, the
 * ledger's table of resources. It also checks that they have opened each resource as that kind. */
#ifndef ASSENT_DEFINITIONS_H
#define ASSENT_DEFINITIONS_H

#include "coordinator/leader/leader_internal.h"

/* Decides whether the agent may get work for this resource, and whether it must be sent the definition. Call it
 * whenever the agent or the registry has changed. */
void definitions_update(struct leader *ld, struct binding *binding);
bool definitions_due(const struct known_agent *a);
/* Puts the definitions that the agent must be sent into ld->out.definitions, and returns how many there are. If
 * the message is lost, they are due again when the agent next sends its resources. */
size_t definitions_take(struct leader *ld, struct known_agent *a);

#endif
