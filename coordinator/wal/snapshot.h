/* snapshot: snapshot files. Each has the whole state at one log index, and a checksum.
 *
 * A file "snapshot-<index>" is complete and durable, because it is written under another name first. If a
 * follower is too far behind, the leader sends it the bytes of the file. The follower stores them as
 * "incoming-<index>" until they replace the follower's log. */
#ifndef ASSENT_WAL_SNAPSHOT_H
#define ASSENT_WAL_SNAPSHOT_H

#include <stddef.h>
#include <stdint.h>

#include "coordinator/wal/data_dir.h"
#include "libtx/shared/util/buf.h"

#define SNAPSHOT_PREFIX "snapshot-"
#define SNAPSHOT_INCOMING_PREFIX "incoming-"

struct snapshot {
    uint64_t index, term;  /* identify the last entry that the snapshot covers; index 0: no snapshot */
    uint64_t config_index; /* the log index of the group's configuration */
    struct buf config;     /* the group's configuration, as the replicated log encodes it */
    struct buf data;       /* the serialized ledger */
};

void snapshot_init(struct snapshot *s);
void snapshot_release(struct snapshot *s);

/* Writes the file and syncs it. Crash points: COORD_SNAPSHOT_WRITTEN, COORD_SNAPSHOT_RENAMED. Errors: TX_EIO,
 * TX_ENOMEM. */
int snapshot_write(const struct wal_dir *d, uint64_t group, const struct snapshot *s, struct tx_error *e);

/* Reads a file's bytes. The caller must free *data. It is NULL if there is no such file. TX_EIO, TX_ENOMEM. */
int snapshot_read(const struct wal_dir *d, uint64_t index, uint8_t **data, size_t *len, struct tx_error *e);
/* Decodes a file's bytes into *s, which it initialises. TX_ECORRUPT: the bytes are damaged, or belong to
 * another group. Other errors: TX_ENOMEM. */
int snapshot_decode(const uint8_t *data, size_t len, uint64_t group, struct snapshot *s);

/* Writes the bytes of a snapshot from the leader and syncs them. Crash point: COORD_SNAPSHOT_WRITTEN. May
 * return TX_EIO. */
int snapshot_write_incoming(const struct wal_dir *d, uint64_t index, const struct buf *file,
                            struct tx_error *e);
/* Gives an incoming snapshot its final name. The log's metadata must name it already. */
int snapshot_publish_incoming(const struct wal_dir *d, uint64_t index, struct tx_error *e);

/* Reads the newest snapshot. It must be undamaged and not older than index `needed`. An older one is no
 * substitute, because the entries after it may be gone. If the needed one is still "incoming", it gets its
 * final name. If there is no snapshot and none is needed, s->index is 0. Removes older snapshots and unfinished
 * files. Returns TX_ECORRUPT, TX_EIO or TX_ENOMEM on failure. */
int snapshot_open(const struct wal_dir *d, uint64_t group, uint64_t needed, struct snapshot *s,
                  struct tx_error *e);

/* Removes all snapshots that are older than `index`. Does not sync the directory. */
int snapshot_remove_older(const struct wal_dir *d, uint64_t index, struct tx_error *e);

#endif
