/* namesakes: two running agents that use one name. */
#ifndef ASSENT_NAMESAKES_H
#define ASSENT_NAMESAKES_H

#include "coordinator/leader/base/leader_internal.h"

/* A PULL came from another instance of agent `a` than the newest. Returns true if that instance gets the
 * name, because it was started later. Returns false if it had the name before: then two agents run under one
 * name, and the older one must be refused. */
bool namesakes_take_over(struct leader *d, struct known_agent *a, uint64_t instance);
/* Returns whether two agents were heard under this name lately. */
bool namesakes_are(const struct leader *d, const struct known_agent *a);

#endif
