/* chunks: holds large statements while their parts arrive, and large replies while clients fetch their parts
 * (wire_chunk.h). Pure: no I/O and no clock.
 *
 * Messages are kept apart from branches: a first statement has no branch yet, and a branch that only read may
 * be forgotten before its rows have arrived. Nothing waits for room. If the depot is full, a message is sent in
 * one piece.
 *
 * `owner` is the client's name, "" without encryption. A client sees only its own messages.
 */
#ifndef ASSENT_PARTICIPANT_AGENT_CHUNKS_H
#define ASSENT_PARTICIPANT_AGENT_CHUNKS_H

#include "libtx/shared/protocol/wire_chunk.h"
#include "libtx/shared/util/memory.h"

enum {
    /* Limits the total size of all messages. Each exceeds PART_BYTES, so this also limits their number. */
    DEPOT_BYTES = MEMORY_SHARED / 2,
    DEPOT_IDLE_MS = 60000, /* a message is dropped if its client has not asked about it for so long */
};

/* The large messages that are in transit. A zeroed struct is empty. */
struct depot {
    struct depot_item *items;
    size_t bytes;
};

/* Stores a part of a statement (PART_PUT), or handles a PART_RUN that came before all parts. Returns the answer
 * for the client: PART_HAVE with the number of bytes stored so far, or PART_FULL if there is no room. */
struct wire_part depot_put(struct depot *d, const char *owner, const struct wire_part *p, uint64_t now_ms);
/* Removes a complete statement and returns its key->total bytes, which the caller must free(). NULL: it is not
 * complete. */
uint8_t *depot_take(struct depot *d, const char *owner, const struct part_key *key);

/* Takes over a reply of key->total bytes, and empties the buffer. False: there is no room, and the buffer is
 * unchanged. */
bool depot_offer(struct depot *d, const char *owner, const struct part_key *key, struct buf *reply,
                 uint64_t now_ms);
/* Turns the PART_GET request in `p` into its PART_DATA answer, whose bytes are valid until the depot changes.
 * False: there is no such reply. */
bool depot_get(struct depot *d, const char *owner, struct wire_part *p, uint64_t now_ms);

void depot_drop(struct depot *d, const char *owner, const struct part_key *key);
/* Drops the messages that have been idle for DEPOT_IDLE_MS. A `now_ms` of UINT64_MAX drops all. */
void depot_expire(struct depot *d, uint64_t now_ms);

#endif
