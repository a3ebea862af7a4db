/* name_clash: remembers the processes that have used an agent's name, and notices if an old one runs. */
#include "coordinator/leader/agents/name_clash.h"

#include <string.h>

#include "coordinator/leader/core/state.h"
#include "coordinator/leader/recovery/primary.h"

enum {
    NAME_CLASH_LIMIT = 4, /* earlier processes that are remembered for one name */
    /* After a restart, late messages of the old process may arrive for this long. They do not count as a
     * clash. */
    NAME_CLASH_LATE_MS = 2000,
    /* A doubted service keeps the name this long, so that a late message does not give it to a dead process. */
    NAME_CLASH_DOUBTED_MS = 500,
    /* A name clash counts as over when the older agent has been silent for this long. */
    NAME_CLASH_HEARD_MS = 60000,
};

/* The processes that have used one agent name. */
struct name_clash {
    /* Processes (known_agent.instance) that used the name before, the newest first; 0: none. */
    uint64_t earlier[NAME_CLASH_LIMIT];
    unsigned deposed;  /* bit i: earlier[i] was doubted when it lost the name */
    uint64_t since_ms; /* when the present instance took the name */
    uint64_t heard_ms; /* when an earlier instance was last heard; 0: never */
    /* An earlier instance is still running, and leader_take_name_clash() has not reported the clash yet. */
    bool is_unlogged;
};

struct name_clashes {
    bool has_unlogged; /* saves a search of the agents if there is nothing new to log */
};

/* Returns whether two agents were heard under this name recently. */
static bool has_name_clash(const struct leader *ld, const struct known_agent *a)
{
    const struct name_clash *n = a->name_clash;

    return n != NULL && n->heard_ms != 0 && ld->now - n->heard_ms < NAME_CLASH_HEARD_MS;
}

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
    struct name_clash *n = a->name_clash;

    if (ld->now - n->since_ms < NAME_CLASH_LATE_MS)
        return;
    if (!has_name_clash(ld, a)) {
        n->is_unlogged = true;
        ld->name_clashes->has_unlogged = true;
    }
    n->heard_ms = ld->now;
}

bool name_clash_is_deposed(const struct known_agent *a, uint64_t instance)
{
    for (size_t i = 0; a->name_clash != NULL && i < NAME_CLASH_LIMIT; i++) {
        if (a->name_clash->earlier[i] == instance)
            return (a->name_clash->deposed >> i & 1) != 0;
    }
    return false;
}

bool name_clash_take_over(struct leader *ld, struct known_agent *a, uint64_t instance)
{
    bool is_doubted = primary_doubted_ms(ld, a) >= NAME_CLASH_DOUBTED_MS;
    struct name_clash *n;

    if (a->name_clash == NULL)
        a->name_clash = leader_alloc(1, sizeof *a->name_clash);
    n = a->name_clash;
    if (!leader_agent_is_alive(ld, a)) {
        memset(n, 0, sizeof *n);
    } else if (name_clash_is_earlier(n, instance) && (!is_doubted || name_clash_is_deposed(a, instance))) {
        name_clash_heard(ld, a);
        return false;
    } else {
        memmove(n->earlier + 1, n->earlier, sizeof n->earlier - sizeof *n->earlier);
        n->earlier[0] = a->instance;
        n->deposed = n->deposed << 1 | is_doubted;
    }
    n->since_ms = ld->now;
    a->instance = instance;
    a->introduced = false;
    return true;
}

bool leader_take_name_clash(struct leader *ld, struct leader_name_clash *out)
{
    struct known_agent *a, *next;

    if (!ld->name_clashes->has_unlogged)
        return false;
    HASH_ITER(hh, ld->agents, a, next)
    {
        if (a->name_clash != NULL && a->name_clash->is_unlogged) {
            a->name_clash->is_unlogged = false;
            *out = (struct leader_name_clash){a->name, a->address};
            return true;
        }
    }
    ld->name_clashes->has_unlogged = false;
    return false;
}

const char *leader_clashing_name(struct leader *ld, uint64_t now)
{
    struct known_agent *a, *next;

    ld->now = now;
    HASH_ITER(hh, ld->agents, a, next)
    {
        if (has_name_clash(ld, a))
            return a->name;
    }
    return NULL;
}

const struct leader_part name_clash_part = {
    PART_STATE(name_clashes),
};
