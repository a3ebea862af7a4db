/* agents: see agents.h. */
#include "coordinator/leader/agents.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/auth/authorize.h"
#include "coordinator/leader/leader_internal.h"
#include "coordinator/leader/nodes.h"
#include "coordinator/leader/open_branches.h"
#include "coordinator/leader/primary.h"
#include "coordinator/leader/resources.h"
#include "coordinator/leader/tasks.h"
#include "coordinator/leader/trust.h"
#include "libtx/shared/util/crash_point.h"

enum {
    /* After a restart, late messages of the old process may arrive for this long. They do not count as a
     * clash. */
    NAME_CLASH_LATE_MS = 2000,
    /* A name clash counts as over when the older agent has been silent for this long. */
    NAME_CLASH_HEARD_MS = 60000,
    /* The most denials that the leader records. Further ones are reported only to the agent. */
    DENIAL_LIMIT = 256,
    DENIAL_LIST = 120, /* bytes for resources' names in a message */
    /* Limit of messages to one agent in one turn of the event loop. */
    ANSWERS_PER_TURN = 16,
    KEEPALIVE_MS = 1000, /* a waiting PULL is answered after this time even without tasks */
};

/* Two agents under one name.
 *
 * A restarted agent must get its name back at once, so a new process (instance) takes over the name. If an
 * earlier instance sends a PULL after that, there was no restart: both are running. They would take the name
 * from each other forever, and each would get half of the other's tasks. So the leader refuses the older one as
 * long as the newer one is alive.
 */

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
    if (!agents_has_name_clash(ld, a)) {
        n->is_unlogged = true;
        ld->name_clash.has_unlogged = true;
    }
    n->heard_ms = ld->now;
}

/* Handles a PULL that has the name of `a` but comes from another process (instance). Returns true if that
 * instance gets the name, because it was started later. Returns false if it had the name before: then two
 * agents run under one name, and the older one must be refused. */
static bool name_clash_take_over(struct leader *ld, struct known_agent *a, uint64_t instance)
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

bool agents_has_name_clash(const struct leader *ld, const struct known_agent *a)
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

/* Denials: resources that agents offer although their keys do not permit it. Such an agent still serves its
 * other resources. Operators see the denials, and the audit gets them through leader_take_denial(). */

static void denial_free(struct leader *ld, struct denied_resource *n)
{
    HASH_DEL(ld->denials.by_resource, n);
    free(n);
}

static void denials_clear(struct leader *ld)
{
    struct denied_resource *n, *next;

    HASH_ITER(hh, ld->denials.by_resource, n, next)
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

    HASH_FIND_STR(ld->denials.by_resource, resource, n);
    return n;
}

const char *agents_why_denied(const struct leader *ld, const char *resource)
{
    const struct denied_resource *n = denials_find(ld, resource);

    return n != NULL && is_current(ld, n) ? n->text : NULL;
}

static bool denials_make_room(struct leader *ld)
{
    struct denied_resource *n, *next;

    if (HASH_COUNT(ld->denials.by_resource) < DENIAL_LIMIT)
        return true;
    HASH_ITER(hh, ld->denials.by_resource, n, next)
    {
        if (!is_current(ld, n))
            denial_free(ld, n);
    }
    return HASH_COUNT(ld->denials.by_resource) < DENIAL_LIMIT;
}

static void denial_new(struct leader *ld, const struct sender *sender, const char *agent, const char *resource)
{
    struct denied_resource *n;

    if (!denials_make_room(ld))
        return;
    n = leader_alloc(1, sizeof *n);
    n->heard_ms = ld->now;
    n->is_unlogged = ld->denials.has_unlogged = true;
    memcpy(n->key, sender->key, KEY_SIZE);
    snprintf(n->resource, sizeof n->resource, "%s", resource);
    snprintf(n->agent, sizeof n->agent, "%s", agent);
    snprintf(n->key_name, sizeof n->key_name, "%s", sender->name);
    snprintf(n->text, sizeof n->text, "agent %s may not serve it: its key \"%s\" does not name this resource",
             agent, sender->name);
    HASH_ADD_STR(ld->denials.by_resource, resource, n);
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

    HASH_ITER(hh, ld->denials.by_resource, n, next)
    {
        if (strcmp(n->agent, agent) == 0 && is_current(ld, n) && at < sizeof list)
            at += (size_t)snprintf(list + at, sizeof list - at, "%s%s", at > 0 ? ", " : "", n->resource);
    }
    leader_reply_error(ld, from, TX_EDENIED,
                       "agent \"%s\" may not serve resource %s; an operator grants it: "
                       "txadmin key add %s agent KEY RESOURCE",
                       sender->name, at > 0 ? list : resource, sender->name);
}

/* Records the offered resources that the agent may not serve, and sends it an error that names them. */
static void denials_take(struct leader *ld, const struct sender *sender, const struct reply_to *from,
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

    if (!ld->denials.has_unlogged)
        return false;
    HASH_ITER(hh, ld->denials.by_resource, n, next)
    {
        if (n->is_unlogged) {
            n->is_unlogged = false;
            *out = (struct leader_denial){n->resource, n->key_name, n->text, n->key};
            return true;
        }
    }
    ld->denials.has_unlogged = false;
    return false;
}

/* Answers to PULLs */

static void agent_free(struct leader *ld, struct known_agent *a)
{
    open_branches_forget(ld, a);
    resources_unbind_agent(a);
    HASH_DEL(ld->agents, a);
    free(a);
}

/* Anybody who knows a transaction's id can send an agent statements under it. So each TASK_PREPARE names the
 * transaction's client, and the agent prepares only what that client has sent. */
static void add_owners(const struct leader *ld, struct wire_task *items, size_t n)
{
    struct sender owner;

    for (size_t i = 0; i < n; i++) {
        const struct session *s = ledger_session(ld->ledger, items[i].id.session);

        items[i].owner = NULL;
        if (items[i].kind == TASK_PREPARE && s != NULL && ledger_session_owned(s) &&
            authorize_sender(ld->ledger, ld->options.bootstrap, s->owner, &owner))
            items[i].owner = owner.name;
    }
}

static void pass_crash_points(const struct wire_task *items, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (items[i].kind == TASK_PREPARE)
            crash_point(CRASH_COORD_PREPARE_SENT);
        else if (items[i].kind == TASK_COMMIT)
            crash_point(CRASH_COORD_COMMIT_WORK_SENT);
    }
}

/* Returns whether the agent lacks the clients' newest keys and has not been sent them yet. If they were sent
 * but lost, the next answer to a PULL carries them again. */
static bool keys_due(const struct leader *ld, const struct known_agent *a)
{
    uint64_t version = ledger_keys_version(ld->ledger);

    return a->keys_version != version && a->keys_sent != version;
}

static void add_clients(struct leader *ld, struct known_agent *a, struct wire_work *work)
{
    uint64_t version = ledger_keys_version(ld->ledger);

    if (a->keys_version == version)
        return;
    a->keys_sent = version;
    work->keys_version = version;
    work->n_clients = trust_clients(ld);
    work->clients = ld->out.clients;
}

static void answer_pull(struct leader *ld, struct known_agent *a, size_t n)
{
    struct wire_message m = {.type = WIRE_WORK};

    add_owners(ld, ld->out.items, n);
    m.work = (struct wire_work){.group = ld->group,
                                .received = a->number,
                                .introduce = !a->introduced,
                                .n_items = n,
                                .items = ld->out.items,
                                .n_definitions = resources_take_definitions(ld, a),
                                .definitions = ld->out.definitions,
                                .nodes = nodes_list(ld),
                                .abandoned = open_branches_abandoned(ld, a),
                                .n_standings = primary_take_verdicts(ld, a),
                                .standings = ld->out.standings};
    a->node_keys_sent = ld->trust.node_keys_version;
    add_clients(ld, a, &m.work);
    a->parked = ld->now - a->heard_ms < PULL_OPEN_MS;
    a->due_ms = ld->now + KEEPALIVE_MS;
    leader_reply(ld, &a->to, &m);
    pass_crash_points(ld->out.items, n);
}

/* Sends as many messages as the agent's tasks fill, up to a limit. The others wait for the next turn. */
static void send_tasks(struct leader *ld, struct known_agent *a)
{
    size_t n = REPORT_LIMIT;

    for (int i = 0; i < ANSWERS_PER_TURN && n == REPORT_LIMIT && a->parked; i++) {
        n = tasks_take(ld, a, ld->out.items);
        if (n > 0 || !a->introduced || resources_definitions_due(a) || keys_due(ld, a) ||
            primary_verdicts_due(a))
            answer_pull(ld, a, n);
    }
    ld->tasks_dirty = ld->tasks_dirty || n == REPORT_LIMIT;
}

void agents_flush(struct leader *ld)
{
    struct known_agent *a, *next;

    if (!ld->tasks_dirty)
        return;
    ld->tasks_dirty = false;
    HASH_ITER(hh, ld->agents, a, next)
    {
        if (a->parked)
            send_tasks(ld, a);
    }
}

void agents_keys_changed(struct leader *ld)
{
    ld->tasks_dirty = true;
}

/* The leader dropped the resources that these agents' keys did not permit, so the agents must list them
 * again. */
void agents_granted(struct leader *ld, const char *key_name)
{
    struct known_agent *a, *next;

    ld->tasks_dirty = true;
    HASH_ITER(hh, ld->agents, a, next)
    {
        if (strcmp(a->key_name, key_name) == 0)
            a->introduced = false;
    }
}

void agents_revoked(struct leader *ld, const uint8_t key[KEY_SIZE])
{
    struct known_agent *a, *next;

    ld->tasks_dirty = true;
    HASH_ITER(hh, ld->agents, a, next)
    {
        if (!a->has_key || !key_equal(a->key, key))
            continue;
        if (a->parked)
            leader_reply_error(ld, &a->to, TX_EDENIED, "the key of agent %s is revoked", a->name);
        agent_free(ld, a);
    }
}

void agents_refresh(struct leader *ld)
{
    struct known_agent *a, *next;

    HASH_ITER(hh, ld->agents, a, next)
    {
        a->heard_ms = ld->now;
    }
}

void agents_tick(struct leader *ld)
{
    struct known_agent *a, *next;

    ld->tasks_dirty = true; /* an agent may be gone, and its tasks go to the next one */
    HASH_ITER(hh, ld->agents, a, next)
    {
        if (a->parked && ld->now >= a->due_ms)
            answer_pull(ld, a, tasks_take(ld, a, ld->out.items));
    }
}

/* Receiving a PULL */

/* Returns whether there is room for another agent. If necessary, drops one that is gone. */
static bool agents_make_room(struct leader *ld)
{
    struct known_agent *a, *next;

    if (HASH_COUNT(ld->agents) < ld->options.max_agents)
        return true;
    HASH_ITER(hh, ld->agents, a, next)
    {
        if (!leader_agent_is_alive(ld, a)) {
            agent_free(ld, a);
            return true;
        }
    }
    return false;
}

/* Returns NULL if there is no room. */
static struct known_agent *agent_new(struct leader *ld, const struct wire_pull *m)
{
    struct known_agent *a;

    if (!agents_make_room(ld))
        return NULL;
    a = leader_alloc(1, sizeof *a);
    snprintf(a->name, sizeof a->name, "%s", m->name);
    a->instance = m->instance;
    a->joined_awake_ms = ld->loop.awake_ms;
    HASH_ADD_STR(ld->agents, name, a);
    return a;
}

/* Returns false if a live agent uses this name with a key whose name differs from the caller's. If that agent
 * is dead, removes it, so that the caller does not inherit its resources. Sets *a to the known agent of this
 * name, or to NULL. */
static bool name_is_free(struct leader *ld, const struct sender *sender, const char *name,
                         struct known_agent **a)
{
    HASH_FIND_STR(ld->agents, name, *a);
    if (*a == NULL || strcmp((*a)->key_name, sender->key != NULL ? sender->name : "") == 0)
        return true;
    if (leader_agent_is_alive(ld, *a))
        return false;
    agent_free(ld, *a);
    *a = NULL;
    return true;
}

static void take_key(struct known_agent *a, const struct sender *sender)
{
    a->has_key = sender->key != NULL;
    if (!a->has_key)
        return;
    memcpy(a->key, sender->key, KEY_SIZE);
    snprintf(a->key_name, sizeof a->key_name, "%s", sender->name);
}

/* Returns the agent that sent the PULL. Returns NULL if there is no room, if another agent uses the name, or if
 * a newer PULL has arrived already. An agent that was restarted keeps its bindings, and so its place among the
 * agents of a resource, until it sends its resources. */
static struct known_agent *agent_get(struct leader *ld, const struct sender *sender,
                                     const struct reply_to *from, const struct wire_pull *m)
{
    struct known_agent *a;

    if (!name_is_free(ld, sender, m->name, &a)) {
        leader_reply_error(ld, from, TX_EREFUSED,
                           "the name %s is in use by a running agent with another key; give this one another "
                           "name",
                           m->name);
        return NULL;
    }
    if (a == NULL) {
        a = agent_new(ld, m);
        if (a == NULL) {
            leader_reply_error(ld, from, TX_EBUSY, "%zu agents are known, and that is the limit (max_agents)",
                               ld->options.max_agents);
            return NULL;
        }
    } else if (a->instance != m->instance) {
        if (!name_clash_take_over(ld, a, m->instance)) {
            leader_reply_error(
                ld, from, TX_EREFUSED,
                "the name %s is used by two agents, and the other one was started later; give each a "
                "name of its own (--name)",
                m->name);
            return NULL;
        }
        a->keys_sent = a->node_keys_sent = 0;
    } else if (m->number < a->number) {
        return NULL;
    }
    if (!leader_agent_is_alive(ld, a))
        resources_move_agent_last(a);
    take_key(a, sender);
    return a;
}

struct known_agent *agents_heard(struct leader *ld, const struct sender *sender, const struct reply_to *from,
                                 const struct wire_pull *m)
{
    struct known_agent *a = agent_get(ld, sender, from, m);

    if (a == NULL)
        return NULL;
    a->number = m->number;
    a->keys_version = m->keys_version;
    a->availability = m->availability;
    a->heard_ms = ld->now;
    a->heard_awake_ms = ld->loop.awake_ms;
    snprintf(a->address, sizeof a->address, "%s", m->address != NULL ? m->address : "");
    denials_take(ld, sender, from, m);
    resources_bind_agent(ld, a, sender, m);
    primary_take_pull(ld, a, m);
    resources_correct_kinds(ld, a);
    open_branches_take(ld, a, m);
    return a;
}

void agents_wait(struct leader *ld, struct known_agent *a, const struct reply_to *from,
                 const struct wire_pull *m)
{
    a->to = *from;
    /* The agent repeats its reports until it gets an answer, so a PULL with reports is answered by the next
     * tick, and at once if it has many. A list of open branches needs an answer before the next one arrives.
     * A stopping agent waits for an answer before it exits. */
    if (m->n_reports > 0 || m->unprepared.len > 0 || m->availability.stopping)
        a->due_ms = ld->now;
    else if (!a->parked || m->availability.renew_ms == 0) /* frequent PULLs must not postpone the keepalive */
        a->due_ms = ld->now + KEEPALIVE_MS;
    a->parked = true;
    ld->tasks_dirty = true;
    if (m->n_reports >= REPORT_LIMIT / 8)
        answer_pull(ld, a, tasks_take(ld, a, ld->out.items));
}

/* End of this node's leadership */

void agents_clear(struct leader *ld, bool notify)
{
    struct known_agent *a, *next;

    HASH_ITER(hh, ld->agents, a, next)
    {
        if (notify && a->parked)
            leader_reply_deposed(ld, &a->to);
        agent_free(ld, a);
    }
    buf_release(&ld->out.abandoned);
    resources_clear(ld);
    denials_clear(ld);
}
