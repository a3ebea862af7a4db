/* resources: see resources.h. */
#include "coordinator/leader/resources.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/auth/authorize.h"
#include "coordinator/leader/balance.h"
#include "coordinator/leader/lineage.h"
#include "coordinator/leader/primary.h"
#include "coordinator/leader/task_lists.h"
#include "libtx/shared/db/kind.h"

enum {
    /* A definition is identified by its hash. This value stands for "no definition". */
    DEFINITION_NONE = 1,
};

/* Definitions */

/* FNV-1a (Fowler, Noll, Vo), 64 bits. */
static uint64_t hash_text(uint64_t h, const char *s)
{
    do {
        h = (h ^ (uint8_t)*s) * 0x100000001b3ULL;
    } while (*s++ != '\0');
    return h;
}

static uint64_t definition_hash(const struct ledger_resource *r)
{
    uint64_t h = hash_text(hash_text(0xcbf29ce484222325ULL, r->kind), r->settings);

    return h > DEFINITION_NONE ? h : h + 2;
}

/* Returns the definition that the agent must have. An agent's own settings take precedence, unless it opened
 * the resource as another kind than the registry's. */
static struct wire_definition definition_for(const struct leader *ld, const struct binding *binding)
{
    const struct ledger_resource *r = ledger_get_resource(ld->ledger, binding->served->name);
    const struct wire_definition none = {.name = binding->served->name, .hash = DEFINITION_NONE};

    if (r == NULL || (binding->by_registry ? !r->declared : strcmp(r->kind, binding->kind) == 0))
        return none;
    return (struct wire_definition){
        .name = r->name, .hash = definition_hash(r), .kind = r->kind, .settings = r->settings};
}

/* Decides whether the agent may get tasks for this resource, and whether it must be sent the definition. Call
 * it whenever the agent or the registry has changed. */
static void definitions_update(struct leader *ld, struct binding *binding)
{
    const struct ledger_resource *r = ledger_get_resource(ld->ledger, binding->served->name);
    uint64_t current =
        binding->definition == 0 && !binding->by_registry ? DEFINITION_NONE : binding->definition;

    binding->kind_matches = binding->kind[0] != '\0' && (r == NULL || strcmp(r->kind, binding->kind) == 0);
    binding->define = current != definition_for(ld, binding).hash;
    ld->tasks_dirty = ld->tasks_dirty || binding->define;
}

bool resources_definitions_due(const struct known_agent *a)
{
    const struct binding *binding;

    DL_FOREACH(a->bindings, binding)
    {
        if (binding->define)
            return true;
    }
    return false;
}

size_t resources_take_definitions(const struct leader *ld, struct known_agent *a,
                                  struct wire_definition out[RESOURCE_LIMIT])
{
    struct binding *binding;
    size_t n = 0;

    DL_FOREACH(a->bindings, binding)
    {
        if (!binding->define || n == RESOURCE_LIMIT)
            continue;
        out[n++] = definition_for(ld, binding);
        binding->define = false;
    }
    return n;
}

/* Resources and their bindings */

struct served_resource *resources_find(const struct leader *ld, const char *name)
{
    struct served_resource *s;

    HASH_FIND_STR(ld->served, name, s);
    return s;
}

struct served_resource *resources_get(struct leader *ld, const char *name)
{
    struct served_resource *s = resources_find(ld, name);

    if (s != NULL)
        return s;
    s = leader_alloc(1, sizeof *s);
    snprintf(s->name, sizeof s->name, "%s", name);
    HASH_ADD_STR(ld->served, name, s);
    return s;
}

static bool is_listening(const struct binding *binding)
{
    return binding->agent->address[0] != '\0';
}

struct binding *resources_oldest_agent(const struct leader *ld, const struct served_resource *s)
{
    struct binding *binding, *oldest = NULL;

    DL_FOREACH2(s->bindings, binding, resource_next)
    {
        if (balance_state(ld, binding) != AGENT_GONE &&
            (oldest == NULL || (is_listening(binding) && !is_listening(oldest))))
            oldest = binding;
    }
    return oldest;
}

bool resources_is_service(const struct binding *binding)
{
    return kind_get(binding->kind)->is_embedded;
}

/* A resource with an unfinished branch cannot be removed. But a commit may be requested while the removal is on
 * its way to the log, and an operator may commit a branch that a scan has discovered anywhere. */
enum commit_turn resources_commit_turn(const struct leader *ld, const char *resource)
{
    const struct ledger_resource *r = ledger_get_resource(ld->ledger, resource);

    if (r == NULL)
        return TURN_UNKNOWN;
    return kind_get(r->kind)->commits_last ? TURN_LAST : TURN_FIRST;
}

const char *resources_error(const struct binding *binding)
{
    if (binding->error[0] != '\0')
        return binding->error;
    return binding->is_reachable && !binding->up ? standing_refusal(binding->server.standing) : NULL;
}

struct binding *resources_first_agent_of(const struct leader *ld, const struct served_resource *s)
{
    struct binding *binding, *first = resources_oldest_agent(ld, s);

    if (first == NULL || resources_is_service(first))
        return first;
    DL_FOREACH2(s->bindings, binding, resource_next)
    {
        enum agent_state state = balance_state(ld, binding), best = balance_state(ld, first);

        if (state < best || (state == best && is_listening(binding) && !is_listening(first)))
            first = binding;
    }
    return first;
}

const struct binding *resources_first_agent(const struct leader *ld, const char *resource)
{
    const struct served_resource *s = resources_find(ld, resource);

    return s == NULL ? NULL : resources_first_agent_of(ld, s);
}

static void binding_free(struct binding *binding)
{
    binding->served->changes++;
    DL_DELETE(binding->agent->bindings, binding);
    DL_DELETE2(binding->served->bindings, binding, resource_prev, resource_next);
    task_lists_merge(&binding->served->lists, &binding->lists);
    free(binding->verdict);
    free(binding->check);
    free(binding);
}

struct binding *resources_find_binding(const struct known_agent *a, const char *resource)
{
    struct binding *binding = a->bindings;

    while (binding != NULL && strcmp(binding->served->name, resource) != 0)
        binding = binding->next;
    return binding;
}

static struct binding *binding_get(struct leader *ld, struct known_agent *a, const char *resource)
{
    struct binding *binding = resources_find_binding(a, resource);

    if (binding != NULL)
        return binding;
    binding = leader_alloc(1, sizeof *binding);
    binding->agent = a;
    binding->verdict = primary_verdict_new();
    binding->check = lineage_check_new();
    binding->served = resources_get(ld, resource);
    DL_APPEND(a->bindings, binding);
    DL_APPEND2(binding->served->bindings, binding, resource_prev, resource_next);
    return binding;
}

void resources_unbind_agent(struct known_agent *a)
{
    while (a->bindings != NULL)
        binding_free(a->bindings);
}

void resources_move_agent_last(struct known_agent *a)
{
    struct binding *binding;

    DL_FOREACH(a->bindings, binding)
    {
        DL_DELETE2(binding->served->bindings, binding, resource_prev, resource_next);
        DL_APPEND2(binding->served->bindings, binding, resource_prev, resource_next);
    }
}

/* Agents' lists of resources */

static void register_resource(struct leader *ld, struct served_resource *s, const char *kind)
{
    struct record record = {.type = RECORD_ADD_RESOURCE};

    if (s->adding)
        return;
    record.resource.name = s->name;
    record.resource.kind = kind;
    s->adding = true;
    s->proposal_id = leader_log(ld, &record);
}

/* MariaDB and MySQL have the same branches and receipts, and an agent is up only if its server is of its kind.
 * So the change is no greater than a new address in the agent's settings. An agent that has reached a server of
 * the registered kind prevents it, and a new leader first gives such an agent the time to connect. */
static bool is_kind_corrected(const struct leader *ld, const struct binding *binding)
{
    const struct ledger_resource *r;
    const struct binding *other;

    if (binding->kind_matches || binding->by_registry || !binding->is_reachable ||
        ld->now - ld->leading_since < ld->options.agent_timeout_ms)
        return false;
    DL_FOREACH2(binding->served->bindings, other, resource_next)
    {
        if (other->kind_matches && other->is_reachable)
            return false;
    }
    r = ledger_get_resource(ld->ledger, binding->served->name);
    return r != NULL && !r->declared && kind_get(r->kind)->dialect != NULL &&
           kind_get(binding->kind)->dialect != NULL;
}

void resources_correct_kinds(struct leader *ld, const struct known_agent *a)
{
    const struct binding *binding;

    DL_FOREACH(a->bindings, binding)
    {
        if (is_kind_corrected(ld, binding))
            register_resource(ld, binding->served, binding->kind);
    }
}

static void binding_take(struct leader *ld, struct binding *binding, const struct wire_resource *r)
{
    if (r->up != 0 && binding->up &&
        (binding->instance != binding->agent->instance || r->definition != binding->definition))
        binding->served->changes++;
    binding->instance = binding->agent->instance;
    binding->is_listed = true;
    binding->is_reachable = r->up != 0;
    binding->checks_lineage = r->checks_lineage != 0;
    binding->by_registry = r->by_registry != 0;
    binding->definition = r->definition;
    binding->in_doubt = r->in_doubt;
    binding->oldest_ms = r->oldest_ms;
    binding->found = r->found;
    binding->resolved = r->resolved;
    binding->rate = r->rate;
    snprintf(binding->kind, sizeof binding->kind, "%s", r->kind != NULL ? r->kind : "");
    snprintf(binding->error, sizeof binding->error, "%s", r->error != NULL ? r->error : "");
    definitions_update(ld, binding);
}

void resources_bind_agent(struct leader *ld, struct known_agent *a, const struct sender *sender,
                          const struct wire_pull *m)
{
    struct binding *binding, *next;

    if (m->n_resources == 0)
        return;
    DL_FOREACH(a->bindings, binding)
    {
        binding->is_listed = false;
    }
    for (size_t i = 0; i < m->n_resources; i++) {
        const struct wire_resource *r = &m->resources[i];

        if (!authorize_serves(sender, r->name))
            continue;
        if (r->by_registry == 0 && ledger_get_resource(ld->ledger, r->name) == NULL)
            register_resource(ld, resources_get(ld, r->name), r->kind);
        binding_take(ld, binding_get(ld, a, r->name), r);
    }
    DL_FOREACH_SAFE(a->bindings, binding, next)
    {
        if (!binding->is_listed)
            binding_free(binding);
    }
    a->introduced = true;
}

/* Applied records */

void resources_added(struct leader *ld, const char *name)
{
    struct served_resource *s = resources_find(ld, name);

    if (s != NULL)
        s->adding = false;
    ld->tasks_dirty = true; /* a corrected kind releases the tasks that waited for an agent */
    resources_changed(ld, name);
}

void resources_removed(struct leader *ld, const char *name)
{
    struct served_resource *s = resources_find(ld, name);
    struct binding *binding;

    if (s == NULL)
        return;
    DL_FOREACH2(s->bindings, binding, resource_next)
    {
        binding->agent->introduced = false;
        definitions_update(ld, binding);
    }
    ld->tasks_dirty = true;
}

void resources_changed(struct leader *ld, const char *name)
{
    struct served_resource *s = resources_find(ld, name);
    struct binding *binding;

    if (s == NULL)
        return;
    DL_FOREACH2(s->bindings, binding, resource_next)
    {
        definitions_update(ld, binding);
    }
}

void resources_lost(struct leader *ld, uint64_t proposal_id)
{
    struct served_resource *s, *next;

    HASH_ITER(hh, ld->served, s, next)
    {
        if (s->proposal_id == proposal_id)
            s->adding = false;
    }
}

void resources_clear(struct leader *ld)
{
    struct served_resource *s, *next;

    HASH_ITER(hh, ld->served, s, next)
    {
        HASH_DEL(ld->served, s);
        free(s->identity);
        free(s->restore_xid);
        free(s->primary);
        free(s->lineage);
        free(s->quota);
        free(s->recovery);
        free(s->waits);
        free(s);
    }
}
