/* view/agents: describes a resource's agents, and leaves out those that have exited or were replaced. */
#include "coordinator/leader/view/agents.h"

#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/core/resources.h"

const char *view_agent_state(enum agent_state state)
{
    static const char *const words[] = {
        [AGENT_SERVING] = "serving", [AGENT_SPARE] = "spare", [AGENT_STOPPING] = "stopping",
        [AGENT_SILENT] = "silent",   [AGENT_DOWN] = "down",   [AGENT_GONE] = "silent",
    };

    return words[state];
}

static struct agent_view describe_agent(const struct leader *ld, const struct agent_resource *ar)
{
    const struct known_agent *a = ar->agent;
    struct agent_view v = {.name = a->name,
                           .address = a->address[0] != '\0' ? a->address : NULL,
                           .error = resources_error(ar),
                           .has_wrong_server =
                               ar->server.standing == STANDING_OTHER && leader_agent_is_alive(ld, a),
                           .state = balance_state(ld, ar),
                           .weight = a->availability.weight,
                           .share = balance_share(ld, ar),
                           .heard_ms = ld->now - a->heard_ms};

    if (v.state == AGENT_GONE)
        v.state = leader_agent_is_alive(ld, a) ? AGENT_DOWN : AGENT_SILENT;
    if (resources_is_service(ar)) /* one process does all the work of a service */
        v.share = v.state < AGENT_SILENT && ar == resources_first_agent_of(ld, ar->served);
    return v;
}

/* Appends the agent to the `n` in `out`, unless it has exited in good order. Returns the new number. */
static size_t append_agent(const struct leader *ld, const struct agent_resource *ar, struct agent_view *out,
                           size_t n)
{
    if (n == VIEW_AGENT_LIMIT)
        return n;
    out[n] = describe_agent(ld, ar);
    return ar->agent->availability.stopping && out[n].state >= AGENT_SILENT ? n : n + 1;
}

/* Removes from `dead` the last agent that fell silent before the successor joined, and returns how many are
 * left. An orchestrator replaces a dead agent with one of another name. */
static size_t drop_predecessor(const struct known_agent *successor, const struct agent_resource **dead,
                               size_t n)
{
    size_t last = n;

    for (size_t i = 0; i < n; i++) {
        uint64_t heard_ms = dead[i]->agent->heard_awake_ms;

        if (heard_ms < successor->joined_awake_ms &&
            (last == n || heard_ms > dead[last]->agent->heard_awake_ms))
            last = i;
    }
    if (last == n)
        return n;
    dead[last] = dead[n - 1];
    return n - 1;
}

static int compare_agents(const void *a, const void *b)
{
    return strcmp(((const struct agent_view *)a)->name, ((const struct agent_view *)b)->name);
}

size_t view_agents(struct leader *ld, uint64_t now, const char *resource,
                   struct agent_view out[VIEW_AGENT_LIMIT])
{
    const struct served_resource *s = resources_find(ld, resource);
    const struct agent_resource **dead;
    size_t n = 0, n_dead = 0;

    if (s == NULL || s->agents == NULL)
        return 0;
    ld->now = now;
    dead = leader_alloc(HASH_COUNT(ld->agents), sizeof(const struct agent_resource *));
    for (const struct agent_resource *ar = s->agents; ar != NULL; ar = ar->resource_next) {
        if (leader_agent_is_alive(ld, ar->agent))
            n = append_agent(ld, ar, out, n);
        else if (now - ar->agent->heard_ms <= VIEW_SILENT_MS)
            dead[n_dead++] = ar;
    }
    for (const struct agent_resource *ar = s->agents; ar != NULL; ar = ar->resource_next)
        n_dead = drop_predecessor(ar->agent, dead, n_dead);
    for (size_t i = 0; i < n_dead; i++)
        n = append_agent(ld, dead[i], out, n);
    free(dead);
    qsort(out, n, sizeof *out, compare_agents);
    return n;
}
