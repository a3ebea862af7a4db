/* agents: keeps the table of agents, takes their PULLs, and builds the answers. */
#include "coordinator/leader/agents/agents.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/auth/authorize.h"
#include "coordinator/leader/agents/denials.h"
#include "coordinator/leader/agents/instances.h"
#include "coordinator/leader/agents/name_clash.h"
#include "coordinator/leader/agents/open_branches.h"
#include "coordinator/leader/core/nodes.h"
#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/core/state.h"
#include "coordinator/leader/core/tasks.h"
#include "coordinator/leader/core/trust.h"
#include "coordinator/leader/recovery/primary.h"
#include "libtx/shared/util/crash_point.h"

enum {
    /* Limit of messages to one agent in one turn of the event loop. */
    ANSWERS_PER_TURN = 16,
    KEEPALIVE_MS = 1000, /* a waiting PULL is answered after this time even without tasks */
};

/* Storage for the lists in the answer that is being built. */
struct agents_answer {
    struct wire_task items[REPORT_LIMIT];
    struct wire_definition definitions[RESOURCE_LIMIT];
    struct wire_standing standings[RESOURCE_LIMIT];
    struct wire_client_key clients[KEY_LIMIT];
};

/* Answers to PULLs */

static void agent_free(struct leader *ld, struct known_agent *a)
{
    open_branches_forget(ld, a);
    resources_forget_agent(a);
    HASH_DEL(ld->agents, a);
    ld->n_instances -= a->is_instance;
    free(a->name_clash);
    free(a);
}

/* Names the transaction's client in each TASK_PREPARE, so that the agent prepares only what that client has
 * sent. Anybody who knows a transaction's id can send an agent statements under it. A joined branch names its
 * service's client already. */
static void add_owners(const struct leader *ld, struct wire_task *items, size_t n)
{
    struct sender owner;

    for (size_t i = 0; i < n; i++) {
        const struct session *s = ledger_session(ld->ledger, items[i].id.session);

        if (items[i].kind == TASK_PREPARE && items[i].owner == NULL && s != NULL && ledger_session_owned(s) &&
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

    return !a->is_instance && a->keys_version != version && a->keys_sent != version;
}

static void add_clients(struct leader *ld, struct known_agent *a, struct wire_work *work)
{
    uint64_t version = ledger_keys_version(ld->ledger);

    if (a->keys_version == version || a->is_instance) /* an instance serves no clients */
        return;
    a->keys_sent = version;
    work->keys_version = version;
    work->n_clients = trust_clients(ld, ld->answer->clients);
    work->clients = ld->answer->clients;
}

static void answer_pull(struct leader *ld, struct known_agent *a, size_t n)
{
    struct wire_message m = {.type = WIRE_WORK};

    add_owners(ld, ld->answer->items, n);
    m.work = (struct wire_work){.group = ld->group,
                                .received = a->number,
                                .introduce = !a->introduced,
                                .n_items = n,
                                .items = ld->answer->items,
                                .n_definitions = resources_take_definitions(ld, a, ld->answer->definitions),
                                .definitions = ld->answer->definitions,
                                .nodes = nodes_list(ld),
                                .abandoned = open_branches_abandoned(ld, a),
                                .n_standings = primary_take_verdicts(a, ld->answer->standings),
                                .standings = ld->answer->standings};
    a->node_keys_sent = trust_nodes_version(ld);
    add_clients(ld, a, &m.work);
    a->parked = !a->is_instance && ld->now - a->heard_ms < PULL_OPEN_MS;
    a->due_ms = ld->now + KEEPALIVE_MS;
    leader_reply(ld, &a->to, &m);
    pass_crash_points(ld->answer->items, n);
}

/* Sends as many messages as the agent's tasks fill, up to a limit. The others wait for the next turn. */
static void send_tasks(struct leader *ld, struct known_agent *a)
{
    size_t n = REPORT_LIMIT;

    for (int i = 0; i < ANSWERS_PER_TURN && n == REPORT_LIMIT && a->parked; i++) {
        n = tasks_take(ld, a, ld->answer->items);
        if (n > 0 || !a->introduced || resources_definitions_due(a) || keys_due(ld, a) ||
            primary_verdicts_due(a))
            answer_pull(ld, a, n);
    }
    ld->tasks_dirty = ld->tasks_dirty || n == REPORT_LIMIT;
}

/* Answers the open PULLs of agents that have tasks. */
static void agents_flush(struct leader *ld)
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

/* Makes the agents list their resources again, because the leader has dropped those that their keys did not
 * permit. */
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

/* Counts every agent as heard from just now. */
static void agents_refresh(struct leader *ld)
{
    struct known_agent *a, *next;

    HASH_ITER(hh, ld->agents, a, next)
    {
        a->heard_ms = ld->now;
    }
}

static void agents_tick(struct leader *ld)
{
    struct known_agent *a, *next;

    ld->tasks_dirty = true; /* an agent may be gone, and its tasks go to the next one */
    HASH_ITER(hh, ld->agents, a, next)
    {
        if (a->parked && ld->now >= a->due_ms)
            answer_pull(ld, a, tasks_take(ld, a, ld->answer->items));
        /* Forget an instance that has ended, because its successor has another name. */
        if (a->is_instance && (a->availability.stopping || !leader_agent_is_alive(ld, a)))
            agent_free(ld, a);
    }
}

/* Receiving a PULL */

/* Returns whether there is room for another agent. If necessary, drops one that is gone. Instances have a quota
 * of their own, so that a large fleet cannot lock out a database's agent. */
static bool agents_make_room(struct leader *ld, bool is_instance)
{
    struct known_agent *a, *next;

    if (is_instance)
        return ld->n_instances < ld->options.max_agents;
    if (HASH_COUNT(ld->agents) - ld->n_instances < ld->options.max_agents)
        return true;
    HASH_ITER(hh, ld->agents, a, next)
    {
        if (!a->is_instance && !leader_agent_is_alive(ld, a)) {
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

    if (!agents_make_room(ld, m->is_instance))
        return NULL;
    a = leader_alloc(1, sizeof *a);
    snprintf(a->name, sizeof a->name, "%s", m->name);
    a->instance = m->instance;
    a->is_instance = m->is_instance;
    ld->n_instances += a->is_instance;
    a->joined_awake_ms = ld->awake_ms;
    HASH_ADD_STR(ld->agents, name, a);
    return a;
}

/* Returns false if a live agent uses this name with a key whose name differs from the sender's. If that agent
 * is dead, removes it, so that the sender does not inherit its resources. Sets *a to the known agent of this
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
 * a newer PULL has arrived already. An agent that was restarted keeps its resources, and so its place among the
 * agents of a resource, until it sends its new list. */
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
            leader_reply_error(ld, from, TX_EBUSY, "%zu %s are known, and that is the limit (max_agents)",
                               ld->options.max_agents, m->is_instance ? "instances" : "agents");
            return NULL;
        }
    } else if (a->instance != m->instance) {
        if (!name_clash_take_over(ld, a, m->instance)) {
            leader_reply_error(ld, from, TX_EREFUSED, "the name %s is used by two agents, and %s", m->name,
                               name_clash_is_deposed(a, m->instance)
                                   ? "this one's store lacks commits; stop it"
                                   : "the other one was started later; give each a name of its own (--name)");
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

static struct known_agent *agent_hear(struct leader *ld, const struct sender *sender,
                                      const struct reply_to *from, const struct wire_pull *m)
{
    struct known_agent *a = agent_get(ld, sender, from, m);

    if (a == NULL)
        return NULL;
    a->number = m->number;
    a->keys_version = m->keys_version;
    a->availability = m->availability;
    a->heard_ms = ld->now;
    a->heard_awake_ms = ld->awake_ms;
    snprintf(a->address, sizeof a->address, "%s", m->address != NULL ? m->address : "");
    denials_take(ld, sender, from, m);
    resources_take_list(ld, a, sender, m);
    primary_take_pull(ld, a, m);
    resources_correct_kinds(ld, a);
    open_branches_take(ld, a, m);
    return a;
}

struct known_agent *agents_heard(struct leader *ld, const struct sender *sender, const struct reply_to *from,
                                 const struct wire_pull *m)
{
    char name[NAME_LIMIT + 1];
    struct wire_pull renamed;

    if (!m->is_instance)
        return agent_hear(ld, sender, from, m);
    instances_make_name(m, name);
    renamed = *m;
    renamed.name = name;
    return instances_admit(ld, sender, from, &renamed) ? agent_hear(ld, sender, from, &renamed) : NULL;
}

void agents_wait(struct leader *ld, struct known_agent *a, const struct reply_to *from,
                 const struct wire_pull *m)
{
    a->to = *from;
    /* Answer by the next tick if the agent waits for that, and at once if it has many reports. It repeats
     * reports until they are answered, and sends one list of open branches at a time. A stopping agent exits
     * only after an answer. */
    if (m->n_reports > 0 || m->unprepared.len > 0 || m->availability.stopping)
        a->due_ms = ld->now;
    else if (a->is_instance) /* its first commit waits for the first answer */
        a->due_ms = a->due_ms == 0 ? ld->now : ld->now + INSTANCE_PULL_MS;
    else if (!a->parked) /* frequent PULLs must not postpone the keepalive */
        a->due_ms = ld->now + KEEPALIVE_MS;
    a->parked = true;
    ld->tasks_dirty = true;
    if (m->n_reports >= REPORT_LIMIT / 8)
        answer_pull(ld, a, tasks_take(ld, a, ld->answer->items));
}

/* End of this node's leadership */

static void agents_clear(struct leader *ld, bool notify)
{
    struct known_agent *a, *next;

    HASH_ITER(hh, ld->agents, a, next)
    {
        if (notify && a->parked)
            leader_reply_deposed(ld, &a->to);
        agent_free(ld, a);
    }
}

const struct leader_part agents_part = {
    PART_STATE(answer),   .refresh = agents_refresh, .tick = agents_tick,
    .send = agents_flush, .clear = agents_clear,
};
