/* wal_image: see wal_image.h. */
#include "coordinator/wal/wal_image.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    READ_AHEAD = 256 << 10,
    /* wal_image_has_frames() searches this many bytes exhaustively, and only samples the rest. This exceeds the
     * largest write, and the default segment size. */
    NEAR = 16 << 20,
    SAMPLE = 128 << 10,
    SAMPLE_EVERY = 8 << 20,
};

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
