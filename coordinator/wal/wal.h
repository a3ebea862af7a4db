/* wal: the log on disk.
 *
 * One write is in flight at a time. Entries that are appended meanwhile go into the next one, so writes are
 * shared without a timer. Everything that waits for the disk runs in libuv's thread pool (but see
 * in_loop_us). The log consists of segments, files that are preallocated before they are needed:
 *
 *   spare ──preallocate─▶ next ──full──▶ current ──end frame──▶ old ──snapshot──▶ spare
 *
 * If a node gets a snapshot from the leader, that replaces all segments, and a new segment becomes the
 * current one.
 *
 * Any error of a write or a sync is final: `failed` is called once, and nothing is reported as persisted
 * after it.
 */
#ifndef ASSENT_WAL_WAL_H
#define ASSENT_WAL_WAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "coordinator/wal/meta.h"
#include "coordinator/wal/snapshot.h"
#include "libtx/shared/util/err.h"
#include "libtx/shared/util/wal_format.h"

struct wal;

struct wal_options {
    const char *dir;
    uint64_t node_id;
    /* The size of a log file, from WAL_FORMAT_MIN_SEGMENT to WAL_FORMAT_MAX_SEGMENT. It is rounded down to a
     * multiple of 4096. */
    size_t segment_bytes;
    /* If forced writes take no longer than this many microseconds on average, the event loop performs them
     * itself at the end of its turn. Waking a thread and being woken by it would take as long. 0: never. */
    unsigned in_loop_us;
};

/* All of these are called from the event loop, except `recovered`, which wal_open() calls. */
struct wal_callbacks {
    void *ctx;
    /* Delivers the entries on disk, in order. Their data is borrowed. If an index repeats, that entry replaces
     * the earlier one and all after it. Returns 0 or TX_ENOMEM. */
    int (*recovered)(void *ctx, uint64_t index, const struct wal_entry *entry);
    /* A write has finished, and all entries up to `index` are durable. If entries were replaced during the
     * write, the index may be lower than in the last call. */
    void (*persisted)(void *ctx, uint64_t index);
    /* The snapshot that was given to wal_snapshot() is durable. It is borrowed. */
    void (*snapshotted)(void *ctx, struct snapshot *s);
    /* The snapshot that was given to wal_install() is durable and has replaced the log. */
    void (*installed)(void *ctx, uint64_t index);
    /* The result of wal_read_snapshot(): the file's bytes, which the callee must free(). NULL: a newer
     * snapshot has replaced it meanwhile. */
    void (*read)(void *ctx, uint64_t index, uint8_t *data, size_t len);
    void (*failed)(void *ctx, const struct tx_error *e);
};

/* What wal_open() found on disk. */
struct wal_state {
    struct wal_identity identity; /* all 0: the directory is empty */
    uint64_t term, vote;
    bool guest;
    uint64_t first_index; /* the first recovered entry; 0: there are none */
    /* The last recovered entry. If there are none, 0 or the index of the snapshot that replaced the log. */
    uint64_t last_index;
    struct snapshot snapshot; /* the caller must release it; index 0: none */
};

/* Opens the log. An empty directory stays empty until wal_create(). `callbacks` is copied. TX_EINVAL: the
 * directory belongs to another node. Other errors: TX_ECORRUPT, TX_EIO, TX_EBUSY, TX_ENOMEM. */
int wal_open(struct wal **out, uv_loop_t *loop, const struct wal_options *options,
             const struct wal_callbacks *callbacks, struct wal_state *state, struct tx_error *e);

/* Creates a log of term 1 without entries in an empty directory, and waits for the disk. Fields of *identity
 * that are 0 get random values. TX_ECORRUPT: the directory has files of a log, but not its metadata. Other
 * errors: TX_EIO, TX_ENOMEM. */
int wal_create(struct wal *w, struct wal_identity *identity, bool guest, struct tx_error *e);

/* Writes entry 1 immediately and waits for the disk. */
int wal_bootstrap(struct wal *w, const struct wal_entry *entry, struct tx_error *e);

/* Appends entries starting at `index`, which must be after the last snapshot. If the log has that index
 * already, they replace its entries from there on. Their data is borrowed until `persisted` reports them. The
 * data of replaced entries stays borrowed until the next call of `persisted`. Returns 0 or TX_ENOMEM. */
int wal_append(struct wal *w, uint64_t index, const struct wal_entry *entries, size_t n, struct tx_error *e);
/* The size of the largest possible entry. */
uint32_t wal_max_entry(const struct wal *w);

/* Stores the term and the vote, and waits for the disk. No message of that term may be sent until this
 * returns. */
int wal_set_vote(struct wal *w, uint64_t term, uint64_t vote, struct tx_error *e);

/* Takes ownership of *s and stores it. Then removes older snapshots, and the segments that contain only
 * entries below `keep`. Returns false, and leaves *s to the caller, if another snapshot is being stored or
 * the log has failed. */
bool wal_snapshot(struct wal *w, struct snapshot *s, uint64_t keep);

/* Replaces the log by the snapshot of this index, once conflicting disk tasks have finished. Takes ownership of
 * the file's bytes. Until `installed` is called, nothing may be appended, and `persisted` reports nothing
 * new. */
void wal_install(struct wal *w, uint64_t index, struct buf *file);
/* Starts to read the newest snapshot's file. Returns false if one is being read already, or if there is
 * none. */
bool wal_read_snapshot(struct wal *w);

/* Takes ownership of the bytes, and replaces the file of watermarks with them in the background. They replace
 * earlier bytes that still wait for that. If the file cannot be written, as on a full disk, the old one stays.
 */
void wal_save_watermarks(struct wal *w, struct buf *file);
bool wal_is_saving_watermarks(const struct wal *w);
/* Returns that file's bytes, which the caller must free(). NULL: it is missing or unreadable. */
uint8_t *wal_read_watermarks(struct wal *w, size_t *len);

struct wal_counters {
    uint64_t forced_writes;
    uint64_t forced_ns;  /* total time of the forced writes, including their syncs */
    uint64_t disk_bytes; /* size of all segments, including spares */
};
void wal_get_counters(const struct wal *w, struct wal_counters *out);

/* Finishes what is in flight, marks the log as cleanly ended unless it has failed, and frees everything. Queued
 * entries whose write has not begun are dropped. `closed` may be called before this function returns; it is the
 * last callback. */
void wal_close(struct wal *w, void (*closed)(void *arg), void *arg);

#endif
