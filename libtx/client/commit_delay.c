/* commit_delay: see commit_delay.h. */
#include "libtx/client/commit_delay.h"

#include <stdio.h>

bool siblings_add(struct siblings *s, struct sibling *one, uint64_t now_ms)
{
    (void)siblings_remove(one);
    one->is_preparing = true;
    one->since_ms = now_ms;
    LIST_INSERT_HEAD(&s->preparing, one, link);
    return LIST_NEXT(one, link) != NULL;
}

bool siblings_claim_sample(struct siblings *s, uint64_t now_ms)
{
    if (s->delay != COMMIT_DELAY_AUTO || now_ms < s->sampled_ms + SIBLINGS_SAMPLE_MS)
        return false;
    s->sampled_ms = now_ms;
    return true;
}

bool siblings_remove(struct sibling *one)
{
    if (!one->is_preparing)
        return false;
    LIST_REMOVE(one, link);
    one->is_preparing = false;
    return true;
}

void siblings_take_sample(struct siblings *s, struct processor_ticks ticks)
{
    int64_t busy = ticks.busy - s->sample.busy, idle = ticks.idle - s->sample.idle;

    s->is_busy = s->sample.busy != 0 && busy > 0 && 100 * busy >= SIBLINGS_BUSY_PERCENT * (busy + idle);
    s->sample = ticks;
}

bool siblings_allow_delay(const struct siblings *s)
{
    return s->delay == COMMIT_DELAY_ON || s->is_busy;
}

bool siblings_are_worth_waiting(const struct siblings *s, uint64_t now_ms)
{
    const struct sibling *newest = LIST_FIRST(&s->preparing);

    return newest != NULL && now_ms < newest->since_ms + SIBLINGS_STUCK_MS && siblings_allow_delay(s);
}

struct processor_ticks siblings_read_ticks(void)
{
    long long user, low, kernel, idle, iowait, irq, softirq, stolen;
    struct processor_ticks ticks = {0, 0};
    FILE *f = fopen("/proc/stat", "re");

    if (f == NULL)
        return ticks;
    if (fscanf(f, "cpu %lld %lld %lld %lld %lld %lld %lld %lld", &user, &low, &kernel, &idle, &iowait, &irq,
               &softirq, &stolen) == 8)
        ticks = (struct processor_ticks){user + low + kernel + irq + softirq + stolen, idle + iowait};
    fclose(f);
    return ticks;
}
