/* wire_chunk: splits a large statement or reply into parts. Each part is a separately encrypted message, so
 * other messages can pass between two parts.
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
 * version of its statement. */
#ifndef ASSENT_PROTOCOL_WIRE_CHUNK_H
#define ASSENT_PROTOCOL_WIRE_CHUNK_H

#include "libtx/shared/protocol/wire.h"

/* The payload size of one part. With Linux's default limits, a socket's buffer holds one part and many small
 * messages. */
enum { PART_BYTES = 256 << 10 };

enum part_kind {
    PART_NONE, /* never sent */
    /* client -> agent */
    PART_RUN, /* execute the statement if it is complete; repeat its reply if it was executed */
    PART_PUT,
    PART_GET,
    PART_DROP, /* the client no longer needs the message; the agent does not answer */
    /* agent -> client */
    PART_HAVE,  /* the agent has received the statement up to `offset` */
    PART_FULL,  /* the agent has no room for parts, so the client must send the statement whole */
    PART_OFFER, /* the reply is ready */
    PART_DATA,
};

/* Identifies a large message. */
struct part_key {
    struct txid id;
    uint16_t branch;
    uint32_t number; /* the statement's number within its branch */
    uint32_t total;  /* bytes of the message: more than PART_BYTES, at most ROWS_LIMIT */
    /* 0 for a statement. For a reply, the agent's mark (struct wire_rows). A restarted agent may execute a
     * first statement again, and the parts of the two replies must not mix. */
    uint64_t epoch;
};

struct wire_part {
    enum part_kind kind;
    struct part_key key;
    uint32_t offset;      /* at most key.total */
    const uint8_t *bytes; /* the payload, of part_len() bytes; borrowed */
};

bool part_key_equal(const struct part_key *a, const struct part_key *b);
/* Returns the payload size. PUT and DATA carry up to PART_BYTES, and other kinds nothing. */
uint32_t part_len(const struct wire_part *p);
/* Appends the part to `out`. TX_ENOMEM. */
int part_encode(uint8_t version, const struct wire_part *p, struct buf *out);
/* Returns false unless the message is a well-formed part, in a version that this program speaks. */
bool part_decode(struct wire_part *p, const void *data, size_t len);

#endif
