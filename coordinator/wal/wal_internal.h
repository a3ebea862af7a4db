/* wal_internal: the log on disk, for its two files: wal.c writes entries, wal_snapshot.c handles snapshots.
 *
 * Several kinds of work run in the thread pool, each at most once at a time: writing, making the next segment
 * ready, storing a snapshot and removing what it makes obsolete, replacing the whole log by a snapshot, and
 * reading a snapshot. The write owns the current segment while it runs. Replacing the log waits until all the
 * others but reading have ended, and none of them starts meanwhile. The jobs share the metadata file and the
 * spare files, which the store's lock protects. Everything else belongs to the event loop's thread.
 */
#ifndef ASSENT_WAL_INTERNAL_H
#define ASSENT_WAL_INTERNAL_H

#include "coordinator/wal/wal.h"
#include "coordinator/wal/wal_store.h"

struct write_job {
    uv_work_t req;
    bool running;
    struct wal_segment ended; /* this segment gets its end frame first; fd -1: none */
    uint64_t ended_offset;
    struct wal_segment segment;
    uint64_t offset, first_index;
    /* The last index that is still valid: lower than the last one written if entries were replaced
     * meanwhile. */
    uint64_t valid_last;
    struct wal_entry *entries;
    size_t n, cap;
    uint8_t *frame; /* kept for the next write */
    size_t frame_cap, frame_size;
    unsigned forced;  /* number of syncs */
    uint64_t took_ns; /* the write and its sync */
    int rc;
    struct tx_error error;
};

struct ready_job {
    uv_work_t req;
    bool running;
    struct wal_segment segment;
    int rc;
    struct tx_error error;
};

struct snapshot_job {
    uv_work_t req;
    bool running;
    struct snapshot snapshot;
    uint64_t first; /* the first segment that is still needed after the snapshot */
    int rc;
    struct tx_error error;
};

struct install_job {
    uv_work_t req;
    bool wanted, running; /* wanted: waits until the other work has ended */
    uint64_t index;
    struct buf file;
    struct wal_segment segment;
    int rc;
    struct tx_error error;
};

struct read_job {
    uv_work_t req;
    bool running;
    uint64_t index;
    uint8_t *data;
    size_t len;
    int rc;
    struct tx_error error;
};

struct wal {
    uv_loop_t *loop;
    struct wal_callbacks callbacks;
    struct wal_store store;

    struct wal_log log;
    struct wal_entry *queue; /* entries that are appended and not in flight: [head, n) */
    size_t head, n, cap;
    uint64_t next_index; /* the index of queue[head] */
    uint64_t forced_writes, forced_ns;
    uint64_t node_id;
    uint64_t snapshot_index; /* the newest snapshot that is durable */

    struct write_job write;
    uv_idle_t here; /* a write that the event loop makes itself */
    /* pace_ns: how long writes took lately; 0: unknown. The loop writes itself if that is at most
     * in_loop_ns. */
    uint64_t pace_ns, in_loop_ns;
    struct ready_job ready;
    struct snapshot_job snap;
    struct install_job install;
    struct read_job read;
    bool failed, closing, gone;
    void (*closed)(void *arg);
    void *closed_arg;
};

/* Reports the first error and marks the log as failed. Later errors are ignored. */
void wal_fail(struct wal *w, const struct tx_error *e);
/* Starts what waited for the end of a job. Every job calls it when it has ended. */
void wal_work_ended(struct wal *w);

/* Starts a wanted replacement of the log if the other work has ended. In wal_snapshot.c. */
void wal_install_when_idle(struct wal *w);

#endif
