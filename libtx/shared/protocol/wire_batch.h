/* wire_batch: a batch of messages in one envelope, so that simultaneous requests or answers wake their receiver
 * only once.
 *
 * A batch has the usual four-byte header (wire.h), with its own type. Each item follows as a number (u32), a
 * length (u32) and a whole message. An answer carries the number of the item that it answers. The answers to
 * one batch may arrive in several messages, in any order. The sender numbers items like single requests, from
 * 1. */
#ifndef ASSENT_PROTOCOL_WIRE_BATCH_H
#define ASSENT_PROTOCOL_WIRE_BATCH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "libtx/shared/util/buf.h"

enum {
    WIRE_BATCH_LIMIT = 64,            /* maximum number of items in a batch */
    WIRE_BATCH_BYTES_LIMIT = 1 << 17, /* a batch of this size is full; a large message is sent alone */
};

/* wire_batch_begin() starts a batch in an empty buffer; wire_batch_add() appends an item. */
void wire_batch_begin(struct buf *out);
void wire_batch_add(struct buf *out, uint32_t number, const void *message, size_t len);

/* Returns whether the message has the header of a batch. It may still be malformed. */
bool wire_batch_is(const void *data, size_t len);

struct wire_batch_reader {
    struct cur cur;
    size_t n; /* items read so far */
};

/* One item of a batch. `data` points into the batch. */
struct wire_batch_item {
    uint32_t number; /* never 0 */
    const void *data;
    size_t len;
};

/* To read a batch, call wire_batch_open() once and then wire_batch_next() in a loop. wire_batch_next() returns
 * 1 for each item, 0 at the end, or TX_EPROTO. */
void wire_batch_open(struct wire_batch_reader *m, const void *data, size_t len);
int wire_batch_next(struct wire_batch_reader *m, struct wire_batch_item *out);

#endif
