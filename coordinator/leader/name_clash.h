/* name_clash: detects two running agents that use one name. */
#ifndef ASSENT_NAME_CLASH_H
#define ASSENT_NAME_CLASH_H

#include "coordinator/leader/leader_internal.h"

/* Handles a PULL that has the name of `a` but comes from another process (instance). Returns true if that
 * instance gets the name, because it was started later. Returns false if it had the name before: then two
 * agents run under one name, and the older one must be refused. */
bool name_clash_take_over(struct leader *ld, struct known_agent *a, uint64_t instance);
/* Returns whether two agents were heard under this name recently. */
bool name_clash_exists(const struct leader *ld, const struct known_agent *a);

#endif
