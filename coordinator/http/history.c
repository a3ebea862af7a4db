/* history: turns readings of the counters into a ring of steps, and prints it as JSON. */
#include "coordinator/http/history.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* Returns the 99th percentile of the durations recorded between two readings. If it lies above the last bucket,
 * returns the sum of those durations, which is the only known upper bound. */
static uint64_t history_p99_us(const struct histogram *before, const struct histogram *after)
{
    uint64_t seen = 0;

    for (size_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        seen += after->counts[i] - before->counts[i];
        if (seen * 100 >= (after->count - before->count) * 99)
            return histogram_bounds_us[i];
    }
    return after->sum_us - before->sum_us;
}

void history_add(struct history *h, const struct history_reading *now)
{
    const struct history_reading *last = &h->last;
    uint64_t appends = now->appends.count - last->appends.count;

    if (last->is_current && now->at_ms > last->at_ms)
        h->steps[h->n++ % HISTORY_LIMIT] = (struct history_step){
            .at_ms = now->at_ms,
            .span_ms = now->at_ms - last->at_ms,
            .commits = now->commits - last->commits,
            .aborts = now->aborts - last->aborts,
            .mean_us = appends > 0 ? (now->appends.sum_us - last->appends.sum_us) / appends : 0,
            .p99_us = appends > 0 ? history_p99_us(&last->appends, &now->appends) : 0,
        };
    h->last = *now;
}

void history_print(const struct history *h, uint64_t now_ms, struct buf *out)
{
    static const char head[] = "{\"ok\":true,\"steps\":[";
    const char *comma = "";
    char row[160];

    buf_put_bytes(out, head, strlen(head));
    for (uint64_t i = h->n > HISTORY_LIMIT ? h->n - HISTORY_LIMIT : 0; i < h->n; i++) {
        const struct history_step *s = &h->steps[i % HISTORY_LIMIT];

        if (now_ms - s->at_ms > (uint64_t)HISTORY_LIMIT * HISTORY_STEP_MS)
            continue;
        snprintf(row, sizeof row, "%s[%" PRIu64 ",%" PRIu64 ",%" PRIu64 ",%" PRIu64 ",%" PRIu64 ",%" PRIu64 "]",
                 comma, now_ms - s->at_ms, s->span_ms, s->commits, s->aborts, s->mean_us, s->p99_us);
        buf_put_bytes(out, row, strlen(row));
        comma = ",";
    }
    buf_put_bytes(out, "]}", 2);
}
