/* wal_image: reads a segment file during recovery. Only the necessary parts are read, so a large file with few
 * entries takes no longer than a small one. */
#ifndef ASSENT_WAL_IMAGE_H
#define ASSENT_WAL_IMAGE_H

#include "coordinator/wal/wal_dir.h"
#include "coordinator/wal/wal_format.h"
#include "coordinator/wal/wal_segment.h"

struct wal_image {
    const struct wal_dir *d;
    char name[WAL_DIR_NAME_SIZE];
    int fd;
    /* The file's content, owned. Only the first `read` bytes are loaded. NULL if there is no such file. */
    uint8_t *data;
    uint64_t size, read;              /* the file's size, and how much of it is in `data` */
    struct wal_segment_header header; /* the caller parses it after wal_image_open() */
};

/* Opens the file and reads its first WAL_FORMAT_START bytes, or fewer if it is shorter. *i must be zero before
 * the first use; a file that is still open is closed. Errors: TX_EIO, TX_ENOMEM. */
int wal_image_open(struct wal_image *i, const struct wal_dir *d, uint64_t sequence, struct tx_error *e);
void wal_image_close(struct wal_image *i);

/* Reads a frame like wal_format_get_frame(). May return TX_EIO. */
int wal_image_frame(struct wal_image *i, uint64_t offset, enum wal_frame_kind *kind, struct wal_frame *f,
                    struct tx_error *e);

/* Sets *has if there are valid frames at or after `offset`. It searches exhaustively near the offset and
 * samples the rest, which is enough to detect a log that continues there. Returns TX_EIO if a read fails. */
int wal_image_has_frames(struct wal_image *i, uint64_t offset, bool *has, struct tx_error *e);

#endif
