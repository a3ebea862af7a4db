/* wire_chunk: splits a large statement or reply into chunks. Each chunk is a separately encrypted message, so
 * other messages can pass between two chunks.
 *
 *     client                                 agent
 *     RUN                               ──▶
 *                                       ◀──  HAVE 0
 *     PUT offset, bytes                 ──▶                   until the agent has all
 *                                       ◀──  HAVE offset
 *     RUN, or a small WIRE_EXEC         ──▶                   executes the statement
 *                                       ◀──  OFFER, or a small reply
 *     GET offset                        ──▶                   until the client has all
 *                                       ◀──  DATA offset, bytes
 *     DROP                              ──▶
 *
 * The client asks for every step, because a server drops replies that do not fit into its buffer. Any of these
 * messages may be lost, duplicated or late.
 *
 * Only WIRE_EXEC and its reply are sent in chunks. A chunk begins with the same four bytes as other messages
 * (wire.h). */
#ifndef ASSENT_PROTOCOL_WIRE_CHUNK_H
#define ASSENT_PROTOCOL_WIRE_CHUNK_H

#include "libtx/shared/protocol/wire.h"

/* The payload size of one chunk. With Linux's default limits, a socket's buffer holds one chunk and many small
 * messages. */
enum { CHUNK_BYTES = 256 << 10 };

enum chunk_kind {
    CHUNK_NONE, /* never sent */
    /* client -> agent */
    CHUNK_RUN, /* execute the statement if it is complete; repeat its reply if it was executed */
    CHUNK_PUT,
    CHUNK_GET,
    CHUNK_DROP, /* the client no longer needs the message; the agent does not answer */
    /* agent -> client */
    CHUNK_HAVE,  /* the agent has received the statement up to `offset` */
    CHUNK_FULL,  /* the agent has no room for chunks, so the client must send the statement whole */
    CHUNK_OFFER, /* the reply is ready */
    CHUNK_DATA,
};

/* Identifies a large message. */
struct chunk_key {
    struct txid id;
    uint16_t branch;
    uint32_t number; /* the statement's number within its branch */
    uint32_t total;  /* bytes of the message: more than CHUNK_BYTES, at most ROWS_LIMIT */
    /* 0 for a statement. For a reply, the agent's epoch (struct wire_rows). A restarted agent may execute a
     * first statement again, and the chunks of the two replies must not mix. */
    uint64_t epoch;
};

struct wire_chunk {
    enum chunk_kind kind;
    struct chunk_key key;
    uint32_t offset;      /* at most key.total */
    const uint8_t *bytes; /* the payload, of chunk_len() bytes; borrowed */
};

bool chunk_key_equal(const struct chunk_key *a, const struct chunk_key *b);
/* Returns the payload size. PUT and DATA carry up to CHUNK_BYTES, and other kinds nothing. */
uint32_t chunk_len(const struct wire_chunk *p);
/* Appends the chunk to `out`. TX_ENOMEM. */
int chunk_encode(const struct wire_chunk *p, struct buf *out);
/* Returns false unless the message is a well-formed chunk. */
bool chunk_decode(struct wire_chunk *p, const void *data, size_t len);

#endif
