/* lockouts: the programs that the coordinator recently refused, for an operator who wonders why one of them
 * does not work. audit_write() fills the list. This module does no I/O. */
#ifndef ASSENT_LOCKOUTS_H
#define ASSENT_LOCKOUTS_H

#include <stddef.h>
#include <stdint.h>

#include "libtx/shared/net/keys.h"
#include "libtx/shared/protocol/words.h"

enum {
    LOCKOUT_LIMIT = 8,   /* when the list is full, a new program replaces the least recently refused one */
    LOCKOUT_MS = 600000, /* a program is listed for this long after its last attempt */
};

struct lockout {
    uint8_t key[KEY_SIZE];
    char name[NAME_LIMIT + 1], why[TEXT_LIMIT + 1]; /* `name` is empty if the key is unknown */
    uint64_t seen_ms;                               /* time of the last refusal; 0 marks a free slot */
};

struct lockouts {
    struct lockout items[LOCKOUT_LIMIT];
};

/* Records that a program was refused. `name` and `why` may be NULL. */
void lockouts_note(struct lockouts *l, uint64_t now, const uint8_t key[KEY_SIZE], const char *name,
                   const char *why);
/* Returns the i-th program that was refused within LOCKOUT_MS, or NULL if there are no more. */
const struct lockout *lockouts_get(const struct lockouts *l, uint64_t now, size_t i);

#endif
