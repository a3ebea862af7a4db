/* owners: counts the sessions and flights of each client. All keys of one name are one client. */
#ifndef ASSENT_OWNERS_H
#define ASSENT_OWNERS_H

#include "coordinator/leader/leader_internal.h"

/* Returns the client that this key belongs to; NULL if it has no sessions or flights. */
struct owner *owners_find(const struct leader *ld, const uint8_t key[KEY_SIZE]);
/* Returns the client that this key belongs to, and creates it if it is new. */
struct owner *owners_get(struct leader *ld, const uint8_t key[KEY_SIZE]);
/* Frees the client if it has no sessions or flights left. */
void owners_free_if_unused(struct leader *ld, struct owner *o);

#endif
