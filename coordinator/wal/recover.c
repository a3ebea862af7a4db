/* recover: reads the segments at start-up, cuts off an interrupted last write, and refuses a damaged log. */
#include "coordinator/wal/recover.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "libtx/shared/util/log.h"

enum {
    READ_AHEAD = 256 << 10,
    /* wal_image_has_frames() searches this many bytes exhaustively, and only samples the rest. This exceeds the
     * largest write, and the default segment size. */
    NEAR = 16 << 20,
    SAMPLE = 128 << 10,
    SAMPLE_EVERY = 8 << 20,
};

/* Reading one segment file */

void wal_image_close(struct wal_image *i)
{
    if (i->data != NULL)
        close(i->fd);
    free(i->data);
    *i = (struct wal_image){0};
}

static int read_piece(const struct wal_image *i, uint64_t from, uint64_t to, struct tx_error *e)
{
    if (wal_dir_pread(i->fd, i->data + from, to - from, from) != 0)
        return wal_dir_error(i->d, i->name, e);
    return 0;
}

/* Makes sure that everything up to `to` is in memory. */
static int read_to(struct wal_image *i, uint64_t to, struct tx_error *e)
{
    int rc;

    if (to <= i->read)
        return 0;
    to = MIN(i->size, MAX(to, i->read + READ_AHEAD));
    rc = read_piece(i, i->read, to, e);
    if (rc == 0)
        i->read = to;
    return rc;
}

int wal_image_open(struct wal_image *i, const struct wal_dir *d, uint64_t sequence, struct tx_error *e)
{
    struct stat st;

    wal_image_close(i);
    i->d = d;
    wal_dir_name(i->name, WAL_SEGMENT_PREFIX, sequence);
    i->fd = openat(d->fd, i->name, O_RDONLY | O_CLOEXEC);
    if (i->fd < 0)
        return errno == ENOENT ? 0 : wal_dir_error(d, i->name, e);
    if (fstat(i->fd, &st) != 0) {
        wal_dir_error(d, i->name, e);
        close(i->fd);
        return TX_EIO;
    }
    i->size = (uint64_t)st.st_size;
    i->data = malloc(i->size + 1); /* uses real memory only for the parts that are read */
    if (i->data == NULL) {
        close(i->fd);
        return err_set(e, TX_ENOMEM, "%s/%s: no memory for %llu bytes", d->path, i->name,
                       (unsigned long long)i->size);
    }
    return read_to(i, MIN(i->size, WAL_FORMAT_START), e);
}

int wal_image_frame(struct wal_image *i, uint64_t offset, enum wal_frame_kind *kind, struct wal_frame *f,
                    struct tx_error *e)
{
    int rc = read_to(i, MIN(i->size, offset + WAL_FORMAT_FRAME), e);

    if (rc == 0)
        rc = read_to(i, wal_format_frame_end(i->data, i->size, offset), e);
    if (rc == 0)
        *kind = wal_format_get_frame(i->data, i->size, offset, i->header.salt, f);
    return rc;
}

int wal_image_has_frames(struct wal_image *i, uint64_t offset, bool *has, struct tx_error *e)
{
    uint64_t end = MIN(i->size, offset + NEAR);
    int rc = read_to(i, end, e);

    *has = rc == 0 && wal_format_find(i->data, end, offset, i->header.salt) != 0;
    for (uint64_t at = end; rc == 0 && !*has && at < i->size; at += SAMPLE_EVERY) {
        end = MIN(i->size, at + SAMPLE);
        rc = read_piece(i, at, end, e);
        *has = rc == 0 && wal_format_find(i->data, end, at, i->header.salt) != 0;
    }
    return rc;
}

/* Recovery */

struct wal_recovery {
    const struct wal_dir *d;
    const struct wal_meta *meta;
    wal_recover_cb each;
    void *ctx;
    struct wal_log *log;
    struct tx_error *e;

    struct wal_image image;
};

static int damaged(const struct wal_recovery *r, const char *what)
{
    return wal_dir_damaged(r->d, r->image.name, what, r->e);
}

static int damaged_at(const struct wal_recovery *r, uint64_t offset, const char *what)
{
    char text[96];

    snprintf(text, sizeof text, "damaged at offset %" PRIu64 ", %s", offset, what);
    return damaged(r, text);
}

static int check_header(struct wal_recovery *r, uint64_t sequence)
{
    struct wal_image *i = &r->image;

    if (i->size < WAL_FORMAT_START)
        return damaged(r, "it was truncated by another program");
    if (!wal_format_get_header(i->data, i->size, &i->header) || i->header.sequence != sequence)
        return damaged(r, "its header is damaged");
    if (i->header.group != r->meta->identity.group)
        return damaged(r, "it belongs to another group");
    if (i->size < i->header.size)
        return damaged(r, "it was truncated by another program");
    return i->size == i->header.size ? 0 : damaged(r, "it is longer than when it was created");
}

static int load_segment(struct wal_recovery *r, uint64_t sequence)
{
    int rc = wal_image_open(&r->image, r->d, sequence, r->e);

    if (rc != 0)
        return rc;
    return r->image.data == NULL ? damaged(r, "this log file is missing") : check_header(r, sequence);
}

static int deliver_frame(struct wal_recovery *r, struct wal_frame *f, uint64_t offset)
{
    struct wal_log *log = r->log;
    struct wal_entry entry;
    int rc = 0;

    if (log->first_index != 0 && f->first_index > log->last_index + 1)
        return damaged_at(r, offset, "entries are missing before it");
    if (log->first_index == 0 || f->first_index < log->first_index)
        log->first_index = f->first_index;
    log->last_index = f->first_index - 1;
    for (uint32_t i = 0; rc == 0 && i < f->count; i++) {
        wal_format_next(f, &entry);
        rc = r->each(r->ctx, ++log->last_index, &entry);
    }
    return rc == TX_ENOMEM ? err_set(r->e, rc, "no memory for the log") : rc;
}

/* Delivers the good frames from the start of the segment. Sets *kind to what follows them, at log->offset. */
static int read_frames(struct wal_recovery *r, enum wal_frame_kind *kind)
{
    uint64_t *offset = &r->log->offset;
    struct wal_frame f;
    int rc;

    for (*offset = WAL_FORMAT_FIRST;; *offset += f.size) {
        rc = wal_image_frame(&r->image, *offset, kind, &f, r->e);
        if (rc != 0 || *kind != WAL_FRAME_ENTRIES)
            return rc;
        rc = deliver_frame(r, &f, *offset);
        if (rc != 0)
            return rc;
    }
}

static bool is_as_sealed(const struct wal_recovery *r, enum wal_frame_kind kind)
{
    const struct wal_log *log = r->log;

    return r->meta->sealed && kind == WAL_FRAME_BLANK && r->image.header.sequence == r->meta->sealed_segment &&
           log->offset == r->meta->sealed_offset && log->last_index == r->meta->sealed_index;
}

/* Checks the end of the current segment, the first without an end frame. No valid frame may follow the place
 * where reading stopped. */
static int check_tail(struct wal_recovery *r, enum wal_frame_kind kind)
{
    bool more;
    int rc;

    if (is_as_sealed(r, kind))
        return 0;
    rc = wal_image_has_frames(&r->image, r->log->offset + 8, &more, r->e);
    if (rc != 0)
        return rc;
    if (more)
        return damaged_at(r, r->log->offset, "with valid data after it");
    return r->meta->sealed ? damaged_at(r, r->log->offset, "not as the clean shutdown left it") : 0;
}

/* Writes the end of the log again and syncs it before it counts as durable. It was read from the page cache,
 * and may come from a write that was never synced or whose sync failed. The kernel reports such a failure only
 * once, and then treats the pages as written. */
static int write_again(struct wal_recovery *r, enum wal_frame_kind kind)
{
    uint64_t end = r->log->offset + (kind == WAL_FRAME_END ? WAL_FORMAT_FRAME : 0);
    struct wal_segment s;
    int rc = wal_segment_open(r->d, &r->image.header, &s, r->e);

    if (rc != 0)
        return rc;
    errno = wal_dir_pwrite(s.fd, r->image.data + WAL_FORMAT_FIRST, end - WAL_FORMAT_FIRST, WAL_FORMAT_FIRST);
    if (errno != 0 || fdatasync(s.fd) != 0)
        rc = wal_dir_error(r->d, r->image.name, r->e);
    wal_segment_close(&s);
    return rc;
}

/* Opens the segment for writing after its last good frame. */
static int open_current(struct wal_recovery *r, enum wal_frame_kind kind)
{
    struct wal_log *log = r->log;
    int rc = wal_segment_open(r->d, &r->image.header, &log->current, r->e);

    if (rc != 0 || kind == WAL_FRAME_BLANK)
        return rc;
    log_line(LOG_WARN, "log_tail_cut", "file=%s offset=%" PRIu64 " last_index=%" PRIu64, r->image.name,
             log->offset, log->last_index);
    return wal_segment_clear(r->d, &log->current, log->offset, r->e);
}

/* At most one segment may follow the current one, and it must have no frames: the log writes to it only once
 * the current segment's end frame is durable. */
static int open_next(struct wal_recovery *r, uint64_t sequence)
{
    struct wal_image next = {0}, current = r->image;
    enum wal_frame_kind kind = WAL_FRAME_BAD;
    struct wal_frame f;
    bool more = false;
    int rc;

    if (sequence > r->meta->last_segment)
        return 0;
    r->image = next;
    rc = load_segment(r, sequence);
    next = r->image;
    r->image = current;
    if (rc == 0 && !r->meta->sealed)
        rc = wal_image_has_frames(&next, WAL_FORMAT_FIRST, &more, r->e);
    if (rc == 0)
        rc = wal_image_frame(&next, WAL_FORMAT_FIRST, &kind, &f, r->e);
    if (rc == 0 && (sequence < r->meta->last_segment || more || kind != WAL_FRAME_BLANK))
        rc = damaged_at(r, r->log->offset, "with valid data in the next file");
    if (rc == 0)
        rc = wal_segment_open(r->d, &next.header, &r->log->next, r->e);
    wal_image_close(&next);
    return rc;
}

static int add_segment(struct wal_log *log, uint64_t sequence, uint64_t size, struct tx_error *e)
{
    struct wal_log_segment *grown;

    if (log->n == log->cap) {
        log->cap = log->cap == 0 ? 16 : log->cap * 2;
        grown = realloc(log->segments, log->cap * sizeof *grown);
        if (grown == NULL)
            return err_set(e, TX_ENOMEM, "out of memory");
        log->segments = grown;
    }
    log->segments[log->n++] =
        (struct wal_log_segment){.sequence = sequence, .last_index = log->last_index, .size = size};
    return 0;
}

/* Reads the segments in order, up to the first that has no end frame. */
static int read_segments(struct wal_recovery *r)
{
    enum wal_frame_kind kind;
    int rc;

    for (uint64_t s = r->meta->first_segment; s <= r->meta->last_segment; s++) {
        rc = load_segment(r, s);
        if (rc == 0)
            rc = read_frames(r, &kind);
        /* The last write went to one of the last three segments: to the next one, to the current one, or as
         * an end frame to the one before. */
        if (rc == 0 && !r->meta->sealed && s + 2 >= r->meta->last_segment)
            rc = write_again(r, kind);
        if (rc == 0)
            rc = add_segment(r->log, s, r->image.header.size, r->e);
        if (rc != 0)
            return rc;
        if (kind == WAL_FRAME_END)
            continue;
        rc = check_tail(r, kind);
        if (rc == 0)
            rc = open_next(r, s + 1);
        return rc == 0 ? open_current(r, kind) : rc;
    }
    return r->meta->last_segment == 0 ? 0 : damaged(r, "the log file after it is missing");
}

/* Removes a segment that the metadata does not name. A crash interrupted its retirement or preallocation. */
static int remove_leftover(struct wal_recovery *r, uint64_t sequence)
{
    char name[WAL_DIR_NAME_SIZE];
    bool written;
    int rc;

    if (sequence > r->meta->last_segment) {
        rc = load_segment(r, sequence);
        if (rc != 0)
            return rc;
        rc = wal_image_has_frames(&r->image, WAL_FORMAT_FIRST, &written, r->e);
        if (rc != 0)
            return rc;
        if (written)
            return damaged(r, "the log's metadata does not list this file, but it was written to");
    }
    wal_dir_name(name, WAL_SEGMENT_PREFIX, sequence);
    return wal_dir_remove(r->d, name, r->e);
}

static int remove_leftovers(struct wal_recovery *r)
{
    uint64_t *numbers;
    size_t n;
    int rc = wal_dir_list(r->d, WAL_SEGMENT_PREFIX, &numbers, &n, r->e);

    for (size_t i = 0; rc == 0 && i < n; i++) {
        if (numbers[i] < r->meta->first_segment || numbers[i] > r->meta->last_segment)
            rc = remove_leftover(r, numbers[i]);
    }
    free(numbers);
    return rc;
}

int wal_recover(const struct wal_dir *d, const struct wal_meta *meta, wal_recover_cb each, void *ctx,
                struct wal_log *log, struct tx_error *e)
{
    struct wal_recovery r = {.d = d, .meta = meta, .each = each, .ctx = ctx, .log = log, .e = e};
    int rc;

    memset(log, 0, sizeof *log);
    log->current.fd = log->next.fd = -1;
    log->last_index = meta->base_index;
    rc = remove_leftovers(&r);
    if (rc == 0)
        rc = read_segments(&r);
    if (rc == 0)
        rc = wal_dir_sync(d, e);
    if (rc != 0)
        wal_log_release(log);
    wal_image_close(&r.image);
    return rc;
}

/* The recovered log */

void wal_log_release(struct wal_log *log)
{
    wal_segment_close(&log->current);
    wal_segment_close(&log->next);
    free(log->segments);
    log->segments = NULL;
    log->n = log->cap = 0;
}

int wal_log_advance(struct wal_log *log, struct wal_segment *s, struct tx_error *e)
{
    int rc = add_segment(log, s->sequence, s->size, e);

    if (rc != 0)
        return rc;
    log->current = *s;
    log->offset = WAL_FORMAT_FIRST;
    s->fd = -1;
    return 0;
}
