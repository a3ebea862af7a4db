/* name_clash: detects two agents under one name.
 *
 * A restarted agent must get its name back at once, so a new process (instance) takes over the name. If an
 * earlier instance sends a PULL after that, there was no restart: both are running. They would take the name
 * from each other forever, and each would get half of the other's tasks. So the leader refuses the older one as
 * long as the newer one is alive. But if the newer one is a service whose store lacks commits, the older one
 * gets the name back.
 */
#ifndef ASSENT_LEADER_AGENTS_NAME_CLASH_H
#define ASSENT_LEADER_AGENTS_NAME_CLASH_H

#include "coordinator/leader/core/interface.h"

struct known_agent;

extern const struct leader_part name_clash_part;

/* Handles a PULL that has the name of `a` but comes from another process (instance). Returns true if that
 * instance gets the name, because it was started later. Returns false if it had the name before: then two
 * agents run under one name, and the older one must be refused. */
bool name_clash_take_over(struct leader *ld, struct known_agent *a, uint64_t instance);
/* Returns whether this process has lost the name because its store lacks commits. */
bool name_clash_is_deposed(const struct known_agent *a, uint64_t instance);

/* For the server */

/* Returns a name that two running agents share; NULL if there is none. */
const char *leader_clashing_name(struct leader *ld, uint64_t now);
struct leader_name_clash {
    /* The name and address of the agent that started later. Valid until the next call into the leader. */
    const char *name, *address;
};
/* Returns the next agent name that two agents use, for logging; false if there is none. A name is returned
 * again only if a single agent has used it for a while in between. */
bool leader_take_name_clash(struct leader *ld, struct leader_name_clash *out);

#endif
