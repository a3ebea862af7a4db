/* wal_format: the format of a segment, in a coordinator's log or a participant's journal. Pure: it works on
 * bytes in memory, not on files.
 *
 *   offset 0      header of the segment, in a block of its own: no later write touches it
 *   offset 4096   frame, frame, …, end frame | blank
 *
 * Each write adds one frame. A frame has a checksum u64, magic u32, length u32 (of what follows the frame's
 * header), first index u64, count u32 and kind u32. Its entries follow: term u64, type u32, length u32, and
 * the bytes, padded to a multiple of 8. All numbers are little-endian.
 *
 * The checksum (XXH3) covers the rest of the frame. Its seed is the segment's random salt plus the frame's
 * offset. So bytes from the earlier life of a recycled file, or bytes that were copied to another place,
 * never count as a frame.
 *
 * The last frame is followed by a blank: sixteen zero bytes. Every write adds it, because recycled files are
 * not filled with zeros. */
#ifndef ASSENT_WAL_FORMAT_H
#define ASSENT_WAL_FORMAT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    WAL_FORMAT_FIRST = 4096,       /* offset of the first frame */
    WAL_FORMAT_BLANK = 16,         /* number of zero bytes after the last frame */
    WAL_FORMAT_FRAME = 32,         /* size of a frame's header */
    WAL_FORMAT_ENTRY = 16,         /* size of an entry's header */
    WAL_FORMAT_MIN_SEGMENT = 8192, /* limits of a segment's size */
    WAL_FORMAT_MAX_SEGMENT = 1 << 30,
};

struct wal_entry {
    uint64_t term;
    uint32_t type; /* defined by the caller */
    uint32_t len;
    const uint8_t *data;
};

struct wal_segment_header {
    uint64_t group;    /* the group's random id */
    uint64_t sequence; /* the segment's number, from 1 */
    uint64_t salt;     /* random; new each time the file is recycled */
    uint64_t size;     /* the file's size */
};

/* The size of a new segment's content: its header block, and the zeros that mark the end of the frames. */
enum { WAL_FORMAT_START = WAL_FORMAT_FIRST + WAL_FORMAT_BLANK };
void wal_format_put_header(uint8_t out[WAL_FORMAT_START], const struct wal_segment_header *h);
/* Returns false if this is not a header, or if it is damaged. */
bool wal_format_get_header(const uint8_t *segment, size_t len, struct wal_segment_header *h);

/* Returns how many bytes an entry takes in a frame. */
uint64_t wal_format_entry_size(uint32_t len);
/* Returns how many bytes the entries of a frame at `offset` may take in a segment of this size. Keeps room
 * for the end frame. */
uint64_t wal_format_room(uint64_t size, uint64_t offset);

/* Writes a frame with these entries to `out`, and WAL_FORMAT_BLANK zeros after it. Returns the frame's size
 * without the zeros. Without entries it is the end frame: the log continues in the next segment. */
size_t wal_format_put_frame(uint8_t *out, const struct wal_entry *entries, uint32_t n, uint64_t first_index,
                            uint64_t salt, uint64_t offset);

enum wal_frame_kind {
    WAL_FRAME_BAD,     /* damaged, or not a frame */
    WAL_FRAME_BLANK,   /* the frames end here */
    WAL_FRAME_ENTRIES, /* one or more entries */
    WAL_FRAME_END,     /* the log continues in the next segment */
};

struct wal_frame {
    uint64_t first_index;
    uint32_t count;
    uint64_t size;       /* the frame's size in bytes, including its header */
    const uint8_t *next; /* the next entry; wal_format_next() moves it */
};

/* Checks and reads the frame at `offset`. The segment is in memory and has `size` bytes. Every length is
 * checked before it is used. */
enum wal_frame_kind wal_format_get_frame(const uint8_t *segment, uint64_t size, uint64_t offset, uint64_t salt,
                                         struct wal_frame *f);
/* Returns the offset up to which wal_format_get_frame() will read. The frame's header must be in memory. */
uint64_t wal_format_frame_end(const uint8_t *segment, uint64_t size, uint64_t offset);
/* Reads the next entry of a valid frame. Call it `count` times. The data is borrowed from the segment. */
void wal_format_next(struct wal_frame *f, struct wal_entry *entry);

/* Returns the offset of the first valid frame at or after `offset`, or 0 if there is none. */
uint64_t wal_format_find(const uint8_t *segment, uint64_t size, uint64_t offset, uint64_t salt);

#endif
