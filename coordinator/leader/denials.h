/* denials: resources that agents offer although their keys do not permit it. Such an agent still serves its
 * other resources. Operators see the denials, and the audit gets them through leader_take_denial(). */
#ifndef ASSENT_LEADER_DENIALS_H
#define ASSENT_LEADER_DENIALS_H

#include "coordinator/leader/leader_internal.h"

struct denials *denials_new(void);

/* Records the offered resources that the agent may not serve, and sends it an error that names them. */
void denials_take(struct leader *ld, const struct sender *sender, const struct reply_to *from,
                  const struct wire_pull *m);
/* Returns why an agent that offers the resource may not serve it; NULL if there is no such agent. */
const char *denials_explain(const struct leader *ld, const char *resource);
/* Calls f for each resource that an agent still offers without permission, until f returns false. */
void denials_each(const struct leader *ld, bool (*f)(void *arg, const char *resource), void *arg);
void denials_clear(struct leader *ld);

#endif
