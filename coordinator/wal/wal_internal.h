/* wal_internal: the state of an open log, for wal.c and its tests.
 *
 * Six kinds of tasks run in the thread pool, at most one of each kind at a time: writing entries,
 * preallocating the next segment, storing a snapshot and removing what it makes obsolete, installing the
 * leader's snapshot, reading a snapshot, and saving the watermarks. The write owns the current segment while it
 * runs. An installation waits for the first three, and none of those starts meanwhile. The tasks share the
 * metadata file and the spare files, which the store's lock protects. Everything else belongs to the event
 * loop's thread. */
#ifndef ASSENT_WAL_WAL_INTERNAL_H
#define ASSENT_WAL_WAL_INTERNAL_H

#include "coordinator/wal/store.h"
#include "coordinator/wal/wal.h"

struct frame_write {
    uv_work_t req;
    bool running;
    struct wal_segment ended; /* a full segment whose end frame must be written first; fd -1: none */
    uint64_t ended_offset;
    struct wal_segment segment;
    uint64_t offset, first_index;
    /* The last index of this write that is still valid. It goes down if entries are replaced meanwhile. */
    uint64_t valid_last;
    struct wal_entry *entries;
    size_t n, cap;
    uint8_t *frame; /* the encoded frame; the next write reuses the buffer */
    size_t frame_cap, frame_size;
    unsigned forced;  /* number of syncs */
    uint64_t took_ns; /* duration of the write and its sync */
    int rc;
    struct tx_error error;
};

struct preallocation {
    uv_work_t req;
    bool running;
    struct wal_segment segment;
    int rc;
    struct tx_error error;
};

struct snapshot_saving {
    uv_work_t req;
    bool running;
    struct snapshot snapshot;
    uint64_t first; /* the first segment that is still needed after the snapshot */
    int rc;
    struct tx_error error;
};

struct installation {
    uv_work_t req;
    bool wanted, running; /* `wanted` is set while the installation waits for other tasks to end */
    uint64_t index;
    struct buf file;
    struct wal_segment segment;
    int rc;
    struct tx_error error;
};

struct snapshot_reading {
    uv_work_t req;
    bool running;
    uint64_t index;
    uint8_t *data;
    size_t len;
    int rc;
    struct tx_error error;
};

struct watermarks_saving {
    uv_work_t req;
    bool running;
    struct buf file, next; /* `next` is empty unless it waits for the running task */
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

    struct frame_write write;
    uv_idle_t in_loop; /* runs a write on the event loop instead of in the thread pool */
    /* average_write_ns is the moving average of the write time, or 0 if unknown. While it is at most
     * in_loop_ns, writes run on the event loop. */
    uint64_t average_write_ns, in_loop_ns;
    struct preallocation preallocate;
    struct snapshot_saving snap;
    struct installation install;
    struct snapshot_reading read;
    struct watermarks_saving watermarks;
    bool failed, closing, gone;
    void (*closed)(void *arg);
    void *closed_arg;
};

#endif
