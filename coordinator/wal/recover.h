/* recover: reads the log when the node starts, and distinguishes an interrupted last write from damage.
 *
 * One frame is one write, and only one write is in flight at a time. So a crash can leave at most one bad
 * frame, the last one. It was never reported as durable, so it is cut off.
 *
 * Everything else is damage, and stops the node: a bad frame followed by a good one; a file that is missing,
 * too short, or has a bad header; a gap in the indexes; a log that does not end where a clean shutdown
 * recorded. A voter that forgets acknowledged entries could make the group lose committed ones.
 *
 * A frame may repeat an index of an earlier frame. That happens on a follower if the leader replaces entries
 * that were never committed. The new frame then replaces that entry and all later ones, in one write. */
#ifndef ASSENT_WAL_RECOVER_H
#define ASSENT_WAL_RECOVER_H

#include "coordinator/wal/data_dir.h"
#include "coordinator/wal/meta.h"
#include "coordinator/wal/segments.h"
#include "libtx/shared/util/wal_format.h"

/* A segment that is part of the log. last_index is the log's last index at the end of this segment. */
struct wal_log_segment {
    uint64_t sequence, last_index, size;
};

/* The log as it is on disk. */
struct wal_log {
    struct wal_log_segment *segments; /* in ascending order; the last one describes `current` */
    size_t n, cap;
    struct wal_segment current; /* new frames go here, at `offset` */
    uint64_t offset;
    struct wal_segment next; /* preallocated and still empty */
    /* The range of the log's entries. In an empty log, first_index is 0 and last_index is meta->base_index. */
    uint64_t first_index, last_index;
};

/* Receives a recovered entry, whose data is valid only during the call. An error ends the recovery. */
typedef int (*wal_recover_cb)(void *ctx, uint64_t index, const struct wal_entry *entry);

/* Reads the segments from meta->first_segment to meta->last_segment, and calls `each` for every entry, in
 * order. If an index repeats, that entry replaces the earlier one and all after it.
 *
 * Cuts off an interrupted last write. Writes and syncs the end of the log again, because what was read from the
 * page cache may never have reached the disk. Removes segments outside of that range, which a crash has left.
 * TX_ECORRUPT, TX_EIO, TX_ENOMEM, or the error of `each`; then *log is empty. */
int wal_recover(const struct wal_dir *d, const struct wal_meta *meta, wal_recover_cb each, void *ctx,
                struct wal_log *log, struct tx_error *e);

void wal_log_release(struct wal_log *log);

/* Makes s the current segment and takes ownership of it. The caller must close the previous one. May return
 * TX_ENOMEM. */
int wal_log_advance(struct wal_log *log, struct wal_segment *s, struct tx_error *e);

/* A segment file that recovery reads. Only the necessary parts are read, so a large file with few entries takes
 * no longer than a small one. */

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
