/* denials: resources that agents offer although their keys do not permit it. Such an agent still serves its
 * other resources. Operators see the denials, and the audit gets them through leader_take_denial(). */
#ifndef ASSENT_LEADER_AGENTS_DENIALS_H
#define ASSENT_LEADER_AGENTS_DENIALS_H

#include "coordinator/leader/core/interface.h"

extern const struct leader_part denials_part;

/* Records the offered resources that the agent may not serve, and sends it an error that names them. */
void denials_take(struct leader *ld, const struct sender *sender, const struct reply_to *from,
                  const struct wire_pull *m);
/* Returns why an agent that offers the resource may not serve it; NULL if there is no such agent. */
const char *denials_explain(const struct leader *ld, const char *resource);
/* Calls f for each resource that an agent still offers without permission, until f returns false. */
void denials_each(const struct leader *ld, bool (*f)(void *arg, const char *resource), void *arg);

/* For the server */

/* A resource that an agent offers although its key does not permit it. */
struct leader_denial {
    /* These strings are valid until the next call into the leader. */
    const char *resource, *key_name, *text;
    const uint8_t *key;
};
/* Returns the next denial to write to the audit, or false. Each is returned once, and again only if its agent
 * had been silent for a while in between. */
bool leader_take_denial(struct leader *ld, struct leader_denial *out);

#endif
