/* stats: sorts commits by result and duration, and copies the counters for a caller of any release. */
#include "libtx/client/stats.h"

#include <string.h>

static const uint64_t stats_bounds_us[TX_BUCKETS] = {
    100,    250,    500,    1000,    2500,    5000,    10000,    25000,    50000,
    100000, 250000, 500000, 1000000, 2500000, 5000000, 10000000, 30000000, UINT64_MAX,
};

static uint64_t *stats_of(struct tx_stats *counts, int code)
{
    switch (code) {
    case TX_OK:
        return &counts->committed;
    case TX_ETIMEOUT:
        return &counts->unfinished;
    case TX_EROLLBACK:
        return &counts->aborted;
    case TX_EHEURISTIC:
        return &counts->heuristic;
    case TX_EHAZARD:
        return &counts->hazard;
    default:
        return &counts->in_doubt;
    }
}

void stats_commit(struct tx_stats *counts, int code, uint64_t took_us)
{
    ++*stats_of(counts, code);
    counts->commit_us += took_us;
    for (size_t i = 0; i < TX_BUCKETS; i++)
        counts->latency[i].commits += took_us <= stats_bounds_us[i];
}

void stats_copy(const struct tx_stats *counts, struct tx_stats *out, size_t size)
{
    struct tx_stats whole = *counts;

    for (size_t i = 0; i < TX_BUCKETS; i++)
        whole.latency[i].up_to_us = stats_bounds_us[i];
    memset(out, 0, size);
    memcpy(out, &whole, size < sizeof whole ? size : sizeof whole);
}
