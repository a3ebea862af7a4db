/* name_clash: see name_clash.h.
 *
 * A restarted agent must get its name back at once, so a new process (instance) takes over the name. If an
 * earlier instance sends a PULL after that, there was no restart: both are running. They would take the name
 * from each other forever, and each would get half of the other's work. So the leader refuses the older one as
 * long as the newer one is alive.
 */
#include "coordinator/leader/name_clash.h"

#include <string.h>

enum {
    /* After a restart, late messages of the old process may arrive for this long. They do not count as a
     * clash. */
    NAME_CLASH_LATE_MS = 2000,
    /* A name clash counts as over when the older agent has been silent for this long. */
    NAME_CLASH_HEARD_MS = 60000,
};

static bool name_clash_is_earlier(const struct name_clash *n, uint64_t instance)
{
    for (size_t i = 0; i < NAME_CLASH_LIMIT; i++) {
        if (n->earlier[i] == instance)
            return true;
    }
    return false;
}

static void name_clash_heard(struct leader *ld, struct known_agent *a)
{
    struct name_clash *n = &a->name_clash;

    if (ld->now - n->since_ms < NAME_CLASH_LATE_MS)
        return;
    if (!name_clash_exists(ld, a)) {
        n->is_unlogged = true;
        ld->name_clash.has_unlogged = true;
    }
    n->heard_ms = ld->now;
}

bool name_clash_take_over(struct leader *ld, struct known_agent *a, uint64_t instance)
{
    struct name_clash *n = &a->name_clash;

    if (!leader_agent_is_alive(ld, a)) {
        memset(n, 0, sizeof *n);
    } else if (name_clash_is_earlier(n, instance)) {
        name_clash_heard(ld, a);
        return false;
    } else {
        memmove(n->earlier + 1, n->earlier, sizeof n->earlier - sizeof *n->earlier);
        n->earlier[0] = a->instance;
    }
    n->since_ms = ld->now;
    a->instance = instance;
    a->introduced = false;
    return true;
}

bool name_clash_exists(const struct leader *ld, const struct known_agent *a)
{
    return a->name_clash.heard_ms != 0 && ld->now - a->name_clash.heard_ms < NAME_CLASH_HEARD_MS;
}

bool leader_take_name_clash(struct leader *ld, struct leader_name_clash *out)
{
    struct known_agent *a, *next;

    if (!ld->name_clash.has_unlogged)
        return false;
    HASH_ITER(hh, ld->agents, a, next)
    {
        if (a->name_clash.is_unlogged) {
            a->name_clash.is_unlogged = false;
            *out = (struct leader_name_clash){a->name, a->address};
            return true;
        }
    }
    ld->name_clash.has_unlogged = false;
    return false;
}
