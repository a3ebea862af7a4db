/* pool_size: see pool_size.h. */
#include "participant/postgresql/pool_size.h"

#include <stdbool.h>

enum {
    GROWTH_FEW = 4,        /* connections that are opened at once if connecting is fast */
    GROWTH_SLOW_MS = 50,   /* connecting is slow if it takes this long */
    GROWTH_START_PART = 3, /* beyond GROWTH_FEW, at most a third of the time is spent on opening connections */
    GROWTH_SAMPLE = 256,   /* the rate is measured over this many branches */
    GROWTH_SAMPLE_MS = 1000, /* a measurement ends after this time, even with fewer branches */
    GROWTH_AGAIN_MS = 10000, /* after this time another connection is tried, even if the last did not help */
};

void pg_growth_connected(struct pg_growth *g, uint64_t now, uint64_t connect_ms)
{
    g->connect_ms = connect_ms;
    g->since_ms = now;
    g->finished = 0;
}

/* Whether the newest connection raised the rate by at least half of the ideal gain, which is 1/have. */
static bool was_worth_it(const struct pg_growth *g, unsigned rate, unsigned have)
{
    return g->rate == 0 || rate >= g->rate + g->rate / (2 * have);
}

unsigned pg_growth_wanted(struct pg_growth *g, uint64_t now, unsigned have, unsigned waiting, uint64_t wait_ms)
{
    unsigned few = g->connect_ms < GROWTH_SLOW_MS ? GROWTH_FEW : 1, rate;
    uint64_t ms;

    if (waiting == 0)
        return 0;
    if (now - g->waited_ms > GROWTH_SAMPLE_MS)
        *g = (struct pg_growth){.connect_ms = g->connect_ms, .since_ms = now};
    g->waited_ms = now;
    ms = now - g->since_ms;
    if (have < few)
        return waiting < few - have ? waiting : few - have;
    if (wait_ms <= g->connect_ms || ms < GROWTH_START_PART * g->connect_ms || ms == 0 ||
        (g->finished < GROWTH_SAMPLE && ms < GROWTH_SAMPLE_MS))
        return 0;
    rate = (unsigned)(g->finished * UINT64_C(1000) / ms);
    if (!was_worth_it(g, rate, have) && ms < GROWTH_AGAIN_MS)
        return 0;
    g->rate = rate;
    return 1;
}

/* `have` includes connections that are finishing branches, because they will be free before a new one is
 * ready. */
unsigned pg_growth_wanted_to_work(const struct pg_growth *g, unsigned have, unsigned waiting, uint64_t wait_ms)
{
    if (waiting > have)
        return waiting - have;
    return waiting > 0 && wait_ms > g->connect_ms ? 1 : 0;
}
