/* watermark_list: the watermarks in a message between nodes, or in a node's file. watermarks.h explains them.
 * Pure functions.
 *
 * A list has the log's id (u64), the number of watermarks (u8), and a node, index and term for each (u64
 * each). */
#ifndef ASSENT_RAFT_WATERMARK_LIST_H
#define ASSENT_RAFT_WATERMARK_LIST_H

#include <stddef.h>
#include <stdint.h>

#include "libtx/shared/util/buf.h"

enum { WATERMARK_LIMIT = 16 /* nodes in a list: the members, and some former ones */ };

/* The last committed entry that a node has had on its disk. */
struct watermark {
    uint64_t node;
    uint64_t index, term; /* 0: unknown */
};

struct watermark_list {
    uint64_t log;
    size_t n;
    struct watermark items[WATERMARK_LIMIT];
};

void watermark_list_put(struct buf *out, const struct watermark_list *list);
/* Sets c->bad if the list is malformed. */
void watermark_list_get(struct cur *c, struct watermark_list *out);

#endif
