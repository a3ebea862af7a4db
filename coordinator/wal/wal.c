/* wal: queues appended entries, and runs the log's disk tasks, which wal_internal.h describes. */
#include "coordinator/wal/wal.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "coordinator/wal/wal_internal.h"
#include "libtx/shared/util/crash_point.h"

static void start_write(struct wal *w);
static void wal_install_when_idle(struct wal *w);
static void close_if_idle(struct wal *w);

/* Reports the first error and marks the log as failed. Later errors are ignored. */
static void wal_fail(struct wal *w, const struct tx_error *e)
{
    if (w->failed)
        return;
    w->failed = true;
    w->callbacks.failed(w->callbacks.ctx, e);
}

/* Continues a pending installation or close. Every task calls this when it ends. */
static void task_ended(struct wal *w)
{
    wal_install_when_idle(w);
    close_if_idle(w);
}

int wal_set_vote(struct wal *w, uint64_t term, uint64_t vote, struct tx_error *e)
{
    int rc = wal_store_set_vote(&w->store, term, vote, e);

    if (rc != 0)
        w->failed = true;
    return rc;
}

/* Preallocating the next segment */

static void preallocate_work(uv_work_t *req)
{
    struct wal *w = req->data;

    w->preallocate.rc = wal_store_make(&w->store, w->preallocate.segment.sequence, &w->preallocate.segment,
                                       &w->preallocate.error);
}

static void preallocate_done(uv_work_t *req, int status)
{
    struct wal *w = req->data;

    assert(status == 0);
    w->preallocate.running = false;
    if (w->preallocate.rc != 0) {
        err_wrap(&w->preallocate.error, w->preallocate.rc, "prepare a log file");
        wal_fail(w, &w->preallocate.error);
    } else {
        w->log.next = w->preallocate.segment;
        start_write(w);
    }
    task_ended(w);
}

/* Starts to preallocate the next segment, but not while the previous one lacks its end frame. Recovery refuses
 * a log in which two segments follow one that has no end frame. */
static void start_preallocate(struct wal *w)
{
    if (w->preallocate.running || w->write.ended.fd >= 0 || w->log.next.fd >= 0 || w->failed || w->closing)
        return;
    if (w->install.wanted || w->install.running)
        return;
    w->preallocate.running = true;
    w->preallocate.req.data = w;
    w->preallocate.segment.sequence = w->log.current.sequence + 1;
    uv_queue_work(w->loop, &w->preallocate.req, preallocate_work, preallocate_done);
}

/* Writing */

static int write_error(struct wal *w, const struct wal_segment *s, struct tx_error *e)
{
    char name[WAL_DIR_NAME_SIZE];

    wal_dir_name(name, WAL_SEGMENT_PREFIX, s->sequence);
    return wal_dir_error(&w->store.dir, name, e);
}

/* Ends the full segment. Its end frame is synced before the next segment gets its first frame. So a frame in
 * the next segment proves that the full one was ended. */
static int write_end_frame(struct wal *w, struct frame_write *task)
{
    uint8_t end[WAL_FORMAT_FRAME + WAL_FORMAT_BLANK];

    wal_format_put_frame(end, NULL, 0, task->first_index, task->ended.salt, task->ended_offset);
    errno = wal_dir_pwrite(task->ended.fd, end, sizeof end, task->ended_offset);
    if (errno != 0 || fdatasync(task->ended.fd) != 0)
        return write_error(w, &task->ended, &task->error);
    task->forced++;
    return 0;
}

static int reserve_frame(struct frame_write *task)
{
    size_t need = WAL_FORMAT_FRAME + WAL_FORMAT_BLANK;
    uint8_t *grown;

    for (size_t i = 0; i < task->n; i++)
        need += wal_format_entry_size(task->entries[i].len);
    if (need <= task->frame_cap)
        return 0;
    grown = realloc(task->frame, need + need / 2);
    if (grown == NULL)
        return err_set(&task->error, TX_ENOMEM, "no memory for a log write of %zu bytes", need);
    task->frame = grown;
    task->frame_cap = need + need / 2;
    return 0;
}

static uint64_t clock_ns(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000000 + (uint64_t)t.tv_nsec;
}

static void write_work(uv_work_t *req)
{
    struct wal *w = req->data;
    struct frame_write *task = &w->write;
    uint64_t start = clock_ns();

    task->forced = 0;
    task->rc = reserve_frame(task);
    if (task->rc == 0 && task->ended.fd >= 0)
        task->rc = write_end_frame(w, task);
    if (task->rc != 0)
        return;
    task->frame_size = wal_format_put_frame(task->frame, task->entries, (uint32_t)task->n, task->first_index,
                                            task->segment.salt, task->offset);
    crash_point(CRASH_COORD_BEFORE_WRITE);
    errno = wal_dir_pwrite(task->segment.fd, task->frame, task->frame_size + WAL_FORMAT_BLANK, task->offset);
    if (errno != 0) {
        task->rc = write_error(w, &task->segment, &task->error);
        return;
    }
    crash_point(CRASH_COORD_WRITTEN);
    if (fdatasync(task->segment.fd) != 0) {
        task->rc = write_error(w, &task->segment, &task->error);
        return;
    }
    task->forced++;
    task->took_ns = clock_ns() - start;
    crash_point(CRASH_COORD_SYNCED);
}

/* Updates the log's state after a write. */
static void complete_write(struct wal *w)
{
    struct frame_write *task = &w->write;

    w->log.offset = task->offset + task->frame_size;
    w->log.last_index = task->first_index + task->n - 1;
    if (w->log.first_index == 0)
        w->log.first_index = task->first_index;
    w->log.segments[w->log.n - 1].last_index = w->log.last_index;
    w->average_write_ns =
        w->average_write_ns == 0 ? task->took_ns : (7 * w->average_write_ns + task->took_ns) / 8;
    w->forced_writes += task->forced;
    w->forced_ns += task->took_ns;
}

static void write_done(uv_work_t *req, int status)
{
    struct wal *w = req->data;
    uint64_t valid = w->write.valid_last;

    assert(status == 0);
    w->write.running = false;
    wal_segment_close(&w->write.ended);
    if (w->write.rc != 0) {
        wal_fail(w, &w->write.error);
    } else {
        complete_write(w);
        /* Start the next write first, so that the disk works while the entries are applied. */
        start_write(w);
        if (!w->failed)
            w->callbacks.persisted(w->callbacks.ctx, valid);
        start_preallocate(w);
    }
    task_ended(w);
}

static void write_in_loop(uv_idle_t *in_loop)
{
    struct wal *w = in_loop->data;

    uv_idle_stop(in_loop);
    write_work(&w->write.req);
    write_done(&w->write.req, 0);
}

static void start_in_loop(struct wal *w)
{
    if (w->in_loop.data == NULL)
        uv_idle_init(w->loop, &w->in_loop);
    w->in_loop.data = w;
    uv_idle_start(&w->in_loop, write_in_loop);
}

/* Returns whether the disk is fast enough for the event loop to do the next write itself. Otherwise a worker
 * thread does it. A disk that turns slow blocks the loop once before the average shows it. */
static bool may_write_in_loop(const struct wal *w)
{
    return w->average_write_ns != 0 && w->average_write_ns <= w->in_loop_ns && w->write.ended.fd < 0;
}

/* Returns how many entries of the queue fit into one frame in the current segment. */
static size_t count_fitting(const struct wal *w)
{
    uint64_t room = wal_format_room(w->log.current.size, w->log.offset), size;
    size_t i;

    for (i = w->head; i < w->n; i++) {
        size = wal_format_entry_size(w->queue[i].len);
        if (size > room)
            break;
        room -= size;
    }
    return i - w->head;
}

/* Switches to the next segment. Returns false if it is not preallocated yet, or if memory ran out. */
static bool switch_segment(struct wal *w)
{
    struct wal_segment ended = w->log.current;
    uint64_t offset = w->log.offset;
    struct tx_error e;

    if (w->log.next.fd < 0)
        return false;
    if (wal_log_advance(&w->log, &w->log.next, &e) != 0) {
        wal_fail(w, &e);
        return false;
    }
    w->write.ended = ended;
    w->write.ended_offset = offset;
    return true;
}

/* Copies n entries from the queue into the task, because the queue may move while they are written. */
static int fill_write(struct wal *w, size_t n, struct tx_error *e)
{
    struct frame_write *task = &w->write;
    struct wal_entry *grown;

    if (n > task->cap) {
        grown = realloc(task->entries, 2 * n * sizeof *grown);
        if (grown == NULL)
            return err_set(e, TX_ENOMEM, "out of memory");
        task->entries = grown;
        task->cap = 2 * n;
    }
    memcpy(task->entries, w->queue + w->head, n * sizeof *task->entries);
    task->n = n;
    task->first_index = w->next_index;
    task->valid_last = w->next_index + n - 1;
    task->segment = w->log.current;
    task->offset = w->log.offset;
    w->next_index += n;
    w->head += n;
    if (w->head == w->n)
        w->head = w->n = 0;
    return 0;
}

static void start_write(struct wal *w)
{
    struct tx_error e;
    size_t n;

    if (w->write.running || w->install.running || w->failed || w->closing || w->head == w->n)
        return;
    n = count_fitting(w);
    if (n == 0) {
        if (!switch_segment(w)) {
            start_preallocate(w);
            return;
        }
        n = count_fitting(w);
    }
    if (fill_write(w, n, &e) != 0) {
        wal_fail(w, &e);
        return;
    }
    w->write.running = true;
    w->write.req.data = w;
    if (may_write_in_loop(w))
        start_in_loop(w);
    else
        uv_queue_work(w->loop, &w->write.req, write_work, write_done);
}

static int enqueue(struct wal *w, const struct wal_entry *entries, size_t n, struct tx_error *e)
{
    struct wal_entry *grown;

    if (w->head > 0) {
        memmove(w->queue, w->queue + w->head, (w->n - w->head) * sizeof *w->queue);
        w->n -= w->head;
        w->head = 0;
    }
    if (w->n + n > w->cap) {
        grown = realloc(w->queue, 2 * (w->n + n) * sizeof *grown);
        if (grown == NULL)
            return err_set(e, TX_ENOMEM, "out of memory");
        w->queue = grown;
        w->cap = 2 * (w->n + n);
    }
    memcpy(w->queue + w->n, entries, n * sizeof *entries);
    w->n += n;
    return 0;
}

/* Drops the entries that were appended from `index` on. If they are in flight or on disk, the next frame
 * replaces them: see recover.h. */
static void replace_from(struct wal *w, uint64_t index)
{
    if (index >= w->next_index) {
        w->n = w->head + (size_t)(index - w->next_index);
        return;
    }
    w->head = w->n = 0;
    w->next_index = index;
    if (w->write.running && w->write.valid_last >= index)
        w->write.valid_last = index - 1;
}

int wal_append(struct wal *w, uint64_t index, const struct wal_entry *entries, size_t n, struct tx_error *e)
{
    int rc;

    assert(index > w->snapshot_index && index <= w->next_index + (w->n - w->head));
    assert(!w->install.wanted && !w->install.running);
    if (index < w->next_index + (w->n - w->head))
        replace_from(w, index);
    rc = enqueue(w, entries, n, e);
    if (rc == 0)
        start_write(w);
    return rc;
}

uint32_t wal_max_entry(const struct wal *w)
{
    uint64_t room = wal_format_room(w->store.segment_bytes, WAL_FORMAT_FIRST) - WAL_FORMAT_ENTRY;

    return room > INT32_MAX ? INT32_MAX : (uint32_t)room;
}

int wal_bootstrap(struct wal *w, const struct wal_entry *entry, struct tx_error *e)
{
    int rc;

    assert(w->log.last_index == 0 && entry->len <= wal_max_entry(w));
    rc = enqueue(w, entry, 1, e);
    if (rc == 0)
        rc = fill_write(w, 1, e);
    if (rc != 0)
        return rc;
    w->write.req.data = w;
    write_work(&w->write.req);
    if (w->write.rc != 0) {
        w->failed = true;
        return err_set(e, w->write.rc, "%s", w->write.error.msg);
    }
    complete_write(w);
    return 0;
}

void wal_get_counters(const struct wal *w, struct wal_counters *out)
{
    out->forced_writes = w->forced_writes;
    out->forced_ns = w->forced_ns;
    out->disk_bytes = w->store.disk_bytes;
}

/* Storing a snapshot beside the log */

static void snapshot_work(uv_work_t *req)
{
    struct wal *w = req->data;
    struct snapshot_saving *task = &w->snap;

    task->rc = snapshot_write(&w->store.dir, w->store.identity.group, &task->snapshot, &task->error);
    if (task->rc == 0)
        task->rc = wal_store_drop(&w->store, task->snapshot.index, task->first, &task->error);
    if (task->rc == 0)
        task->rc = snapshot_remove_older(&w->store.dir, task->snapshot.index, &task->error);
    if (task->rc == 0)
        task->rc = wal_dir_sync(&w->store.dir, &task->error);
}

static void forget_segments(struct wal_log *log, uint64_t first)
{
    size_t gone = 0;

    while (log->segments[gone].sequence < first)
        gone++;
    log->n -= gone;
    memmove(log->segments, log->segments + gone, log->n * sizeof *log->segments);
}

static void snapshot_done(uv_work_t *req, int status)
{
    struct wal *w = req->data;
    struct snapshot stored = w->snap.snapshot;

    assert(status == 0);
    /* Reset the task first, because the callback may start the next snapshot. */
    snapshot_init(&w->snap.snapshot);
    w->snap.running = false;
    if (w->snap.rc != 0) {
        err_wrap(&w->snap.error, w->snap.rc, "snapshot");
        wal_fail(w, &w->snap.error);
    } else {
        forget_segments(&w->log, w->snap.first);
        w->snapshot_index = stored.index;
        w->callbacks.snapshotted(w->callbacks.ctx, &stored);
    }
    snapshot_release(&stored);
    task_ended(w);
}

bool wal_snapshot(struct wal *w, struct snapshot *s, uint64_t keep)
{
    size_t i = 0;

    if (w->snap.running || w->install.wanted || w->install.running || w->failed || w->closing)
        return false;
    while (i + 1 < w->log.n && w->log.segments[i].last_index < keep)
        i++;
    w->snap.first = w->log.segments[i].sequence;
    w->snap.snapshot = *s;
    snapshot_init(s);
    w->snap.running = true;
    w->snap.req.data = w;
    uv_queue_work(w->loop, &w->snap.req, snapshot_work, snapshot_done);
    return true;
}

/* Replacing the log by a snapshot */

/* The change of the metadata is the point of no return. If a crash comes before it, the old log is valid, and
 * the incoming file is a leftover. After it, the old segments are leftovers. */
static void install_work(uv_work_t *req)
{
    struct wal *w = req->data;
    struct installation *task = &w->install;

    task->rc = snapshot_write_incoming(&w->store.dir, task->index, &task->file, &task->error);
    if (task->rc == 0)
        task->rc = wal_store_replace(&w->store, task->index, &task->segment, &task->error);
    if (task->rc == 0)
        task->rc = snapshot_publish_incoming(&w->store.dir, task->index, &task->error);
    if (task->rc == 0)
        task->rc = snapshot_remove_older(&w->store.dir, task->index, &task->error);
    if (task->rc == 0)
        task->rc = wal_dir_sync(&w->store.dir, &task->error);
}

static int use_new_log(struct wal *w, struct tx_error *e)
{
    struct wal_log *log = &w->log;

    wal_segment_close(&w->write.ended);
    wal_segment_close(&log->current);
    wal_segment_close(&log->next);
    log->n = 0;
    log->first_index = 0;
    log->last_index = w->snapshot_index = w->install.index;
    w->next_index = log->last_index + 1;
    return wal_log_advance(log, &w->install.segment, e);
}

static void install_done(uv_work_t *req, int status)
{
    struct wal *w = req->data;
    struct installation *task = &w->install;

    assert(status == 0);
    task->running = false;
    buf_release(&task->file);
    if (task->rc == 0)
        task->rc = use_new_log(w, &task->error);
    if (task->rc != 0) {
        wal_segment_close(&task->segment);
        err_wrap(&task->error, task->rc, "snapshot from the leader");
        wal_fail(w, &task->error);
    } else {
        w->callbacks.installed(w->callbacks.ctx, task->index);
    }
    task_ended(w);
}

/* Starts a pending wal_install() if no conflicting task is running. */
static void wal_install_when_idle(struct wal *w)
{
    struct installation *task = &w->install;

    if (!task->wanted || w->write.running || w->preallocate.running || w->snap.running || w->failed ||
        w->closing)
        return;
    task->wanted = false;
    task->running = true;
    task->segment.fd = -1;
    task->req.data = w;
    uv_queue_work(w->loop, &task->req, install_work, install_done);
}

void wal_install(struct wal *w, uint64_t index, struct buf *file)
{
    struct installation *task = &w->install;

    assert(!task->wanted && !task->running);
    w->head = w->n = 0;
    if (w->write.running && w->write.valid_last >= w->write.first_index)
        w->write.valid_last = w->write.first_index - 1;
    task->index = index;
    task->file = *file;
    buf_init(file);
    task->wanted = true;
    wal_install_when_idle(w);
}

/* Reading a snapshot */

static void read_work(uv_work_t *req)
{
    struct wal *w = req->data;
    struct snapshot_reading *task = &w->read;

    task->rc = snapshot_read(&w->store.dir, task->index, &task->data, &task->len, &task->error);
}

static void read_done(uv_work_t *req, int status)
{
    struct wal *w = req->data;
    struct snapshot_reading *task = &w->read;

    assert(status == 0);
    task->running = false;
    if (task->rc != 0)
        wal_fail(w, &task->error);
    else if (!w->closing)
        w->callbacks.read(w->callbacks.ctx, task->index, task->data, task->len);
    else
        free(task->data);
    task->data = NULL;
    task_ended(w);
}

bool wal_read_snapshot(struct wal *w)
{
    struct snapshot_reading *task = &w->read;

    if (task->running || w->snapshot_index == 0 || w->failed || w->closing)
        return false;
    task->running = true;
    task->index = w->snapshot_index;
    task->data = NULL;
    task->req.data = w;
    uv_queue_work(w->loop, &task->req, read_work, read_done);
    return true;
}

/* Saving the watermarks */

#define WATERMARKS_NAME "watermarks"
#define WATERMARKS_TMP WATERMARKS_NAME ".tmp"

/* Reports only a failed sync of the directory, because the kernel may not report that error again to a task
 * that depends on it. */
static void watermarks_work(uv_work_t *req)
{
    struct wal *w = req->data;
    struct watermarks_saving *task = &w->watermarks;

    task->rc = 0;
    if (wal_dir_write(&w->store.dir, WATERMARKS_TMP, task->file.data, task->file.len, NULL) == 0 &&
        wal_dir_rename(&w->store.dir, WATERMARKS_TMP, WATERMARKS_NAME, NULL) == 0)
        task->rc = wal_dir_sync(&w->store.dir, &task->error);
}

static void start_watermarks(struct wal *w);

static void watermarks_done(uv_work_t *req, int status)
{
    struct wal *w = req->data;

    assert(status == 0);
    w->watermarks.running = false;
    buf_release(&w->watermarks.file);
    if (w->watermarks.rc != 0)
        wal_fail(w, &w->watermarks.error);
    start_watermarks(w);
    task_ended(w);
}

static void start_watermarks(struct wal *w)
{
    struct watermarks_saving *task = &w->watermarks;

    if (task->running || task->next.len == 0 || w->failed)
        return;
    task->file = task->next;
    buf_init(&task->next);
    task->running = true;
    task->req.data = w;
    uv_queue_work(w->loop, &task->req, watermarks_work, watermarks_done);
}

void wal_save_watermarks(struct wal *w, struct buf *file)
{
    assert(!w->closing);
    buf_release(&w->watermarks.next);
    w->watermarks.next = *file;
    buf_init(file);
    start_watermarks(w);
}

bool wal_is_saving_watermarks(const struct wal *w)
{
    return w->watermarks.running;
}

uint8_t *wal_read_watermarks(struct wal *w, size_t *len)
{
    uint8_t *data;

    (void)wal_dir_read(&w->store.dir, WATERMARKS_NAME, &data, len, NULL);
    return data;
}

/* Opening and closing */

/* The log must begin where the snapshot ends, or earlier. It must also reach as far as the snapshot, which
 * was made from it. */
static int check_snapshot_meets_log(struct wal *w, const struct snapshot *s, struct tx_error *e)
{
    char name[WAL_DIR_NAME_SIZE];

    wal_dir_name(name, WAL_SEGMENT_PREFIX, w->store.meta.first_segment);
    if (w->log.first_index > s->index + 1)
        return wal_dir_damaged(&w->store.dir, name, "entries between the snapshot and this file are missing",
                               e);
    if (w->log.last_index < s->index)
        return wal_dir_damaged(&w->store.dir, name, "the log ends before its snapshot", e);
    return 0;
}

static int open_files(struct wal *w, struct wal_state *state, struct tx_error *e)
{
    struct wal_store *store = &w->store;
    int rc;

    snapshot_init(&state->snapshot);
    if (store->identity.group == 0)
        return 0;
    rc = snapshot_open(&store->dir, store->identity.group, store->meta.snapshot_index, &state->snapshot, e);

    if (rc == 0)
        rc = wal_recover(&store->dir, &store->meta, w->callbacks.recovered, w->callbacks.ctx, &w->log, e);
    if (rc == 0)
        rc = check_snapshot_meets_log(w, &state->snapshot, e);
    if (rc == 0)
        rc = wal_store_begin(store, &w->log, e);
    state->identity = store->identity;
    state->term = store->meta.term;
    state->vote = store->meta.vote;
    state->guest = store->meta.guest;
    state->first_index = w->log.first_index;
    state->last_index = w->log.last_index;
    w->next_index = w->log.last_index + 1;
    w->snapshot_index = state->snapshot.index;
    return rc;
}

int wal_create(struct wal *w, struct wal_identity *identity, bool guest, struct tx_error *e)
{
    int rc = wal_store_create(&w->store, w->node_id, *identity, guest, e);

    assert(w->log.n == 0);
    *identity = w->store.identity;
    if (rc == 0)
        rc = wal_store_begin(&w->store, &w->log, e);
    w->next_index = 1;
    if (rc != 0)
        w->failed = true;
    return rc;
}

static void wal_free(struct wal *w)
{
    wal_log_release(&w->log);
    wal_segment_close(&w->write.ended);
    wal_store_close(&w->store);
    buf_release(&w->install.file);
    buf_release(&w->watermarks.next);
    free(w->write.entries);
    free(w->write.frame);
    free(w->queue);
    free(w);
}

int wal_open(struct wal **out, uv_loop_t *loop, const struct wal_options *options,
             const struct wal_callbacks *callbacks, struct wal_state *state, struct tx_error *e)
{
    struct wal *w = calloc(1, sizeof *w);
    int rc;

    memset(state, 0, sizeof *state);
    if (w == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    assert(options->segment_bytes >= WAL_FORMAT_MIN_SEGMENT &&
           options->segment_bytes <= WAL_FORMAT_MAX_SEGMENT);
    w->loop = loop;
    w->callbacks = *callbacks;
    w->node_id = options->node_id;
    w->in_loop_ns = (uint64_t)options->in_loop_us * 1000;
    w->log.current.fd = w->log.next.fd = w->write.ended.fd = -1;
    rc = wal_store_open(&w->store, options->dir, options->node_id, options->segment_bytes & ~(size_t)4095, e);
    if (rc != 0) {
        free(w);
        return rc;
    }
    rc = open_files(w, state, e);
    if (rc != 0) {
        snapshot_release(&state->snapshot);
        wal_free(w);
        return rc;
    }
    *out = w;
    return 0;
}

static void complete_close(struct wal *w)
{
    void (*closed)(void *) = w->closed;
    void *arg = w->closed_arg;

    wal_free(w);
    closed(arg);
}

static void on_in_loop_closed(uv_handle_t *in_loop)
{
    complete_close(in_loop->data);
}

static void close_if_idle(struct wal *w)
{
    struct tx_error e;

    if (!w->closing || w->gone || w->write.running || w->preallocate.running || w->snap.running)
        return;
    if (w->install.running || w->read.running || w->watermarks.running)
        return;
    if (!w->failed && w->store.identity.group != 0 && wal_store_seal(&w->store, &w->log, &e) != 0)
        wal_fail(w, &e);
    w->gone = true;
    if (w->in_loop.data != NULL)
        uv_close((uv_handle_t *)&w->in_loop, on_in_loop_closed);
    else
        complete_close(w);
}

void wal_close(struct wal *w, void (*closed)(void *arg), void *arg)
{
    w->closing = true;
    w->closed = closed;
    w->closed_arg = arg;
    close_if_idle(w);
}
