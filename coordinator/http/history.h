/* history: throughput and latency of the last ten minutes. The node keeps them, so that the status page also
 * shows what happened before somebody opened it. It does no I/O. */
#ifndef ASSENT_HTTP_HISTORY_H
#define ASSENT_HTTP_HISTORY_H

#include <stdbool.h>
#include <stdint.h>

#include "libtx/shared/util/buf.h"
#include "libtx/shared/util/histogram.h"

enum { HISTORY_STEP_MS = 2000, HISTORY_LIMIT = 300 /* steps */ };

/* The node's counters at one moment. */
struct history_reading {
    uint64_t at_ms, commits, aborts;
    struct histogram appends;
    /* False while the node may lag behind the log. Catching up would look like a burst of commits, so the
     * history omits the step that starts at this reading. */
    bool is_current;
};

/* The difference between two readings. */
struct history_step {
    uint64_t at_ms, span_ms, commits, aborts;
    /* The latency of log appends, or 0 without any. p99_us is a histogram bucket's bound. */
    uint64_t mean_us, p99_us;
};

/* A ring of the latest steps. A zeroed struct is an empty history. */
struct history {
    struct history_reading last;
    uint64_t n; /* number of steps added so far, including overwritten ones */
    struct history_step steps[HISTORY_LIMIT];
};

void history_add(struct history *h, const struct history_reading *now);
/* Appends {"ok": true, "steps": [[ago_ms, span_ms, commits, aborts, mean_us, p99_us], …]}, oldest first. */
void history_print(const struct history *h, uint64_t now_ms, struct buf *out);

#endif
