/* namesakes: see namesakes.h.
 *
 * An agent that was restarted must have its name back at once, so an instance that was never heard before
 * takes the name. If an earlier instance is heard again after that, there was no restart: both are running.
 * They would take the name from each other forever, and each would get half of the other's work. So the older
 * one is refused as long as the newer one is alive.
 */
#include "coordinator/leader/agents/namesakes.h"

#include <string.h>

enum {
    /* Messages of an ended instance may still arrive this long after the first one of its successor. */
    NAMESAKE_LATE_MS = 2000,
    /* Two agents count as running until the older one was silent for this long. */
    NAMESAKE_HEARD_MS = 60000,
};

static bool namesakes_had_it(const struct namesakes *n, uint64_t instance)
{
    for (size_t i = 0; i < NAMESAKE_LIMIT; i++) {
        if (n->earlier[i] == instance)
            return true;
    }
    return false;
}

static void namesakes_heard(struct leader *d, struct known_agent *a)
{
    struct namesakes *n = &a->namesakes;

    if (d->now - n->since_ms < NAMESAKE_LATE_MS)
        return;
    if (!namesakes_are(d, a)) {
        n->untold = true;
        d->namesakes_untold = true;
    }
    n->heard_ms = d->now;
}

bool namesakes_take_over(struct leader *d, struct known_agent *a, uint64_t instance)
{
    struct namesakes *n = &a->namesakes;

    if (!leader_hears(d, a)) {
        memset(n, 0, sizeof *n);
    } else if (namesakes_had_it(n, instance)) {
        namesakes_heard(d, a);
        return false;
    } else {
        memmove(n->earlier + 1, n->earlier, sizeof n->earlier - sizeof *n->earlier);
        n->earlier[0] = a->instance;
    }
    n->since_ms = d->now;
    a->instance = instance;
    a->introduced = false;
    return true;
}

bool namesakes_are(const struct leader *d, const struct known_agent *a)
{
    return a->namesakes.heard_ms != 0 && d->now - a->namesakes.heard_ms < NAMESAKE_HEARD_MS;
}

bool leader_take_namesake(struct leader *d, struct leader_namesake *out)
{
    struct known_agent *a, *next;

    if (!d->namesakes_untold)
        return false;
    HASH_ITER(hh, d->agents, a, next)
    {
        if (a->namesakes.untold) {
            a->namesakes.untold = false;
            *out = (struct leader_namesake){a->name, a->address};
            return true;
        }
    }
    d->namesakes_untold = false;
    return false;
}
