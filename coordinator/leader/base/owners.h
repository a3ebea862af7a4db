/* owners: clients, by the names of their keys, and how much each has: of one client's share nothing is
 * another's.
 *
 * Called by sessions, flights, decide and found.
 */
#ifndef ASSENT_OWNERS_H
#define ASSENT_OWNERS_H

#include "coordinator/leader/base/driver_internal.h"

/* The one of this key's name; NULL: it has nothing. */
struct owner *owners_find(const struct driver *d, const uint8_t key[KEY_SIZE]);
/* Likewise; with nothing where it is new. */
struct owner *owners_get(struct driver *d, const uint8_t key[KEY_SIZE]);
/* After something of its was taken away: frees it where that was the last. */
void owners_tidy(struct driver *d, struct owner *o);

/* A new flight is its client's share, or recovery's: what that aborts is named by agents, and no client's
 * doing. */
void owners_join(struct driver *d, struct flight *f);
void owners_leave(struct driver *d, struct flight *f);
/* It has its share of all flights that there may be. NULL, a client without a key, has none, and is never full.
 */
bool owners_full(const struct driver *d, const struct owner *o);
bool owners_recovery_full(const struct driver *d);

#endif
