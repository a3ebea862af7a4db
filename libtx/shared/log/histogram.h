/* histogram: counts durations in fixed buckets. All zero is an empty one. Not thread-safe. */
#ifndef ASSENT_HISTOGRAM_H
#define ASSENT_HISTOGRAM_H

#include <stdint.h>

enum { HISTOGRAM_BUCKETS = 16 };

/* The longest duration of each bucket. */
extern const uint32_t histogram_bounds_us[HISTOGRAM_BUCKETS];

struct histogram {
    uint64_t counts[HISTOGRAM_BUCKETS]; /* not cumulative */
    uint64_t count, sum_us;             /* including durations beyond the last bucket */
};

void histogram_add(struct histogram *h, uint64_t duration_us);
/* The monotonic clock. The loop's clock is too coarse, because most steps take less than a millisecond. */
uint64_t histogram_now_us(void);

#endif
