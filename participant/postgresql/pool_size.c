/* pool_size: measures how fast branches are finished, and decides from that whether to open another
 * connection. */
#include "participant/postgresql/pool_size.h"

#include <stdbool.h>

enum {
    POOL_SIZE_FEW = 4,          /* connections that are opened at once if connecting is fast */
    POOL_SIZE_SLOW_MS = 50,     /* connecting is slow if it takes this long */
    POOL_SIZE_START_PART = 3,   /* beyond POOL_SIZE_FEW, connecting takes at most a third of the time */
    POOL_SIZE_SAMPLE = 256,     /* the rate is measured over this many branches */
    POOL_SIZE_SAMPLE_MS = 1000, /* a measurement ends after this time, even with fewer branches */
    POOL_SIZE_AGAIN_MS = 10000, /* after this time another connection is tried, even if the last did not help */
};

void pg_pool_size_connected(struct pg_pool_size *g, uint64_t now, uint64_t connect_ms)
{
    g->connect_ms = connect_ms;
    g->since_ms = now;
    g->finished = 0;
}

/* Whether the newest connection raised the rate by at least half of the ideal gain, which is 1/have. */
static bool was_worth_it(const struct pg_pool_size *g, unsigned rate, unsigned have)
{
    return g->rate == 0 || rate >= g->rate + g->rate / (2 * have);
}

unsigned pg_pool_size_wanted(struct pg_pool_size *g, uint64_t now, unsigned have, unsigned waiting,
                             uint64_t wait_ms)
{
    unsigned few = g->connect_ms < POOL_SIZE_SLOW_MS ? POOL_SIZE_FEW : 1, rate;
    uint64_t ms;

    if (waiting == 0)
        return 0;
    if (now - g->waited_ms > POOL_SIZE_SAMPLE_MS)
        *g = (struct pg_pool_size){.connect_ms = g->connect_ms, .since_ms = now};
    g->waited_ms = now;
    ms = now - g->since_ms;
    if (have < few)
        return waiting < few - have ? waiting : few - have;
    if (wait_ms <= g->connect_ms || ms < POOL_SIZE_START_PART * g->connect_ms || ms == 0 ||
        (g->finished < POOL_SIZE_SAMPLE && ms < POOL_SIZE_SAMPLE_MS))
        return 0;
    rate = (unsigned)(g->finished * UINT64_C(1000) / ms);
    if (!was_worth_it(g, rate, have) && ms < POOL_SIZE_AGAIN_MS)
        return 0;
    g->rate = rate;
    return 1;
}

/* `have` includes connections that are finishing branches, because they will be free before a new one is
 * ready. */
unsigned pg_pool_size_wanted_for_branches(const struct pg_pool_size *g, unsigned have, unsigned waiting,
                                          uint64_t wait_ms)
{
    if (waiting > have)
        return waiting - have;
    return waiting > 0 && wait_ms > g->connect_ms ? 1 : 0;
}
