/* store: appends batches to the history's files, keeps what is intact of a damaged one, and deletes the
 * oldest. */
#include "coordinator/history/store.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "libtx/shared/util/log.h"

enum {
    FILES_PER_PERIOD = 128, /* a file covers at most this fraction of keep_ms, because it expires as a whole */
    SPARE_BYTES = 2 * HISTORY_FILE_BYTES,
};

/* The table of files */

static void file_name(char out[WAL_DIR_NAME_SIZE], const struct history_span *span)
{
    wal_dir_name(out, HISTORY_PREFIX, span->after + 1);
}

/* Counts the files that have any entry up to `index`. */
static size_t count_up_to(const struct history_store *s, uint64_t index)
{
    size_t n = s->n_files;

    while (n > 0 && s->files[n - 1].span.after >= index)
        n--;
    return n;
}

const struct history_file *history_store_find(const struct history_store *s, uint64_t index)
{
    size_t n = count_up_to(s, index);

    return n > 0 ? &s->files[n - 1] : NULL;
}

/* Returns false if memory has run out. */
static bool table_insert(struct history_store *s, size_t at, const struct history_file *f)
{
    struct history_file *files = reallocarray(s->files, s->n_files + 1, sizeof *files);

    if (files == NULL)
        return false;
    memmove(files + at + 1, files + at, (s->n_files - at) * sizeof *files);
    files[at] = *f;
    s->files = files;
    s->n_files++;
    s->size_bytes += f->size_bytes;
    return true;
}

static void file_delete(struct history_store *s, size_t at)
{
    char name[WAL_DIR_NAME_SIZE];

    file_name(name, &s->files[at].span);
    (void)wal_dir_remove(&s->dir, name, NULL);
    s->size_bytes -= s->files[at].size_bytes;
    s->n_files--;
    memmove(s->files + at, s->files + at + 1, (s->n_files - at) * sizeof *s->files);
}

/* Space */

/* Returns how many more bytes the limits allow. It is negative if they are exceeded. */
static int64_t measure_room(const struct history_store *s)
{
    int64_t room = (int64_t)s->limits.size_bytes - (int64_t)s->size_bytes;
    struct statvfs fs;

    /* Some file systems report no size, such as an unlimited tmpfs. */
    if (fstatvfs(s->dir.fd, &fs) != 0 || fs.f_blocks == 0)
        return room;
    room = MIN(room, (int64_t)(fs.f_blocks / 4 * fs.f_frsize) - (int64_t)s->size_bytes);
    return MIN(room, (int64_t)(fs.f_bavail * fs.f_frsize) - (int64_t)s->limits.reserve_bytes);
}

/* Deletes the oldest files until so many more bytes fit. Returns false if that is not enough. */
static bool make_room(struct history_store *s, size_t size_bytes)
{
    int64_t room = measure_room(s);

    /* Count the freed bytes instead of measuring again, because some file systems report them late. */
    while (room < (int64_t)size_bytes && s->n_files > 0) {
        room += (int64_t)s->files[0].size_bytes;
        file_delete(s, 0);
    }
    s->has_spare_room = room >= (int64_t)size_bytes + SPARE_BYTES;
    return room >= (int64_t)size_bytes;
}

static bool has_expired(const struct history_store *s, const struct history_span *span, uint64_t wall_ms)
{
    return span->until_ms + s->limits.keep_ms < wall_ms;
}

void history_store_prune(struct history_store *s, uint64_t wall_ms)
{
    while (s->n_files > 0 && has_expired(s, &s->files[0].span, wall_ms))
        file_delete(s, 0);
    (void)make_room(s, 0);
}

/* Writing */

/* Logs a problem only when it begins, or changes. */
static void note_problem(struct history_store *s, const char *problem)
{
    if (*problem != '\0' && strcmp(problem, s->problem) != 0)
        log_line(LOG_WARN, "history_failed",
                 "error=\"%s\" text=\"commits go on, but this node's history lacks them; check data_dir\"",
                 problem);
    snprintf(s->problem, sizeof s->problem, "%s", problem);
}

static struct history_span span_join(struct history_span a, struct history_span next)
{
    return (struct history_span){a.after, next.last, MIN(a.from_ms, next.from_ms),
                                 MAX(a.until_ms, next.until_ms)};
}

static bool file_takes(const struct history_store *s, const struct history_file *f,
                       const struct history_batch *b)
{
    const struct history_span joined = span_join(f->span, b->span);

    return f->span.last == b->span.after &&
           f->size_bytes + HISTORY_HEADER_SIZE + b->size_bytes <= HISTORY_FILE_BYTES &&
           joined.until_ms - joined.from_ms <= s->limits.keep_ms / FILES_PER_PERIOD;
}

/* Writes the batch at this offset, and then updates the span in the file's first header. Returns 0 or errno. */
static int file_write(const struct history_store *s, struct history_span span, uint64_t offset,
                      const struct history_batch *b)
{
    uint8_t header[HISTORY_HEADER_SIZE], first[HISTORY_HEADER_SIZE];
    char name[WAL_DIR_NAME_SIZE];
    int fd, error;

    file_name(name, &span);
    fd = openat(s->dir.fd, name, O_WRONLY | O_CREAT | O_CLOEXEC | (offset == sizeof first ? O_TRUNC : 0), 0600);
    if (fd < 0)
        return errno;
    history_put_header(header, b, s->log_id);
    history_put_header(first, &(struct history_batch){.span = span}, s->log_id);
    error = wal_dir_pwrite(fd, header, sizeof header, offset);
    if (error == 0)
        error = wal_dir_pwrite(fd, b->items, b->size_bytes, offset + sizeof header);
    if (error == 0)
        error = wal_dir_pwrite(fd, first, sizeof first, 0);
    close(fd);
    return error;
}

/* Appends the batch to the file that it continues, or to a new one. Returns 0 or errno. */
static int append_batch(struct history_store *s, const struct history_batch *b)
{
    size_t at = count_up_to(s, b->span.after), size_bytes = HISTORY_HEADER_SIZE + b->size_bytes;
    bool is_new = at == 0 || !file_takes(s, &s->files[at - 1], b);
    struct history_file *f;
    int error;

    if (is_new && !table_insert(s, at, &(struct history_file){b->span, HISTORY_HEADER_SIZE, false}))
        return ENOMEM;
    f = &s->files[is_new ? at : at - 1];
    error = file_write(s, span_join(f->span, b->span), f->size_bytes, b);
    if (error == 0) {
        *f = (struct history_file){span_join(f->span, b->span), f->size_bytes + size_bytes, false};
        s->size_bytes += size_bytes;
    } else if (is_new) {
        file_delete(s, at);
    }
    return error;
}

static bool store_batch(struct history_store *s, const struct history_batch *b)
{
    int error = make_room(s, 2 * HISTORY_HEADER_SIZE + b->size_bytes) ? append_batch(s, b) : ENOSPC;

    /* A quota does not show in the free space. */
    while ((error == ENOSPC || error == EDQUOT) && s->n_files > 0) {
        file_delete(s, 0);
        error = append_batch(s, b);
    }
    note_problem(s, error == 0        ? ""
                    : error == ENOSPC ? "the disk has no space beyond what the log needs"
                                      : strerror(error));
    return error == 0;
}

bool history_store_add(struct history_store *s, const struct history_batch *b)
{
    uint64_t after = b->span.after;
    bool has_stored = false;

    while (after < b->span.last) {
        size_t n = count_up_to(s, after + 1);
        uint64_t last = n < s->n_files ? MIN(s->files[n].span.after, b->span.last) : b->span.last;

        if (n > 0 && s->files[n - 1].span.last > after) {
            after = s->files[n - 1].span.last;
        } else {
            const struct history_batch part = history_cut_batch(b, after, last);

            has_stored = store_batch(s, &part) || has_stored;
            after = last;
        }
    }
    return has_stored;
}

bool history_store_add_file(struct history_store *s, const uint8_t *data, size_t len, uint64_t wall_ms)
{
    struct history_batch b;
    bool has_stored = false;
    struct cur c;

    if (len <= HISTORY_HEADER_SIZE)
        return false;
    /* Skip the file's own span. It would pass for a batch of entries without any decision. */
    cur_init(&c, data + HISTORY_HEADER_SIZE, len - HISTORY_HEADER_SIZE);
    while (history_get_batch(&c, s->log_id, &b)) {
        if (!has_expired(s, &b.span, wall_ms))
            has_stored = history_store_add(s, &b) || has_stored;
    }
    return has_stored;
}

void history_store_sync(struct history_store *s)
{
    for (struct history_file *f = s->files; f < s->files + s->n_files; f++) {
        char name[WAL_DIR_NAME_SIZE];
        int fd;

        if (f->is_synced)
            continue;
        file_name(name, &f->span);
        fd = openat(s->dir.fd, name, O_WRONLY | O_CLOEXEC);
        f->is_synced = fd >= 0 && fdatasync(fd) == 0;
        if (fd >= 0)
            close(fd);
    }
    (void)wal_dir_sync(&s->dir, NULL);
}

/* Reading */

/* Returns whether the file's content has every entry of its span. */
static bool file_is_whole(const struct history_store *s, const struct history_file *f, const uint8_t *data)
{
    uint64_t last = f->span.after;
    struct history_batch b;
    struct cur c;

    cur_init(&c, data + HISTORY_HEADER_SIZE, f->size_bytes - HISTORY_HEADER_SIZE);
    while (history_get_batch(&c, s->log_id, &b) && b.span.after == last)
        last = b.span.last;
    return last == f->span.last;
}

/* Stores the intact batches of a file that was just deleted, and frees its content, which may be NULL. */
static void salvage(struct history_store *s, const char *name, uint8_t *data, size_t len)
{
    log_line(LOG_WARN, "history_damaged",
             "file=%s text=\"the node keeps its intact parts, and copies the rest from the other nodes\"",
             name);
    if (data != NULL)
        (void)history_store_add_file(s, data, len, 0);
    free(data);
}

int history_store_read(struct history_store *s, const struct history_file *f, uint8_t **data, size_t *len)
{
    char name[WAL_DIR_NAME_SIZE];

    file_name(name, &f->span);
    if (wal_dir_read(&s->dir, name, data, len, NULL) != 0 && errno != EIO)
        return TX_EIO;
    /* A failed write may have left more bytes, which the next one overwrites. */
    if (*data != NULL && *len >= f->size_bytes && file_is_whole(s, f, *data)) {
        *len = f->size_bytes;
        return TX_OK;
    }
    file_delete(s, (size_t)(f - s->files));
    salvage(s, name, *data, *len);
    *data = NULL;
    return TX_ECORRUPT;
}

/* Opening */

/* Adds the file with this number to the end of the table. Returns false if its span is unusable. */
static bool file_load(struct history_store *s, uint64_t number, uint64_t synced_index)
{
    uint8_t first[HISTORY_HEADER_SIZE];
    char name[WAL_DIR_NAME_SIZE];
    struct history_batch b;
    struct stat st;
    struct cur c;
    bool is_read;
    int fd;

    wal_dir_name(name, HISTORY_PREFIX, number);
    fd = openat(s->dir.fd, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    is_read = fstat(fd, &st) == 0 && wal_dir_pread(fd, first, sizeof first, 0) == 0;
    close(fd);
    if (!is_read)
        return false;
    cur_init(&c, first, sizeof first);
    return history_get_batch(&c, s->log_id, &b) && b.span.after + 1 == number &&
           (s->n_files == 0 || s->files[s->n_files - 1].span.last <= b.span.after) &&
           table_insert(s, s->n_files,
                        &(struct history_file){b.span, (uint64_t)st.st_size, b.span.last <= synced_index});
}

static void file_salvage(struct history_store *s, uint64_t number)
{
    char name[WAL_DIR_NAME_SIZE];
    uint8_t *data;
    size_t len;

    wal_dir_name(name, HISTORY_PREFIX, number);
    if (wal_dir_read(&s->dir, name, &data, &len, NULL) != 0 && errno != EIO)
        return;
    (void)wal_dir_remove(&s->dir, name, NULL);
    salvage(s, name, data, len);
}

static void check_unsynced(struct history_store *s, uint64_t synced_index)
{
    const struct history_file *f;
    uint64_t index = UINT64_MAX;

    while ((f = history_store_find(s, index)) != NULL && f->span.last > synced_index) {
        uint8_t *data;
        size_t len;

        index = f->span.after;
        if (history_store_read(s, f, &data, &len) == TX_OK)
            free(data);
    }
}

void history_store_load(struct history_store *s, uint64_t log_id, uint64_t synced_index)
{
    size_t n, n_unusable = 0;
    uint64_t *numbers;

    if (wal_dir_list(&s->dir, HISTORY_PREFIX, &numbers, &n, NULL) != 0) {
        note_problem(s, strerror(errno));
        return;
    }
    s->log_id = log_id;
    for (size_t i = 0; i < n; i++) {
        if (!file_load(s, numbers[i], synced_index))
            numbers[n_unusable++] = numbers[i];
    }
    /* Begin with the newest, so that no salvaged batch gets the name of a file that still waits here. */
    while (n_unusable > 0)
        file_salvage(s, numbers[--n_unusable]);
    free(numbers);
    check_unsynced(s, synced_index);
}

int history_store_open(struct history_store *s, const char *path, const struct history_limits *limits,
                       struct tx_error *e)
{
    uint64_t *numbers = NULL;
    size_t n = 0;
    int rc;

    *s = (struct history_store){.limits = *limits};
    rc = wal_dir_open(&s->dir, path, e);
    if (rc != TX_OK)
        return rc;
    rc = wal_dir_list(&s->dir, HISTORY_PREFIX, &numbers, &n, e);
    for (size_t i = 0; i < n && (limits->keep_ms == 0 || measure_room(s) < 0); i++) {
        char name[WAL_DIR_NAME_SIZE];

        wal_dir_name(name, HISTORY_PREFIX, numbers[i]);
        (void)wal_dir_remove(&s->dir, name, NULL);
    }
    free(numbers);
    /* Leave the lock to the log. */
    close(s->dir.lock_fd);
    s->dir.lock_fd = -1;
    if (rc != TX_OK)
        wal_dir_close(&s->dir);
    return rc;
}

void history_store_close(struct history_store *s)
{
    wal_dir_close(&s->dir);
    free(s->files);
}

/* The status */

static void add_wanted(struct history_status *out, uint64_t after, uint64_t last)
{
    if (after < last && out->n_wanted < HISTORY_WANTED_LIMIT)
        out->wanted[out->n_wanted++] = (struct range){after + 1, last};
}

void history_store_get_status(const struct history_store *s, struct history_status *out)
{
    uint64_t index = s->applied_index;

    *out = (struct history_status){.size_bytes = s->size_bytes};
    memcpy(out->problem, s->problem, sizeof out->problem);
    for (size_t i = s->n_files; i-- > 0;) {
        const struct history_span *span = &s->files[i].span;

        out->n_gaps += span->last < index;
        add_wanted(out, span->last, index);
        out->from_ms = span->from_ms;
        index = MIN(index, span->after);
    }
    if (s->has_spare_room)
        add_wanted(out, 0, index);
}
