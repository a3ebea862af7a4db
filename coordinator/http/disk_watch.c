/* disk_watch: see disk_watch.h. */
#include "coordinator/http/disk_watch.h"

#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "coordinator/wal/snapshot.h"

enum { DISK_WATCH_MS = 1000 };

static void disk_measure(uv_work_t *work)
{
    struct disk_watch *w = work->data;
    char name[WAL_DIR_NAME_SIZE], path[PATH_MAX];
    struct statvfs fs = {0};
    struct stat snapshot = {0};

    w->measured.knows_space = statvfs(w->data_dir, &fs) == 0;
    w->measured.free_bytes = (uint64_t)fs.f_bavail * fs.f_frsize;
    w->measured.size_bytes = (uint64_t)fs.f_blocks * fs.f_frsize;
    wal_dir_name(name, SNAPSHOT_PREFIX, w->snapshot_index);
    snprintf(path, sizeof path, "%s/%s", w->data_dir, name);
    w->measured.knows_snapshot = w->snapshot_index == 0 || stat(path, &snapshot) == 0;
    w->measured.snapshot_bytes = (uint64_t)snapshot.st_size;
}

static void on_disk_measured(uv_work_t *work, int status)
{
    struct disk_watch *w = work->data;

    (void)status;
    w->usage = w->measured;
    w->is_measuring = false;
}

static void on_disk_timer(uv_timer_t *timer)
{
    struct disk_watch *w = timer->data;
    struct replog_status log;

    if (w->is_measuring)
        return;
    replog_get_status(w->replog, &log);
    w->snapshot_index = log.snapshot_index;
    w->is_measuring = uv_queue_work(timer->loop, &w->work, disk_measure, on_disk_measured) == 0;
}

void disk_watch_start(struct disk_watch *w, uv_loop_t *loop, const char *data_dir, const struct replog *replog)
{
    *w = (struct disk_watch){.data_dir = data_dir, .replog = replog};
    uv_timer_init(loop, &w->timer);
    w->timer.data = w->work.data = w;
    uv_timer_start(&w->timer, on_disk_timer, 0, DISK_WATCH_MS);
}

void disk_watch_stop(struct disk_watch *w)
{
    uv_close((uv_handle_t *)&w->timer, NULL);
}
