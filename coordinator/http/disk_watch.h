/* disk_watch: measures the data directory once a second. It uses libuv's threads, because a file system may
 * take long to answer. */
#ifndef ASSENT_DISK_WATCH_H
#define ASSENT_DISK_WATCH_H

#include <uv.h>

#include "coordinator/raft/replog.h"

struct disk_usage {
    bool knows_space, knows_snapshot;
    uint64_t free_bytes, size_bytes, snapshot_bytes;
};

struct disk_watch {
    struct disk_usage usage; /* the newest result */
    const char *data_dir;
    const struct replog *replog;
    uv_timer_t timer;
    uv_work_t work;
    bool is_measuring; /* while this is true, a worker thread owns the fields below */
    uint64_t snapshot_index;
    struct disk_usage measured;
};

/* `w` and `data_dir` must exist until the loop has ended, and `replog` until disk_watch_stop(). */
void disk_watch_start(struct disk_watch *w, uv_loop_t *loop, const char *data_dir, const struct replog *replog);
void disk_watch_stop(struct disk_watch *w);

#endif
