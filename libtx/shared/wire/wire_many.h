/* wire_many: several messages in one. So threads and processes that send many requests or answers at the same
 * time wake each other only once.
 *
 * Such a message has the same first four bytes as others (wire.h), with its own type. Then come its parts, each
 * with a number (u32), a length (u32) and a whole message. An answer has the number of the part that it
 * answers. The answers to the parts of one message may arrive in several messages, in any order. A caller
 * numbers its parts like its messages, from 1.
 */
#ifndef ASSENT_WIRE_MANY_H
#define ASSENT_WIRE_MANY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "libtx/shared/util/buf.h"

enum {
    MANY_LIMIT = 64,            /* parts of a message */
    MANY_BYTES_LIMIT = 1 << 17, /* after so many bytes no part is added; a large message is sent alone */
};

/* many_begin() starts such a message in an empty buffer; many_add() appends a part. */
void many_begin(struct buf *out);
void many_add(struct buf *out, uint32_t number, const void *message, size_t len);

/* Returns whether this is such a message. It may still be malformed. */
bool many_is(const void *data, size_t len);

struct many {
    struct cur cur;
    size_t n; /* parts read so far */
};

/* A part. It points into the message. */
struct many_part {
    uint32_t number; /* never 0 */
    const void *data;
    size_t len;
};

/* Read a message for which many_is() is true: call many_open() once, then many_next() until it returns 0 (end).
 * It returns 1 for each part, or TX_EPROTO. */
void many_open(struct many *m, const void *data, size_t len);
int many_next(struct many *m, struct many_part *out);

#endif
