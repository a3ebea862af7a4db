/* denials: checks each PULL against the agent's key, and keeps one denial for each resource. */
#include "coordinator/leader/agents/denials.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/auth/authorize.h"
#include "coordinator/leader/core/state.h"
#include "libtx/shared/db/kind.h"

enum {
    /* The most denials that the leader records. Further ones are reported only to the agent. */
    DENIAL_LIMIT = 256,
    DENIAL_LIST = 120, /* bytes for resources' names in a message */
};

/* A resource that an agent offers without permission. */
struct denied_resource {
    char resource[NAME_LIMIT + 1], agent[NAME_LIMIT + 1], key_name[NAME_LIMIT + 1], text[TEXT_LIMIT + 1];
    uint8_t key[KEY_SIZE];
    uint64_t heard_ms;
    bool is_unlogged; /* leader_take_denial() has not returned this denial yet */
    bool is_broker;   /* `agent` is an instance's name (instances.h) */
    UT_hash_handle hh;
};

struct denials {
    struct denied_resource *by_resource;
    bool has_unlogged; /* saves a search of the table if there is nothing new to log */
};

static void denial_free(struct leader *ld, struct denied_resource *n)
{
    HASH_DEL(ld->denials->by_resource, n);
    free(n);
}

static void denials_clear(struct leader *ld, bool notify)
{
    struct denied_resource *n, *next;

    (void)notify;
    HASH_ITER(hh, ld->denials->by_resource, n, next)
    {
        denial_free(ld, n);
    }
}

/* Returns whether the agent still offers the resource: agents send their resources every few seconds. */
static bool is_current(const struct leader *ld, const struct denied_resource *n)
{
    return ld->now - n->heard_ms <= ld->options.agent_timeout_ms;
}

static struct denied_resource *denials_find(const struct leader *ld, const char *resource)
{
    struct denied_resource *n;

    HASH_FIND_STR(ld->denials->by_resource, resource, n);
    return n;
}

const char *denials_explain(const struct leader *ld, const char *resource)
{
    const struct denied_resource *n = denials_find(ld, resource);

    return n != NULL && is_current(ld, n) ? n->text : NULL;
}

void denials_each(const struct leader *ld, bool (*f)(void *arg, const char *resource), void *arg)
{
    for (const struct denied_resource *n = ld->denials->by_resource; n != NULL; n = n->hh.next) {
        /* Leave brokers out, or an application's wrong key would fail restore points. */
        if (is_current(ld, n) && !n->is_broker && !f(arg, n->resource))
            return;
    }
}

static bool denials_make_room(struct leader *ld)
{
    struct denied_resource *n, *next;

    if (HASH_COUNT(ld->denials->by_resource) < DENIAL_LIMIT)
        return true;
    HASH_ITER(hh, ld->denials->by_resource, n, next)
    {
        if (!is_current(ld, n))
            denial_free(ld, n);
    }
    return HASH_COUNT(ld->denials->by_resource) < DENIAL_LIMIT;
}

static void denial_new(struct leader *ld, const struct sender *sender, const char *agent, const char *resource)
{
    struct denied_resource *n;

    if (!denials_make_room(ld))
        return;
    n = leader_alloc(1, sizeof *n);
    n->heard_ms = ld->now;
    n->is_broker = strncmp(agent, KIND_BROKER ":", strlen(KIND_BROKER ":")) == 0;
    n->is_unlogged = ld->denials->has_unlogged = true;
    memcpy(n->key, sender->key, KEY_SIZE);
    snprintf(n->resource, sizeof n->resource, "%s", resource);
    snprintf(n->agent, sizeof n->agent, "%s", agent);
    snprintf(n->key_name, sizeof n->key_name, "%s", sender->name);
    snprintf(n->text, sizeof n->text, "agent %s may not serve it: its key \"%s\" does not name this resource",
             agent, sender->name);
    HASH_ADD_STR(ld->denials->by_resource, resource, n);
}

/* Records a denial. A resource has only one: if several agents offer it, the earliest stays on record for as
 * long as that agent offers it. */
static void denials_note(struct leader *ld, const struct sender *sender, const char *agent,
                         const char *resource)
{
    struct denied_resource *n = denials_find(ld, resource);

    if (n != NULL && is_current(ld, n) && strcmp(n->agent, agent) != 0)
        return;
    if (n != NULL && is_current(ld, n) && key_equal(n->key, sender->key)) {
        n->heard_ms = ld->now;
        return;
    }
    if (n != NULL)
        denial_free(ld, n);
    denial_new(ld, sender, agent, resource);
}

/* Removes the denial, because the agent now has permission to serve the resource. */
static void denials_lift(struct leader *ld, const char *agent, const char *resource)
{
    struct denied_resource *n = denials_find(ld, resource);

    if (n != NULL && strcmp(n->agent, agent) == 0)
        denial_free(ld, n);
}

/* Returns true, and records a denial, if the agent's key does not permit the resource. */
static bool denials_check(struct leader *ld, const struct sender *sender, const char *agent,
                          const char *resource)
{
    if (authorize_serves(sender, resource)) {
        denials_lift(ld, agent, resource);
        return false;
    }
    denials_note(ld, sender, agent, resource);
    return true;
}

/* Names every resource that the agent may not serve, not only the one that it has just offered, so that the
 * text stays the same: the agent logs each distinct text once. */
static void denials_reply(struct leader *ld, const struct sender *sender, const struct reply_to *from,
                          const char *agent, const char *resource)
{
    struct denied_resource *n, *next;
    char list[DENIAL_LIST];
    size_t at = 0;

    HASH_ITER(hh, ld->denials->by_resource, n, next)
    {
        if (strcmp(n->agent, agent) == 0 && is_current(ld, n) && at < sizeof list)
            at += (size_t)snprintf(list + at, sizeof list - at, "%s%s", at > 0 ? ", " : "", n->resource);
    }
    leader_reply_error(ld, from, TX_EDENIED,
                       "agent \"%s\" may not serve resource %s; an operator grants it: "
                       "txadmin key add %s agent KEY RESOURCE",
                       sender->name, at > 0 ? list : resource, sender->name);
}

void denials_take(struct leader *ld, const struct sender *sender, const struct reply_to *from,
                  const struct wire_pull *m)
{
    const char *denied = NULL;

    for (size_t i = 0; i < m->n_resources; i++) {
        if (denials_check(ld, sender, m->name, m->resources[i].name))
            denied = m->resources[i].name;
    }
    for (size_t i = 0; i < m->n_reports; i++) {
        if (denials_check(ld, sender, m->name, m->reports[i].resource))
            denied = m->reports[i].resource;
    }
    /* This answer does not end the PULL: tasks for the agent's other resources follow in later answers. */
    if (denied != NULL)
        denials_reply(ld, sender, from, m->name, denied);
}

bool leader_take_denial(struct leader *ld, struct leader_denial *out)
{
    struct denied_resource *n, *next;

    if (!ld->denials->has_unlogged)
        return false;
    HASH_ITER(hh, ld->denials->by_resource, n, next)
    {
        if (n->is_unlogged) {
            n->is_unlogged = false;
            *out = (struct leader_denial){n->resource, n->key_name, n->text, n->key};
            return true;
        }
    }
    ld->denials->has_unlogged = false;
    return false;
}

const struct leader_part denials_part = {
    PART_STATE(denials),
    .clear = denials_clear,
};
