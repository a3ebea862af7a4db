/* histogram: counts durations in fixed buckets. A zeroed struct is an empty histogram. Not thread-safe. */
#ifndef ASSENT_UTIL_HISTOGRAM_H
#define ASSENT_UTIL_HISTOGRAM_H

#include <stdint.h>

#include "libtx/shared/util/clock.h"

enum { HISTOGRAM_BUCKETS = 16 };

/* The inclusive upper bound of each bucket. */
extern const uint32_t histogram_bounds_us[HISTOGRAM_BUCKETS];

struct histogram {
    uint64_t counts[HISTOGRAM_BUCKETS]; /* not cumulative */
    uint64_t count, sum_us;             /* totals, which include durations beyond the last bucket */
};

void histogram_add(struct histogram *h, uint64_t duration_us);

#endif
