/* coverage: times the wait for one count after another. */
#include "coordinator/leader/recovery/coverage.h"

static void await_newest(struct coverage *c, uint64_t now)
{
    c->awaited = c->newest;
    c->since_ms = now;
}

void coverage_note_commit(struct coverage *c, uint64_t count, uint64_t now)
{
    if (count <= c->newest)
        return;
    c->newest = count;
    if (c->awaited == 0)
        await_newest(c, now);
}

bool coverage_take_count(struct coverage *c, uint64_t stored, uint64_t now)
{
    bool was_stalled = c->is_stalled;

    if (stored >= c->newest)
        c->awaited = 0;
    else if (stored >= c->awaited)
        await_newest(c, now);
    c->is_stalled = c->awaited != 0 && now - c->since_ms >= COVERAGE_MS;
    return c->is_stalled && !was_stalled;
}

void coverage_excuse(struct coverage *c)
{
    c->awaited = 0;
    c->is_stalled = false;
}
