/* seats: which agents serve which resource, in the order in which they came. */
#ifndef ASSENT_SEATS_H
#define ASSENT_SEATS_H

#include "coordinator/leader/base/leader_internal.h"

/* Returns the resource as agents serve it; creates it if necessary. */
struct served_resource *seats_of(struct leader *d, const char *resource);
/* Returns the seat of the agent that gets the resource's work first; NULL if none of its agents is alive. An
 * agent that listens for statements comes before one that does not, because only that one can prepare a
 * branch. */
const struct seat *seats_first(const struct leader *d, const char *resource);
struct seat *seats_first_of(const struct leader *d, const struct served_resource *s);

/* Returns false, and refuses the PULL, if the agent uses a registered name for a resource of another kind.
 * That is a mistake in a configuration, and would mix up the branches of two resources. If an operator
 * declared the resource, the PULL is accepted instead: the agent is sent the definition, and gets no work for
 * the resource (definitions_judge()). */
bool seats_agree(struct leader *d, const struct caller *caller, const struct reply_to *from,
                 const struct wire_pull *m);
/* Gives the agent a seat at each resource in its list that its key permits, and frees its other seats. An
 * empty list changes nothing. */
void seats_take(struct leader *d, struct known_agent *a, const struct caller *caller,
                const struct wire_pull *m);
/* Moves the agent behind the others at all its resources. Call it when the agent was silent: clients now send
 * statements to the agent that took its place, and their branches must be prepared there. */
void seats_step_back(struct known_agent *a);
void seats_leave(struct known_agent *a);

void seats_resource_added(struct leader *d, const char *name);
/* The resource was declared, or has new settings: agents that serve it by the registry are sent them. */
void seats_resource_changed(struct leader *d, const char *name);
/* Asks the resource's agents to send their lists of resources again. */
void seats_resource_removed(struct leader *d, const char *name);
/* The proposed entry with this ticket was lost. */
void seats_lost(struct leader *d, uint64_t ticket);
void seats_clear(struct leader *d);

#endif
