/* segments: the log's files. Each is preallocated, filled once, and then recycled.
 *
 * A segment has its full size, filled with zeros and synced, before it gets its first frame. So a forced
 * write never has to change the file system's metadata. A segment that the log does not need any more becomes
 * a spare file, and keeps its blocks for the next use. */
#ifndef ASSENT_WAL_SEGMENTS_H
#define ASSENT_WAL_SEGMENTS_H

#include <stddef.h>
#include <stdint.h>

#include "coordinator/wal/data_dir.h"
#include "libtx/shared/util/wal_format.h"

#define WAL_SEGMENT_PREFIX "log-"
#define WAL_SEGMENT_SPARE_PREFIX "spare-"

/* A segment that is open for writing; fd is -1 if there is none. */
struct wal_segment {
    int fd;
    uint64_t sequence, salt, size;
};

/* The most spare files to keep for recycling. Each has the size of a segment. */
enum { WAL_SEGMENT_SPARES = 4 };
struct wal_spares {
    uint64_t numbers[WAL_SEGMENT_SPARES];
    size_t n;
};

/* Creates segment h.sequence with h.size bytes, from the spare file `spare`, or as a new file if that is 0.
 * Chooses the salt itself. The file and its name are durable when the function returns. TX_EIO, TX_ENOMEM. */
int wal_segment_create(const struct wal_dir *d, uint64_t spare, struct wal_segment_header h,
                       struct wal_segment *out, struct tx_error *e);
/* Opens an existing segment for writing; h is its header. May return TX_EIO. */
int wal_segment_open(const struct wal_dir *d, const struct wal_segment_header *h, struct wal_segment *out,
                     struct tx_error *e);
void wal_segment_close(struct wal_segment *s);

/* Fills the segment with zeros from `offset` on, and syncs it. May return TX_EIO. */
int wal_segment_clear(const struct wal_dir *d, const struct wal_segment *s, uint64_t offset,
                      struct tx_error *e);

/* Turns a segment that the log does not need any more into a spare file. Removes it instead if there are
 * enough spares, or if it is not `size` bytes long; *freed is then its size, otherwise 0. Does not sync the
 * directory. Crash point: COORD_SEGMENT_RECYCLED. */
int wal_segment_retire(const struct wal_dir *d, struct wal_spares *spares, uint64_t sequence, uint64_t size,
                       uint64_t *freed, struct tx_error *e);
/* Finds the spare files of an earlier run. Removes those that are not `size` bytes long, and unfinished
 * files. */
int wal_segment_find_spares(const struct wal_dir *d, uint64_t size, struct wal_spares *spares,
                            struct tx_error *e);

#endif
