/* operator_resources: adds, alters and removes resources in the ledger. See leader.h. */
#include <string.h>

#include "coordinator/leader/bindings.h"
#include "coordinator/leader/lineage.h"
#include "coordinator/leader/operator.h"
#include "coordinator/leader/pending.h"
#include "coordinator/leader/recovery.h"

/* Unfinished branches of a resource */

static bool has_branch_in(const struct decision *decision, const char *resource)
{
    for (size_t i = 0; i < decision->n_branches; i++)
        if (strcmp(decision->branches[i].resource, resource) == 0)
            return true;
    return false;
}

struct unfinished_search {
    const struct ledger *ledger;
    const char *resource;
    const struct decision *seen;
};

/* Stops at the first unfinished transaction with a branch in the resource. Skips those that were staged before
 * a restore: no client waits for them, so they need not prevent removing the resource. */
static bool search_unfinished(void *arg, const struct decision *decision)
{
    struct unfinished_search *s = arg;

    if (!decision->ended && ledger_branch_status(s->ledger, &decision->id) != STATUS_LOST &&
        has_branch_in(decision, s->resource))
        s->seen = decision;
    return s->seen == NULL;
}

static const struct flight *undecided_flight_in(const struct leader *ld, const char *resource)
{
    for (const struct flight *f = ld->flights; f != NULL; f = f->hh.next)
        for (size_t i = 0; i < f->commit.n; i++)
            if (f->commit.state < COMMIT_RESOLVING && strcmp(f->commit.branches[i].resource, resource) == 0)
                return f;
    return NULL;
}

/* Finds a live agent that prevents removing the resource. With `prepared`, that is one that has seen prepared
 * branches in it; otherwise one that serves it from its own configuration. */
static const struct binding *blocking_binding(const struct leader *ld, const char *resource, bool prepared)
{
    const struct served_resource *s;
    const struct binding *binding;

    s = bindings_find_resource(ld, resource);
    if (s == NULL)
        return NULL;
    DL_FOREACH2(s->bindings, binding, sibling_next)
    {
        if (leader_agent_is_alive(ld, binding->agent) &&
            (prepared ? binding->in_doubt > 0 : !binding->by_registry))
            return binding;
    }
    return NULL;
}

/* Returns the resource's most recently discovered branch, since older ones may be finished and not yet
 * forgotten. Returns NULL if a live agent serves the resource and no agent sees a prepared branch. */
static const struct discovered_branch *discovered_in(const struct leader *ld, const char *resource)
{
    const struct discovered_branch *last = NULL;

    if (bindings_first(ld, resource) != NULL && blocking_binding(ld, resource, true) == NULL)
        return NULL;
    for (const struct discovered_branch *f = ld->recovery.branches; f != NULL; f = f->hh.next) {
        if (strcmp(f->key.resource, resource) == 0 && (last == NULL || f->heard_ms > last->heard_ms))
            last = f;
    }
    return last;
}

/* Returns a transaction with an unfinished branch in the resource: one that is decided, being decided, or
 * only seen prepared. NULL if there is none. */
static const struct txid *unfinished_in(const struct leader *ld, const char *resource)
{
    struct unfinished_search search = {.ledger = ld->ledger, .resource = resource};
    const struct flight *flight = undecided_flight_in(ld, resource);
    const struct discovered_branch *branch = discovered_in(ld, resource);

    ledger_each_decision(ld->ledger, search_unfinished, &search);
    if (search.seen != NULL)
        return &search.seen->id;
    if (flight != NULL)
        return &flight->id;
    return branch != NULL ? &branch->key.id : NULL;
}

/* The registry */

static int not_registered(const char *name, struct tx_error *e)
{
    return err_set(e, TX_ENOTFOUND, "no resource %s is registered; txadmin resource list shows those that are",
                   name);
}

int leader_add_resource(struct leader *ld, uint64_t now, uint64_t wall,
                        const struct leader_declaration *declaration, leader_done_cb done, void *arg,
                        struct tx_error *e)
{
    const struct ledger_resource *known = ledger_get_resource(ld->ledger, declaration->name);
    struct record r = {.type = RECORD_DECLARE_RESOURCE};
    int rc = operator_admit(ld, now, wall, e);

    if (rc != 0)
        return rc;
    if (known != NULL)
        return err_set(
            e, TX_EREFUSED,
            "resource %s already exists, as %s%s; for other settings: txadmin resource alter %s SETTINGS",
            known->name, known->kind, known->declared ? "" : ", registered by an agent", known->name);
    r.resource.name = declaration->name;
    r.resource.kind = declaration->kind;
    r.resource.settings = declaration->settings;
    (void)pending_add_proposal(ld, leader_log(ld, &r), done, arg);
    return 0;
}

int leader_alter_resource(struct leader *ld, uint64_t now, uint64_t wall,
                          const struct leader_declaration *declaration, leader_done_cb done, void *arg,
                          struct tx_error *e)
{
    struct record r = {.type = RECORD_ALTER_RESOURCE};
    int rc = operator_admit(ld, now, wall, e);

    if (rc != 0)
        return rc;
    if (ledger_get_resource(ld->ledger, declaration->name) == NULL)
        return not_registered(declaration->name, e);
    r.resource.name = declaration->name;
    r.resource.settings = declaration->settings;
    (void)pending_add_proposal(ld, leader_log(ld, &r), done, arg);
    return 0;
}

static int may_remove_resource(const struct leader *ld, const char *name, struct tx_error *e)
{
    const struct binding *binding = blocking_binding(ld, name, false);
    const struct txid *id = unfinished_in(ld, name);
    char text[TXID_TEXT_SIZE];

    if (ledger_get_resource(ld->ledger, name) == NULL)
        return not_registered(name, e);
    if (binding != NULL)
        return err_set(e, TX_EREFUSED,
                       "agent %s serves %s by its own configuration: delete --resource.%s from it, restart the "
                       "agent, then remove the resource",
                       binding->agent->name, name, name);
    if (id != NULL) {
        txid_format(id, text);
        return err_set(
            e, TX_EREFUSED,
            "transaction %s has a branch in %s that is not finished: txadmin show %s says what it waits "
            "for",
            text, name, text);
    }
    binding = blocking_binding(ld, name, true);
    if (binding == NULL)
        return 0;
    return err_set(
        e, TX_EREFUSED,
        "agent %s has seen %u prepared branches in %s: txadmin transactions --resource %s shows them; "
        "try again when they are finished",
        binding->agent->name, (unsigned)binding->in_doubt, name, name);
}

int leader_remove_resource(struct leader *ld, uint64_t now, uint64_t wall, const char *name,
                           leader_done_cb done, void *arg, struct tx_error *e)
{
    struct record r = {.type = RECORD_REMOVE_RESOURCE};
    int rc = operator_admit(ld, now, wall, e);

    if (rc == 0)
        rc = may_remove_resource(ld, name, e);
    if (rc != 0)
        return rc;
    r.resource.name = name;
    (void)pending_add_proposal(ld, leader_log(ld, &r), done, arg);
    return 0;
}

/* Branches that a scan saw on another server don't count, once the agents see nothing prepared. */
static int may_accept_resource(const struct leader *ld, const char *name, struct tx_error *e)
{
    const struct binding *binding = bindings_first(ld, name);
    char text[TXID_TEXT_SIZE];

    if (ledger_get_resource(ld->ledger, name) == NULL)
        return not_registered(name, e);
    if (lineage_problem(ld, name) == NULL)
        return err_set(e, TX_EREFUSED,
                       "the server of %s is not known to lack commits: there is nothing to accept", name);
    if (binding == NULL || !binding->up)
        return err_set(e, TX_EREFUSED, "no agent reaches the server of %s: see txadmin resource test %s", name,
                       name);
    if (blocking_binding(ld, name, true) == NULL)
        return TX_OK;
    for (const struct discovered_branch *b = ld->recovery.branches; b != NULL; b = b->hh.next) {
        if (strcmp(b->key.resource, name) != 0 || (b->check == 0 && b->choice == VERDICT_NONE))
            continue;
        txid_format(&b->key.id, text);
        return err_set(e, TX_EREFUSED,
                       "transaction %s is still prepared in %s, and may be committed elsewhere: run txadmin "
                       "resolve --all first",
                       text, name);
    }
    return TX_OK;
}

int leader_accept_resource(struct leader *ld, uint64_t now, uint64_t wall, const char *name,
                           leader_done_cb done, void *arg, struct tx_error *e)
{
    int rc = operator_admit(ld, now, wall, e);

    if (rc == 0)
        rc = may_accept_resource(ld, name, e);
    if (rc == 0)
        (void)pending_add_proposal(ld, lineage_accept(ld, name), done, arg);
    return rc;
}

const char *leader_local_agent(struct leader *ld, uint64_t now, const char *resource)
{
    const struct binding *binding;

    ld->now = now;
    binding = blocking_binding(ld, resource, false);
    return binding == NULL ? NULL : binding->agent->name;
}
