/* wire_part: a large statement, or its large reply, in parts. Each part is a message that is encrypted by
 * itself, so other messages pass between two parts.
 *
 *     client                                 agent
 *     RUN                               ──▶
 *                                       ◀──  HAVE 0
 *     PUT offset, bytes                 ──▶                   until the agent has all
 *                                       ◀──  HAVE offset
 *     RUN, or a small WIRE_EXEC_BINARY  ──▶                   executes the statement
 *                                       ◀──  OFFER, or a small reply
 *     GET offset                        ──▶                   until the client has all
 *                                       ◀──  DATA offset, bytes
 *     DROP                              ──▶
 *
 * The client asks for every step, because nanomsg drops replies that do not fit into its buffer. Any of these
 * messages may be lost, duplicated or late.
 *
 * Only WIRE_EXEC_BINARY and its reply are sent in parts. An older agent refuses RUN as it refuses that type,
 * and an older client sends neither. A part begins with the same four bytes as other messages (wire.h), in the
 * version of its statement.
 */
#ifndef ASSENT_WIRE_PART_H
#define ASSENT_WIRE_PART_H

#include "libtx/shared/wire/wire.h"

/* Content of one part. With Linux's default limits, a socket's buffer holds one part and many small messages.
 */
enum { PART_BYTES = 256 << 10 };

enum part_kind {
    PART_NONE, /* never sent */
    /* client -> agent */
    PART_RUN, /* execute the statement if it is complete; repeat its reply if it was executed */
    PART_PUT,
    PART_GET,
    PART_DROP, /* the client needs the message no longer; has no answer */
    /* agent -> client */
    PART_HAVE,  /* it has the statement up to `offset` */
    PART_FULL,  /* it has no room for parts: send the statement as one message */
    PART_OFFER, /* the reply is ready */
    PART_DATA,
};

/* Identifies a large message. */
struct part_key {
    struct txid id;
    uint16_t branch;
    uint32_t number; /* of the statement */
    uint32_t total;  /* bytes of the message: more than PART_BYTES, at most ROWS_LIMIT */
    /* 0: the statement. Otherwise its reply, with this mark (struct wire_rows). A restarted agent may execute a
     * first statement again, and the parts of the two replies must not mix. */
    uint64_t mark;
};

struct wire_part {
    enum part_kind kind;
    struct part_key key;
    uint32_t offset;      /* at most key.total */
    const uint8_t *bytes; /* part_len() of them; borrowed */
};

bool part_key_equal(const struct part_key *a, const struct part_key *b);
/* Returns how many bytes the part carries: PART_BYTES or the rest of the message for PUT and DATA, otherwise 0.
 */
uint32_t part_len(const struct wire_part *p);
/* Appends the part to `out`. TX_ENOMEM. */
int part_encode(uint8_t version, const struct wire_part *p, struct buf *out);
/* Returns false unless the message is a well-formed part, in a version that this program speaks. */
bool part_decode(struct wire_part *p, const void *data, size_t len);

#endif
