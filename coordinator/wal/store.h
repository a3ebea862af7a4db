/* store: what the log's threads share: the metadata, the spare files, and which segments make up the log.
 * Every change is durable in the metadata before it takes effect. */
#ifndef ASSENT_WAL_STORE_H
#define ASSENT_WAL_STORE_H

#include <stdatomic.h>
#include <stdint.h>
#include <uv.h>

#include "coordinator/wal/meta.h"
#include "coordinator/wal/recover.h"
#include "coordinator/wal/segments.h"

struct wal_store {
    struct wal_dir dir;
    struct wal_identity identity;
    uint64_t segment_bytes;
    uv_mutex_t lock;
    /* A copy of the metadata on disk. `lock` guards it once worker threads run. */
    struct wal_meta meta;
    struct wal_spares spares;        /* guarded by `lock` once worker threads run */
    atomic_uint_fast64_t disk_bytes; /* total size of all segments */
};

/* Locks the directory and reads the metadata. If there is none, s->identity is 0. TX_EINVAL: the directory
 * belongs to another node. TX_ECORRUPT, TX_EIO, TX_EBUSY, TX_ENOMEM. After an error nothing stays open. */
int wal_store_open(struct wal_store *s, const char *path, uint64_t node_id, uint64_t segment_bytes,
                   struct tx_error *e);
/* Writes the first metadata of an empty directory, with term 1. Fields of the identity that are 0 get random
 * values. TX_ECORRUPT: the directory has files of a log. Other errors: TX_EIO, TX_ENOMEM. */
int wal_store_create(struct wal_store *s, uint64_t node_id, struct wal_identity identity, bool guest,
                     struct tx_error *e);
void wal_store_close(struct wal_store *s);

/* Prepares the log for writing after recovery: removes the mark of a clean end, finds the spare files, and
 * creates a segment if there is none. */
int wal_store_begin(struct wal_store *s, struct wal_log *log, struct tx_error *e);
/* Records a clean shutdown, and where the log ends. At the next start even a bad last frame then counts as
 * damage. */
int wal_store_seal(struct wal_store *s, const struct wal_log *log, struct tx_error *e);

int wal_store_set_vote(struct wal_store *s, uint64_t term, uint64_t vote, struct tx_error *e);
/* Creates segment `sequence` and adds it to the log. Any thread may call it. */
int wal_store_make(struct wal_store *s, uint64_t sequence, struct wal_segment *out, struct tx_error *e);
/* Makes the log start with segment `first`, and turns older segments into spare files. The snapshot of this
 * index must be durable. Any thread may call it. */
int wal_store_drop(struct wal_store *s, uint64_t snapshot_index, uint64_t first, struct tx_error *e);
/* Replaces the whole log by the snapshot of this index, which is durable. A new segment becomes the only one,
 * and all others become spare files. Any thread may call it. */
int wal_store_replace(struct wal_store *s, uint64_t snapshot_index, struct wal_segment *out,
                      struct tx_error *e);

#endif
