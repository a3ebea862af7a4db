/* view/obstacle: explains to an operator why a branch is not finished: no agent can work in its resource, or an
 * application still holds the branch open. */
#include "coordinator/leader/view/obstacle.h"

#include <string.h>

#include "coordinator/leader/agents/denials.h"
#include "coordinator/leader/core/balance.h"
#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/deadlock/deadlock.h"
#include "libtx/shared/db/kind.h"
#include "libtx/shared/util/utf8.h"

const struct agent_resource *view_shown_agent(const struct leader *ld, const struct served_resource *s)
{
    const struct agent_resource *ar = resources_first_agent_of(ld, s);

    if (ar != NULL)
        return ar;
    DL_FOREACH2(s->agents, ar, resource_next)
    {
        if (leader_agent_is_alive(ld, ar->agent))
            return ar;
    }
    return s->agents;
}

bool view_is_up(const struct leader *ld, const struct agent_resource *ar)
{
    return leader_agent_is_alive(ld, ar->agent) && ar->up && ar->kind_matches;
}

static void explain_absence(const struct leader *ld, const char *resource, const char *purpose, char *out)
{
    const struct ledger_resource *r = ledger_get_resource(ld->ledger, resource);
    const char *denied = denials_explain(ld, resource);

    utf8_format(out, VIEW_OBSTACLE_SIZE, "waits for an agent of %s to %s: %s%s", resource, purpose,
                denied != NULL ? "" : "start ",
                denied != NULL ? denied : leader_server_of(r != NULL ? r->kind : NULL));
}

/* The agent is alive, but not up. */
static void explain_outage(const struct agent_resource *ar, char *out)
{
    const char *resource = ar->served->name, *agent = ar->agent->name;

    if (!ar->kind_matches)
        utf8_format(out, VIEW_OBSTACLE_SIZE,
                    "waits for an agent that can open %s, which %s cannot: run txadmin resource test %s",
                    resource, agent, resource);
    else if (ar->server.standing == STANDING_OTHER)
        utf8_format(out, VIEW_OBSTACLE_SIZE,
                    "waits for an agent on the right server of %s, because %s reaches another one: see txadmin "
                    "doctor",
                    resource, agent);
    else if (ar->is_reachable)
        utf8_format(
            out, VIEW_OBSTACLE_SIZE,
            "waits for the check of the server that %s reaches for %s: if that lasts, see txadmin doctor",
            agent, resource);
    else if (resources_is_service(ar))
        utf8_format(out, VIEW_OBSTACLE_SIZE,
                    "waits for the service %s, which runs but is not ready: run txadmin resource test %s",
                    resource, resource);
    else
        utf8_format(out, VIEW_OBSTACLE_SIZE,
                    "waits for the server of %s, which %s cannot %s: start it, or run txadmin resource test %s",
                    resource, agent, kind_get(ar->kind)->can_be_unfit ? "use" : "reach", resource);
}

bool view_obstacle(const struct leader *ld, const char *resource, const char *purpose,
                   char out[VIEW_OBSTACLE_SIZE])
{
    const struct served_resource *s = resources_find(ld, resource);
    const struct agent_resource *ar = s != NULL ? view_shown_agent(ld, s) : NULL;

    if (ledger_drain_state(ld->ledger, resource) == DRAIN_DONE)
        utf8_format(out, VIEW_OBSTACLE_SIZE, "waits for %s, which is drained: run txadmin resource resume %s",
                    resource, resource);
    else if (ar == NULL || !leader_agent_is_alive(ld, ar->agent))
        explain_absence(ld, resource, purpose, out);
    else if (!view_is_up(ld, ar))
        explain_outage(ar, out);
    else if (balance_state(ld, ar) == AGENT_SILENT)
        utf8_format(out, VIEW_OBSTACLE_SIZE,
                    "waits for an agent of %s to %s: %s has been silent for %llu s; %s", resource, purpose,
                    ar->agent->name, (unsigned long long)(balance_silence_ms(ld, ar->agent) / 1000),
                    leader_silence_remedy(ar->kind));
    else
        return false;
    return true;
}

struct unscanned_search {
    const struct leader *ld;
    const char *resource;
};

static bool search_unscanned(void *arg, const struct ledger_resource *r)
{
    struct unscanned_search *search = arg;
    char obstacle[VIEW_OBSTACLE_SIZE];

    if (view_obstacle(search->ld, r->name, "", obstacle))
        search->resource = r->name;
    return search->resource == NULL;
}

const char *view_find_unscanned(const struct leader *ld, const struct decision *decision)
{
    struct unscanned_search search = {.ld = ld};

    if (decision->origin == ORIGIN_OPERATOR)
        ledger_each_resource(ld->ledger, search_unscanned, &search);
    return search.resource;
}

bool view_advise_on_direct(const struct leader *ld, const struct txid *id, char out[VIEW_OBSTACLE_SIZE])
{
    struct open_txn_view t;

    *out = '\0';
    if (!deadlock_view_txn(ld, id, &t))
        return false;
    for (const struct open_txn_branch *b = t.branches; b < t.branches + t.n_branches; b++) {
        size_t n = strlen(out);

        if (b->backend != 0)
            utf8_format(out + n, VIEW_OBSTACLE_SIZE - n, "%s %llu in %s",
                        n == 0 ? "end the program, or its own database sessions:" : ",",
                        (unsigned long long)b->backend, b->resource);
    }
    return *out != '\0';
}
