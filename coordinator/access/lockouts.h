/* lockouts: the programs that the coordinator recently refused, for an operator who wonders why one of them
 * does not work. audit fills the list. No I/O.
 */
#ifndef ASSENT_LOCKOUTS_H
#define ASSENT_LOCKOUTS_H

#include <stddef.h>
#include <stdint.h>

#include "libtx/shared/secure/keys.h"
#include "libtx/shared/util/words.h"

enum {
    LOCKOUT_LIMIT = 8, /* programs; when the list is full, a new one replaces the one that tried longest ago */
    LOCKOUT_MS = 600000, /* a program is listed for this long after its last attempt */
};

struct lockout {
    uint8_t key[KEY_SIZE];
    char name[NAME_LIMIT + 1], why[TEXT_LIMIT + 1]; /* name "": the key is unknown */
    uint64_t seen_ms;                               /* 0: this place is free */
};

struct lockouts {
    struct lockout items[LOCKOUT_LIMIT];
};

/* Notes an attempt. `name` and `why` may be NULL. */
void lockouts_note(struct lockouts *l, uint64_t now, const uint8_t key[KEY_SIZE], const char *name,
                   const char *why);
/* Returns the i-th program that is recent enough. NULL: there are no more. */
const struct lockout *lockouts_get(const struct lockouts *l, uint64_t now, size_t i);

#endif
