/* view/resources: describes each resource by the ledger, its best agent and that agent's last scan. */
#include "coordinator/leader/view/resources.h"

#include <stdio.h>
#include <sys/param.h>

#include "coordinator/leader/agents/denials.h"
#include "coordinator/leader/core/balance.h"
#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/recovery/lineage.h"
#include "coordinator/leader/recovery/recovery.h"
#include "coordinator/leader/recovery/witness.h"
#include "coordinator/leader/view/obstacle.h"
#include "coordinator/leader/view/transactions.h"
#include "libtx/shared/db/kind.h"

static void count_unfinished(struct leader *ld)
{
    struct served_resource *s, *next;
    struct leader_txn *t, *next_txn;

    HASH_ITER(hh, ld->served, s, next)
    {
        s->unfinished = 0;
    }
    HASH_ITER(hh, ld->txns, t, next_txn)
    {
        for (size_t i = 0; i < t->commit.n; i++) {
            const struct commit_branch *b = &t->commit.branches[i];

            if (b->state != BRANCH_VOTING && b->state != BRANCH_FINISHING)
                continue;
            s = resources_find(ld, b->resource);
            if (s != NULL)
                s->unfinished++;
        }
    }
}

struct resource_walk {
    struct leader *ld;
    uint64_t now;
    bool (*f)(void *arg, const struct leader_resource *r);
    void *arg;
};

/* Sets r->error to the error of the agent `ar`. If it reports none, takes the error of another agent that
 * could not open the resource. */
static void view_set_error(const struct leader *ld, const struct served_resource *s,
                           const struct agent_resource *ar, struct leader_resource *r)
{
    const struct agent_resource *other;

    if (resources_error(ar) != NULL)
        r->error = resources_error(ar);
    DL_FOREACH2(s->agents, other, resource_next)
    {
        if (r->error == NULL && !other->kind_matches && leader_agent_is_alive(ld, other->agent) &&
            other->error[0] != '\0')
            r->error = other->error;
    }
}

/* An agent that has announced its stop and fallen silent has exited, even before its timeout. */
static bool is_running(const struct leader *ld, const struct agent_resource *ar)
{
    if (ar->agent->availability.stopping && !balance_is_responsive(ld, ar))
        return false;
    return leader_agent_is_alive(ld, ar->agent);
}

static uint32_t count_agents(const struct leader *ld, const struct served_resource *s)
{
    const struct agent_resource *ar;
    uint32_t n = 0;

    DL_FOREACH2(s->agents, ar, resource_next)
    {
        n += is_running(ld, ar) && ar->kind_matches;
    }
    return n;
}

/* Raises the figures to those of the agent's last scan, which also sees branches that are too young or too many
 * to be reported. The age leaves out branches that wait for another branch's commit, like in_doubt_ms. */
static void view_add_scan(const struct leader *ld, const struct agent_resource *ar, struct leader_resource *r)
{
    uint32_t n = ar->in_doubt - ar->finished_since_scan;
    uint64_t oldest_ms;

    if (!recovery_has_waiting(ld, ar->served, &oldest_ms))
        oldest_ms = ar->oldest_ms;
    if (n > r->in_doubt)
        r->in_doubt = n;
    if (n > 0 && oldest_ms > r->oldest_ms)
        r->oldest_ms = oldest_ms;
    r->found = ar->found;
    r->resolved = ar->resolved;
    r->rate = ar->rate;
    if (r->found > r->resolved)
        r->resolved += MIN(ar->finished_since_scan, r->found - r->resolved);
}

static bool view_emit_resource(const struct resource_walk *w, struct leader_resource *r)
{
    const struct agent_resource *ar;
    const struct served_resource *s;
    char lacks[TEXT_LIMIT + 64];

    r->denied = r->error = denials_explain(w->ld, r->name);
    r->lacks = lineage_problem(w->ld, r->name);
    r->is_loss_unproven = lineage_is_unproven(w->ld, r->name);
    if (r->lacks != NULL && r->error == NULL) {
        snprintf(lacks, sizeof lacks, "its server %s commits: %s; see txadmin doctor",
                 r->is_loss_unproven ? "may lack" : "lacks", r->lacks);
        r->error = lacks;
    }
    r->is_witness_stalled = leader_why_witness_stalls(w->ld, r->name) != NULL;
    r->drain = ledger_drain_state(w->ld->ledger, r->name);
    s = resources_find(w->ld, r->name);
    r->is_idle = kind_get(r->kind)->is_broker && r->drain != DRAIN_DONE &&
                 (s == NULL || (s->doubts.n == 0 && count_agents(w->ld, s) == 0));
    if (s == NULL)
        return w->f(w->arg, r);
    r->unfinished = s->unfinished;
    r->in_doubt = s->doubts.n;
    r->oldest_ms = s->doubts.oldest_ms;
    ar = view_shown_agent(w->ld, s);
    if (ar != NULL) {
        r->agent = ar->agent->name;
        r->address = ar->agent->address[0] != '\0' ? ar->agent->address : NULL;
        r->agents = count_agents(w->ld, s);
        view_set_error(w->ld, s, ar, r);
        r->by_registry = ar->by_registry;
        r->heard_ms = w->now - ar->agent->heard_ms;
        r->alive = leader_agent_is_alive(w->ld, ar->agent);
        r->is_silent = balance_state(w->ld, ar) == AGENT_SILENT;
        r->up = view_is_up(w->ld, ar) && !r->is_silent;
        if (r->is_silent && r->error == NULL)
            r->error = "its agent is silent";
        if (r->up)
            view_add_scan(w->ld, ar, r);
    }
    if (r->drain == DRAIN_DONE) {
        r->up = false;
        r->error = NULL;
    }
    return w->f(w->arg, r);
}

static bool walk_resource(void *arg, const struct ledger_resource *resource)
{
    struct leader_resource r = {.name = resource->name,
                                .kind = resource->kind,
                                .settings = resource->settings,
                                .listed = true,
                                .declared = resource->declared,
                                .added_ms = resource->added_ms,
                                .altered_ms = resource->altered_ms};

    return view_emit_resource(arg, &r);
}

/* Returns whether a running agent expects the resource's settings from the ledger. The leader also remembers
 * retired agents, which must not keep a removed resource in view. `s` may be NULL. */
static bool is_expected(const struct leader *ld, const struct served_resource *s)
{
    for (const struct agent_resource *ar = s != NULL ? s->agents : NULL; ar != NULL; ar = ar->resource_next) {
        if (ar->by_registry && is_running(ld, ar))
            return true;
    }
    return false;
}

/* Lists resources whose agents expect settings from the ledger, but that no operator has declared. */
static void walk_undeclared(struct resource_walk *w)
{
    const struct served_resource *s, *next;

    HASH_ITER(hh, w->ld->served, s, next)
    {
        struct leader_resource r = {.name = s->name};

        if (!is_expected(w->ld, s) || ledger_get_resource(w->ld->ledger, s->name) != NULL)
            continue;
        if (!view_emit_resource(w, &r))
            return;
    }
}

/* Lists a resource that an agent offers without permission, unless it was listed already. */
static bool walk_denied(void *arg, const char *resource)
{
    const struct resource_walk *w = arg;
    const struct served_resource *s = resources_find(w->ld, resource);

    if (is_expected(w->ld, s) || ledger_get_resource(w->ld->ledger, resource) != NULL)
        return true;
    return view_emit_resource(w, &(struct leader_resource){.name = resource});
}

void leader_each_resource(struct leader *ld, uint64_t now,
                          bool (*f)(void *arg, const struct leader_resource *r), void *arg)
{
    struct resource_walk w = {.ld = ld, .now = now, .f = f, .arg = arg};

    leader_count_doubts(ld, now);
    count_unfinished(ld);
    ledger_each_resource(ld->ledger, walk_resource, &w);
    if (ld->leading) {
        walk_undeclared(&w);
        denials_each(ld, walk_denied, &w);
    }
}

void leader_each_listed_resource(struct leader *ld, uint64_t now,
                                 bool (*f)(void *arg, const struct leader_resource *r), void *arg)
{
    ld->now = now;
    ledger_each_resource(ld->ledger, walk_resource,
                         &(struct resource_walk){.ld = ld, .now = now, .f = f, .arg = arg});
}

void leader_each_agent(struct leader *ld, uint64_t now, const char *resource,
                       void (*f)(void *arg, const char *agent), void *arg)
{
    const struct served_resource *s;
    const struct agent_resource *ar;
    size_t n_instances = 0;

    ld->now = now;
    s = resources_find(ld, resource);
    if (s == NULL)
        return;
    DL_FOREACH2(s->agents, ar, resource_next)
    {
        n_instances += ar->agent->is_instance;
        if (leader_agent_is_alive(ld, ar->agent) && n_instances <= ASKED_INSTANCE_LIMIT)
            f(arg, ar->agent->name);
    }
}
