/* wire_many: several messages in one, so that those who ask, or answer, many things at a time wake each other
 * once.
 *
 * A message of many has wire.h's first four bytes with a type of its own, then its parts: number (u32), length
 * (u32), and a whole message each. The part that answers has the number of the part that asks; answers to the
 * parts of one message may come in several, in any order. A caller numbers its parts as it numbers its
 * messages, from 1.
 *
 * Used by call (libtx) and server (coordinator); calls buf.
 */
#ifndef ASSENT_WIRE_MANY_H
#define ASSENT_WIRE_MANY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "libtx/shared/util/buf.h"

enum {
    MANY_LIMIT = 64,            /* parts of a message */
    MANY_BYTES_LIMIT = 1 << 17, /* after which no part is added; one that is large goes alone */
};

/* Begins one in an empty buffer; adds a part. */
void many_begin(struct buf *out);
void many_add(struct buf *out, uint32_t number, const void *message, size_t len);

/* It is one, well formed or not. */
bool many_is(const void *data, size_t len);

struct many {
    struct cur cur;
    size_t n; /* parts read */
};

/* A part, borrowed from the message. */
struct many_part {
    uint32_t number; /* never 0 */
    const void *data;
    size_t len;
};

/* Reads one for which many_is() holds: many_open() once, then many_next() until it gives 0 (end): 1 (a part) or
 * TX_EPROTO. */
void many_open(struct many *m, const void *data, size_t len);
int many_next(struct many *m, struct many_part *out);

#endif
