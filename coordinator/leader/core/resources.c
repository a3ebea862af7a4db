/* resources: links agents to the resources that they list, and sends them the registry's definitions. */
#include "coordinator/leader/core/resources.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/auth/authorize.h"
#include "coordinator/leader/core/balance.h"
#include "coordinator/leader/core/task_lists.h"
#include "libtx/shared/db/kind.h"

enum {
    /* A definition is identified by its hash. This value stands for "no definition". */
    DEFINITION_NONE = 1,
};

struct attachment {
    struct attachment *next;
    max_align_t data[];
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
static struct wire_definition definition_for(const struct leader *ld, const struct agent_resource *ar)
{
    const struct ledger_resource *r = ledger_get_resource(ld->ledger, ar->served->name);
    const struct wire_definition none = {.name = ar->served->name, .hash = DEFINITION_NONE};

    if (r == NULL || (ar->by_registry ? !r->declared : strcmp(r->kind, ar->kind) == 0))
        return none;
    return (struct wire_definition){
        .name = r->name, .hash = definition_hash(r), .kind = r->kind, .settings = r->settings};
}

/* Decides whether the agent may get tasks for this resource, and whether it must be sent the definition. Call
 * it whenever the agent or the registry has changed. */
static void definitions_update(struct leader *ld, struct agent_resource *ar)
{
    const struct ledger_resource *r = ledger_get_resource(ld->ledger, ar->served->name);
    uint64_t current = ar->definition == 0 && !ar->by_registry ? DEFINITION_NONE : ar->definition;

    ar->kind_matches = ar->kind[0] != '\0' && (r == NULL || strcmp(r->kind, ar->kind) == 0);
    ar->define = current != definition_for(ld, ar).hash;
    ld->tasks_dirty = ld->tasks_dirty || ar->define;
}

bool resources_definitions_due(const struct known_agent *a)
{
    const struct agent_resource *ar;

    DL_FOREACH(a->resources, ar)
    {
        if (ar->define)
            return true;
    }
    return false;
}

size_t resources_take_definitions(const struct leader *ld, struct known_agent *a,
                                  struct wire_definition out[RESOURCE_LIMIT])
{
    struct agent_resource *ar;
    size_t n = 0;

    DL_FOREACH(a->resources, ar)
    {
        if (!ar->define || n == RESOURCE_LIMIT)
            continue;
        out[n++] = definition_for(ld, ar);
        ar->define = false;
    }
    return n;
}

/* Resources and their agents */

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

void *resources_attach(struct served_resource *s, size_t size)
{
    struct attachment *a = leader_alloc(1, sizeof *a + size);

    a->next = s->attachments;
    s->attachments = a;
    return a->data;
}

static bool is_listening(const struct agent_resource *ar)
{
    return ar->agent->address[0] != '\0';
}

struct agent_resource *resources_oldest_agent(const struct leader *ld, const struct served_resource *s)
{
    struct agent_resource *ar, *oldest = NULL;

    DL_FOREACH2(s->agents, ar, resource_next)
    {
        if (balance_state(ld, ar) != AGENT_GONE &&
            (oldest == NULL || (is_listening(ar) && !is_listening(oldest))))
            oldest = ar;
    }
    return oldest;
}

bool resources_is_service(const struct agent_resource *ar)
{
    return kind_get(ar->kind)->is_embedded;
}

/* Returns ORDER_UNKNOWN for an unregistered resource. That can happen although one with an unfinished branch
 * cannot be removed: a commit may be requested while the removal is on its way to the log, and an operator may
 * commit a branch that a scan has discovered anywhere. */
enum commit_order resources_commit_order(const struct leader *ld, const char *resource)
{
    const struct ledger_resource *r = ledger_get_resource(ld->ledger, resource);

    if (r == NULL)
        return ORDER_UNKNOWN;
    return kind_get(r->kind)->commits_last ? ORDER_LAST : ORDER_FIRST;
}

bool resources_is_checked(const struct agent_resource *ar)
{
    return ar->check.passed != 0 && ar->check.changes == ar->served->changes && ar->up &&
           ar->instance == ar->agent->instance;
}

bool resources_has_passed(const struct agent_resource *ar, uint64_t check)
{
    return ar->check.passed >= check && resources_is_checked(ar);
}

const char *resources_error(const struct agent_resource *ar)
{
    if (ar->error[0] != '\0')
        return ar->error;
    return ar->is_reachable && !ar->up ? standing_refusal(ar->server.standing) : NULL;
}

struct agent_resource *resources_first_agent_of(const struct leader *ld, const struct served_resource *s)
{
    struct agent_resource *ar, *first = resources_oldest_agent(ld, s);

    if (first == NULL || resources_is_service(first))
        return first;
    DL_FOREACH2(s->agents, ar, resource_next)
    {
        enum agent_state state = balance_state(ld, ar), best = balance_state(ld, first);

        if (state < best || (state == best && is_listening(ar) && !is_listening(first)))
            first = ar;
    }
    return first;
}

const struct agent_resource *resources_first_agent(const struct leader *ld, const char *resource)
{
    const struct served_resource *s = resources_find(ld, resource);

    return s == NULL ? NULL : resources_first_agent_of(ld, s);
}

static void agent_resource_free(struct agent_resource *ar)
{
    ar->served->changes++;
    DL_DELETE(ar->agent->resources, ar);
    DL_DELETE2(ar->served->agents, ar, resource_prev, resource_next);
    task_lists_merge(&ar->served->lists, &ar->lists);
    free(ar);
}

struct agent_resource *resources_find_at_agent(const struct known_agent *a, const char *resource)
{
    struct agent_resource *ar = a->resources;

    while (ar != NULL && strcmp(ar->served->name, resource) != 0)
        ar = ar->next;
    return ar;
}

static struct agent_resource *agent_resource_get(struct leader *ld, struct known_agent *a, const char *resource)
{
    struct agent_resource *ar = resources_find_at_agent(a, resource);

    if (ar != NULL)
        return ar;
    ar = leader_alloc(1, sizeof *ar);
    ar->agent = a;
    ar->served = resources_get(ld, resource);
    DL_APPEND(a->resources, ar);
    DL_APPEND2(ar->served->agents, ar, resource_prev, resource_next);
    return ar;
}

void resources_forget_agent(struct known_agent *a)
{
    while (a->resources != NULL)
        agent_resource_free(a->resources);
}

void resources_move_agent_last(struct known_agent *a)
{
    struct agent_resource *ar;

    DL_FOREACH(a->resources, ar)
    {
        DL_DELETE2(ar->served->agents, ar, resource_prev, resource_next);
        DL_APPEND2(ar->served->agents, ar, resource_prev, resource_next);
    }
}

/* Agents' lists of resources */

void resources_register(struct leader *ld, struct served_resource *s, const char *kind)
{
    struct record record = {.type = RECORD_ADD_RESOURCE};

    if (s->adding)
        return;
    record.resource.name = s->name;
    record.resource.kind = kind;
    s->adding = true;
    s->proposal_id = leader_log(ld, &record);
}

/* Returns whether the agent's kind may replace the registered one. Only MariaDB and MySQL may replace each
 * other, because they have the same branches and receipts. The agent must have reached its server, which proves
 * the kind. Another agent that has reached a server of the registered kind prevents the change, so a new leader
 * first gives it the time to connect. */
static bool is_kind_corrected(const struct leader *ld, const struct agent_resource *ar)
{
    const struct ledger_resource *r;
    const struct agent_resource *other;

    if (ar->kind_matches || ar->by_registry || !ar->is_reachable ||
        ld->now - ld->leading_since < ld->options.agent_timeout_ms)
        return false;
    DL_FOREACH2(ar->served->agents, other, resource_next)
    {
        if (other->kind_matches && other->is_reachable)
            return false;
    }
    r = ledger_get_resource(ld->ledger, ar->served->name);
    return r != NULL && !r->declared && kind_get(r->kind)->dialect != NULL &&
           kind_get(ar->kind)->dialect != NULL;
}

void resources_correct_kinds(struct leader *ld, const struct known_agent *a)
{
    const struct agent_resource *ar;

    DL_FOREACH(a->resources, ar)
    {
        if (is_kind_corrected(ld, ar))
            resources_register(ld, ar->served, ar->kind);
    }
}

static void agent_resource_take(struct leader *ld, struct agent_resource *ar, const struct wire_resource *r)
{
    if (r->up != 0 && ar->up && (ar->instance != ar->agent->instance || r->definition != ar->definition))
        ar->served->changes++;
    ar->instance = ar->agent->instance;
    ar->is_listed = true;
    if (ar->is_reachable && r->up == 0)
        ar->lost_ms = ld->now;
    ar->is_reachable = r->up != 0;
    ar->checks_lineage = r->checks_lineage != 0;
    ar->by_registry = r->by_registry != 0;
    ar->definition = r->definition;
    if (r->in_doubt != ar->in_doubt || r->oldest_ms != ar->oldest_ms) /* the figures are from a new scan */
        ar->finished_since_scan = 0;
    ar->in_doubt = r->in_doubt;
    ar->oldest_ms = r->oldest_ms;
    ar->found = r->found;
    ar->resolved = r->resolved;
    ar->rate = r->rate;
    snprintf(ar->kind, sizeof ar->kind, "%s", r->kind != NULL ? r->kind : "");
    snprintf(ar->error, sizeof ar->error, "%s", r->error != NULL ? r->error : "");
    definitions_update(ld, ar);
}

void resources_take_list(struct leader *ld, struct known_agent *a, const struct sender *sender,
                         const struct wire_pull *m)
{
    struct agent_resource *ar, *next;

    if (m->n_resources == 0)
        return;
    DL_FOREACH(a->resources, ar)
    {
        ar->is_listed = false;
    }
    for (size_t i = 0; i < m->n_resources; i++) {
        const struct wire_resource *r = &m->resources[i];

        if (!authorize_serves(sender, r->name) || kind_get(r->kind)->is_broker != a->is_instance)
            continue;
        if (r->by_registry == 0 && ledger_get_resource(ld->ledger, r->name) == NULL)
            resources_register(ld, resources_get(ld, r->name), r->kind);
        agent_resource_take(ld, agent_resource_get(ld, a, r->name), r);
    }
    DL_FOREACH_SAFE(a->resources, ar, next)
    {
        if (!ar->is_listed)
            agent_resource_free(ar);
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
    struct agent_resource *ar;

    if (s == NULL)
        return;
    DL_FOREACH2(s->agents, ar, resource_next)
    {
        ar->agent->introduced = false;
        definitions_update(ld, ar);
    }
    ld->tasks_dirty = true;
}

void resources_changed(struct leader *ld, const char *name)
{
    struct served_resource *s = resources_find(ld, name);
    struct agent_resource *ar;

    if (s == NULL)
        return;
    DL_FOREACH2(s->agents, ar, resource_next)
    {
        definitions_update(ld, ar);
    }
}

/* Allows the resources in a lost entry to be proposed again. */
static void resources_proposed(struct leader *ld, uint64_t proposal_id, bool committed)
{
    struct served_resource *s, *next;

    if (committed)
        return;
    HASH_ITER(hh, ld->served, s, next)
    {
        if (s->proposal_id == proposal_id)
            s->adding = false;
    }
}

static void resources_clear(struct leader *ld, bool notify)
{
    struct served_resource *s, *next;

    (void)notify;
    HASH_ITER(hh, ld->served, s, next)
    {
        HASH_DEL(ld->served, s);
        while (s->attachments != NULL) {
            struct attachment *a = s->attachments;

            s->attachments = a->next;
            free(a);
        }
        free(s);
    }
}

const struct leader_part resources_part = {
    .proposed = resources_proposed,
    .clear = resources_clear,
};
