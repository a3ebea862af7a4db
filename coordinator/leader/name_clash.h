/* name_clash: detects two agents under one name.
 *
 * A restarted agent must get its name back at once, so a new process (instance) takes over the name. If an
 * earlier instance sends a PULL after that, there was no restart: both are running. They would take the name
 * from each other forever, and each would get half of the other's tasks. So the leader refuses the older one as
 * long as the newer one is alive.
 */
#ifndef ASSENT_LEADER_NAME_CLASH_H
#define ASSENT_LEADER_NAME_CLASH_H

#include "coordinator/leader/leader_internal.h"

struct name_clashes *name_clash_new(void);

/* Handles a PULL that has the name of `a` but comes from another process (instance). Returns true if that
 * instance gets the name, because it was started later. Returns false if it had the name before: then two
 * agents run under one name, and the older one must be refused. */
bool name_clash_take_over(struct leader *ld, struct known_agent *a, uint64_t instance);

#endif
