/* ranges: a set of sequence numbers, stored as sorted closed intervals that never touch. So a session's
 * acknowledged numbers need only a few intervals, no matter how many transactions it has run. */
#ifndef ASSENT_PROTOCOL_RANGES_H
#define ASSENT_PROTOCOL_RANGES_H

#include <stdbool.h>
#include <stddef.h>

#include "libtx/shared/protocol/protocol.h"

struct ranges {
    struct range *items; /* owned */
    size_t n, cap;
};

void ranges_init(struct ranges *r);
void ranges_release(struct ranges *r);
/* Adds from..to, and merges adjacent intervals. Returns false if memory runs out; then nothing has changed. */
bool ranges_add(struct ranges *r, uint64_t from, uint64_t to);
/* Removes the numbers. Returns false if memory runs out; then nothing has changed. */
bool ranges_remove(struct ranges *r, uint64_t from, uint64_t to);
/* Returns whether the set has all numbers of from..to. */
bool ranges_covers(const struct ranges *r, uint64_t from, uint64_t to);
bool ranges_contains(const struct ranges *r, uint64_t v);

#endif
