/* chunks: holds large statements while their chunks arrive, and large replies while clients fetch their chunks
 * (wire_chunk.h). Pure: no I/O and no clock.
 *
 * Messages are kept apart from branches: a first statement has no branch yet, and a branch that only read may
 * be forgotten before its rows have arrived. Nothing waits for room. If the chunk store is full, a message is
 * sent in one piece.
 *
 * `owner` is the client's name, "" without encryption. A client sees only its own messages.
 */
#ifndef ASSENT_PARTICIPANT_AGENT_CHUNKS_H
#define ASSENT_PARTICIPANT_AGENT_CHUNKS_H

#include "libtx/shared/protocol/wire_chunk.h"
#include "libtx/shared/util/memory.h"

enum {
    /* Limits the total size of all messages. Each exceeds CHUNK_BYTES, so this also limits their number. */
    CHUNK_STORE_BYTES = MEMORY_SHARED / 2,
    CHUNK_STORE_IDLE_MS = 60000, /* a message is dropped if its client has not asked about it for so long */
};

/* The large messages that are in transit. A zeroed struct is empty. */
struct chunk_store {
    struct stored_chunks *items;
    size_t bytes;
};

/* Stores a chunk of a statement (CHUNK_PUT), or handles a CHUNK_RUN that came before all chunks. Returns the
 * answer for the client: CHUNK_HAVE with the number of bytes stored so far, or CHUNK_FULL if there is no room.
 */
struct wire_chunk chunk_store_put(struct chunk_store *d, const char *owner, const struct wire_chunk *p,
                                  uint64_t now_ms);
/* Removes a complete statement and returns its key->total bytes, which the caller must free(). NULL: it is not
 * complete. */
uint8_t *chunk_store_take(struct chunk_store *d, const char *owner, const struct chunk_key *key);

/* Takes over a reply of key->total bytes, and empties the buffer. False: there is no room, and the buffer is
 * unchanged. */
bool chunk_store_offer(struct chunk_store *d, const char *owner, const struct chunk_key *key, struct buf *reply,
                       uint64_t now_ms);
/* Turns the CHUNK_GET request in `p` into its CHUNK_DATA answer, whose bytes are valid until the chunk store
 * changes. False: there is no such reply. */
bool chunk_store_get(struct chunk_store *d, const char *owner, struct wire_chunk *p, uint64_t now_ms);

void chunk_store_drop(struct chunk_store *d, const char *owner, const struct chunk_key *key);
/* Drops the messages that have been idle for CHUNK_STORE_IDLE_MS. A `now_ms` of UINT64_MAX drops all. */
void chunk_store_expire(struct chunk_store *d, uint64_t now_ms);

#endif
