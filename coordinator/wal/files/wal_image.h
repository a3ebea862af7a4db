/* wal_image: a segment file, as it is read when the daemon starts. Only the necessary parts are read, so a
 * large file with few entries takes no longer than a small one. */
#ifndef ASSENT_WAL_IMAGE_H
#define ASSENT_WAL_IMAGE_H

#include "coordinator/wal/files/wal_dir.h"
#include "coordinator/wal/files/wal_format.h"
#include "coordinator/wal/files/wal_segment.h"

struct wal_image {
    const struct wal_dir *d;
    char name[WAL_DIR_NAME_SIZE];
    int fd;
    /* Owned; as large as the file, and filled up to `read`. NULL: there is no such file. */
    uint8_t *data;
    uint64_t size, read;              /* size: the file's */
    struct wal_segment_header header; /* the caller must set it after reading the beginning */
};

/* Opens the file and reads its first WAL_FORMAT_START bytes, or fewer if it is shorter. *i must be zero
 * before the first use; a file that is still open is closed. TX_EIO, TX_ENOMEM. */
int wal_image_open(struct wal_image *i, const struct wal_dir *d, uint64_t sequence, struct tx_error *e);
void wal_image_close(struct wal_image *i);

/* Reads a frame like wal_format_get_frame(). TX_EIO. */
int wal_image_frame(struct wal_image *i, uint64_t offset, enum wal_frame_kind *kind, struct wal_frame *f,
                    struct tx_error *e);

/* Finds out whether there are good frames at or behind `offset`. It searches everything near the offset, and
 * samples of the rest, which are enough to find a log that continues there. TX_EIO. */
int wal_image_has_frames(struct wal_image *i, uint64_t offset, bool *has, struct tx_error *e);

#endif
