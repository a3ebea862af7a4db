/* view_agents: see view_agents.h. */
#include "coordinator/leader/view_agents.h"

#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/resources.h"

const char *view_agent_state(enum agent_state state)
{
    static const char *const words[] = {
        [AGENT_SERVING] = "serving", [AGENT_SPARE] = "spare", [AGENT_STOPPING] = "stopping",
        [AGENT_SILENT] = "silent",   [AGENT_DOWN] = "down",   [AGENT_GONE] = "silent",
    };

    return words[state];
}

static struct agent_view describe_agent(const struct leader *ld, const struct binding *binding)
{
    const struct known_agent *a = binding->agent;
    struct agent_view v = {.name = a->name,
                           .address = a->address[0] != '\0' ? a->address : NULL,
                           .error = binding->error[0] != '\0' ? binding->error : NULL,
                           .state = balance_state(ld, binding),
                           .weight = balance_weight(a),
                           .share = balance_share(ld, binding),
                           .heard_ms = ld->now - a->heard_ms};

    if (v.state == AGENT_GONE)
        v.state = leader_agent_is_alive(ld, a) ? AGENT_DOWN : AGENT_SILENT;
    if (resources_is_service(binding)) /* one process does all the work of a service */
        v.share = v.state < AGENT_SILENT && binding == resources_first_agent_of(ld, binding->served);
    return v;
}

static bool has_left(const struct binding *binding, const struct agent_view *v)
{
    return binding->agent->availability.stopping ? v->state >= AGENT_SILENT : v->heard_ms > VIEW_SILENT_MS;
}

/* Appends either the live agents or the dead ones to the `n` in `out`. Returns the new number. */
static size_t append_agents(const struct leader *ld, const struct served_resource *s, bool alive,
                            struct agent_view *out, size_t n)
{
    for (const struct binding *b = s->bindings; b != NULL && n < VIEW_AGENT_LIMIT; b = b->resource_next) {
        if (leader_agent_is_alive(ld, b->agent) != alive)
            continue;
        out[n] = describe_agent(ld, b);
        if (!has_left(b, &out[n]))
            n++;
    }
    return n;
}

static int compare_agents(const void *a, const void *b)
{
    return strcmp(((const struct agent_view *)a)->name, ((const struct agent_view *)b)->name);
}

size_t view_agents(struct leader *ld, uint64_t now, const char *resource,
                   struct agent_view out[VIEW_AGENT_LIMIT])
{
    const struct served_resource *s = resources_find(ld, resource);
    size_t n;

    if (s == NULL)
        return 0;
    ld->now = now;
    n = append_agents(ld, s, true, out, 0);
    n = append_agents(ld, s, false, out, n);
    qsort(out, n, sizeof *out, compare_agents);
    return n;
}
