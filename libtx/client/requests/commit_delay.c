/* commit_delay: tracks the transactions that are preparing, and samples the machine's load. */
#include "libtx/client/requests/commit_delay.h"

#include <stdio.h>

bool commit_delay_add(struct committers *s, struct committer *one, uint64_t now_ms)
{
    (void)commit_delay_remove(one);
    one->is_preparing = true;
    one->since_ms = now_ms;
    LIST_INSERT_HEAD(&s->preparing, one, link);
    return LIST_NEXT(one, link) != NULL;
}

bool commit_delay_claim_sample(struct committers *s, uint64_t now_ms)
{
    if (s->delay != COMMIT_DELAY_AUTO || now_ms < s->sampled_ms + COMMIT_DELAY_SAMPLE_MS)
        return false;
    s->sampled_ms = now_ms;
    return true;
}

bool commit_delay_remove(struct committer *one)
{
    if (!one->is_preparing)
        return false;
    LIST_REMOVE(one, link);
    one->is_preparing = false;
    return true;
}

void commit_delay_take_sample(struct committers *s, struct processor_ticks ticks)
{
    int64_t busy = ticks.busy - s->sample.busy, idle = ticks.idle - s->sample.idle;

    s->is_busy = s->sample.busy != 0 && busy > 0 && 100 * busy >= COMMIT_DELAY_BUSY_PERCENT * (busy + idle);
    s->sample = ticks;
}

bool commit_delay_allow_delay(const struct committers *s)
{
    return s->delay == COMMIT_DELAY_ON || s->is_busy;
}

bool commit_delay_are_worth_waiting(const struct committers *s, uint64_t now_ms)
{
    const struct committer *newest = LIST_FIRST(&s->preparing);

    return newest != NULL && now_ms < newest->since_ms + COMMIT_DELAY_STUCK_MS && commit_delay_allow_delay(s);
}

struct processor_ticks commit_delay_read_ticks(void)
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
