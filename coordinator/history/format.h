/* format: the bytes of the history, on disk and between nodes. Pure.
 *
 * A batch has all items from a span of log entries. It begins with a magic number that includes the version
 * (u32), the size of its items (u32), a checksum (u64) and the span (4 × u64). The checksum (XXH3) covers the
 * span and the items. Its seed is the log's id, so a batch of another log counts as damaged. */
#ifndef ASSENT_HISTORY_FORMAT_H
#define ASSENT_HISTORY_FORMAT_H

#include "libtx/shared/protocol/protocol.h"
#include "libtx/shared/protocol/txid.h"
#include "libtx/shared/util/buf.h"

enum { HISTORY_HEADER_SIZE = 48 };

/* The log entries with after < index <= last, and their times by the leaders' clocks. */
struct history_span {
    uint64_t after, last;
    uint64_t from_ms, until_ms;
};

/* Orders the items, and is the same on every node. */
struct history_place {
    uint64_t index;  /* of the log entry */
    uint32_t number; /* counts the items of that entry */
    uint64_t at_ms;
};

/* The events of a resource */
#define HISTORY_DOUBT "doubt" /* its server may have been replaced by a copy, which issues old xids again */
#define HISTORY_DRAIN "drain" /* its data may be moved next, without the evidence of its commits */

/* A decision or an event. It borrows its strings and branches. An event has VERDICT_NONE, its kind in `reason`,
 * and one branch, which names the resource. */
struct history_item {
    struct history_place place;
    struct txid id;                          /* the group is not stored */
    uint8_t verdict;                         /* enum verdict; never STAGED */
    uint8_t origin;                          /* enum origin */
    const char *application, *name, *reason; /* each may be NULL */
    size_t n_branches;
    const struct branch_ref *branches; /* only the number, kind, resource and evidence are stored */
};

/* Appends an item. Sets out->failed if it exceeds a limit. */
void history_put_item(struct buf *out, const struct history_item *item);
/* Reads the next item, with its branches in `room`. Returns false at the end, or if the item is malformed. */
bool history_get_item(struct cur *from, struct history_item *item, struct branch_ref room[BRANCH_LIMIT]);

struct history_batch {
    struct history_span span;
    const uint8_t *items; /* borrowed; in the order of their places */
    size_t size_bytes;    /* of the items */
};

/* Writes the header that precedes the batch's items. */
void history_put_header(uint8_t out[HISTORY_HEADER_SIZE], const struct history_batch *b, uint64_t log_id);
/* Reads the next intact batch, and skips any damage before it. Returns false if there is none. */
bool history_get_batch(struct cur *from, uint64_t log_id, struct history_batch *b);
/* Returns the part of the batch from the entries with after < index <= last. It keeps the batch's times. */
struct history_batch history_cut_batch(const struct history_batch *b, uint64_t after, uint64_t last);

#endif
