/* denials: resources that agents offer although their keys do not permit it. Such an agent still serves its
 * other resources. Operators are shown the refused ones, and the audit gets them through
 * leader_take_denial(). */
#ifndef ASSENT_LEADER_DENIALS_H
#define ASSENT_LEADER_DENIALS_H

#include "coordinator/leader/leader_internal.h"

/* A resource that an agent offers without permission. */
struct denied_resource {
    char resource[NAME_LIMIT + 1], agent[NAME_LIMIT + 1], key_name[NAME_LIMIT + 1], text[TEXT_LIMIT + 1];
    uint8_t key[KEY_SIZE];
    uint64_t heard_ms;
    bool is_unlogged; /* leader_take_denial() has not returned this denial yet */
    UT_hash_handle hh;
};

/* Records the offered resources that the agent may not serve, and sends it an error that names them. */
void denials_take(struct leader *ld, const struct caller *caller, const struct reply_to *from,
                  const struct wire_pull *m);
/* Returns why an agent that offers the resource may not serve it; NULL if there is no such agent. */
const char *denials_why(const struct leader *ld, const char *resource);
void denials_clear(struct leader *ld);

#endif
