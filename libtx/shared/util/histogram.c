/* histogram: the bounds of the buckets, and adding a duration to one. */
#include "libtx/shared/util/histogram.h"

const uint32_t histogram_bounds_us[HISTOGRAM_BUCKETS] = {100,     250,     500,     1000,    2500,   5000,
                                                         10000,   25000,   50000,   100000,  250000, 500000,
                                                         1000000, 2500000, 5000000, 10000000};

void histogram_add(struct histogram *h, uint64_t duration_us)
{
    h->count++;
    h->sum_us += duration_us;
    for (int i = 0; i < HISTOGRAM_BUCKETS; i++) {
        if (duration_us <= histogram_bounds_us[i]) {
            h->counts[i]++;
            return;
        }
    }
}
