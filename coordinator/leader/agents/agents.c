/* agents: see agents.h. */
#include "coordinator/leader/agents/agents.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/access/access.h"
#include "coordinator/leader/agents/definitions.h"
#include "coordinator/leader/agents/denials.h"
#include "coordinator/leader/agents/namesakes.h"
#include "coordinator/leader/agents/queues.h"
#include "coordinator/leader/agents/seats.h"
#include "coordinator/leader/base/nodes.h"
#include "coordinator/leader/base/trust.h"
#include "libtx/shared/log/crash.h"

enum { WORK_MESSAGES = 16 /* to one agent, in one turn of the event loop */ };

void agents_locate(struct leader *d, const struct reply_to *from, const struct wire_locate *m)
{
    const struct seat *seat = seats_first(d, m->resource);
    const char *denied = denials_why(d, m->resource);
    struct wire_message answer = {.type = WIRE_LOCATED};

    if (seat == NULL && d->now - d->leading_since < APPEAR_MS &&
        ledger_resource(d->ledger, m->resource) != NULL) {
        leader_reply_error(d, from, TX_EUNREACHABLE, "no agent of resource %s has found this new leader yet",
                           m->resource);
    } else if (seat == NULL && denied != NULL) {
        leader_reply_error(d, from, TX_ENOTFOUND, "no agent serves resource %s: %s", m->resource, denied);
    } else if (seat == NULL) {
        leader_reply_error(
            d, from, TX_ENOTFOUND,
            "no living agent serves resource %s; start txagentd for it (a service serves itself), "
            "or correct the name",
            m->resource);
    } else if (seat->agent->address[0] == '\0') {
        leader_reply_error(d, from, TX_ENOTFOUND,
                           "agent %s of resource %s takes no statements; start it with an address to listen at",
                           seat->agent->name, m->resource);
    } else {
        answer.located.address = seat->agent->address;
        answer.located.key = seat->agent->keyed ? seat->agent->key : NULL;
        leader_reply(d, from, &answer);
    }
}

static void agent_free(struct leader *d, struct known_agent *a)
{
    seats_leave(a);
    HASH_DEL(d->agents, a);
    free(a);
}

const char *agents_proof(const struct leader *d, const struct txid *id, uint16_t branch, const char *resource)
{
    const struct decision *decision = ledger_decision(d->ledger, id->session, id->sequence);

    for (size_t i = 0; decision != NULL && i < decision->n_branches; i++)
        if (decision->branches[i].number == branch && strcmp(decision->branches[i].resource, resource) == 0)
            return decision->branches[i].proof;
    return NULL;
}

/* Anybody who knows a transaction's id can send an agent statements under it. So the work names the
 * transaction's client, and the agent prepares only what that client has sent. */
static void add_owners(const struct leader *d, struct wire_work_item *items, size_t n)
{
    struct caller owner;

    for (size_t i = 0; i < n; i++) {
        const struct session *s = ledger_session(d->ledger, items[i].id.session);

        items[i].owner = NULL;
        if (items[i].kind == WORK_PREPARE && s != NULL && ledger_session_owned(s) &&
            access_caller(d->ledger, d->options.bootstrap, s->owner, &owner))
            items[i].owner = owner.name;
    }
}

static void pass_crash_points(const struct wire_work_item *items, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (items[i].kind == WORK_PREPARE)
            crash_point(CRASH_COORD_PREPARE_SENT);
        else if (items[i].kind == WORK_COMMIT)
            crash_point(CRASH_COORD_COMMIT_WORK_SENT);
    }
}

/* Returns whether the agent lacks the clients' newest keys and has not been sent them. If it was sent them
 * and still reports an older version, it gets them again with its next answer. */
static bool keys_due(const struct leader *d, const struct known_agent *a)
{
    uint64_t version = ledger_keys_version(d->ledger);

    return a->keys_version != version && a->keys_told != version;
}

static void add_clients(struct leader *d, struct known_agent *a, struct wire_work *work)
{
    uint64_t version = ledger_keys_version(d->ledger);

    if (a->keys_version == version)
        return;
    a->keys_told = version;
    work->keys_version = version;
    work->n_clients = trust_clients(d);
    work->clients = d->clients;
}

static void answer_pull(struct leader *d, struct known_agent *a, size_t n)
{
    struct wire_message m = {.type = WIRE_WORK};

    add_owners(d, d->items, n);
    m.work = (struct wire_work){.group = d->group,
                                .received = a->number,
                                .introduce = !a->introduced,
                                .n_items = n,
                                .items = d->items,
                                .n_definitions = definitions_take(d, a),
                                .definitions = d->definitions,
                                .nodes = nodes_list(d)};
    a->nodes_told = d->node_keys_version;
    add_clients(d, a, &m.work);
    a->parked = d->now - a->heard_ms < PULL_OPEN_MS;
    a->due_ms = d->now + KEEPALIVE_MS;
    leader_reply(d, &a->to, &m);
    pass_crash_points(d->items, n);
}

/* Sends as many messages as the agent's work fills, up to a limit. The rest waits for the next turn. */
static void send_work(struct leader *d, struct known_agent *a)
{
    size_t n = REPORT_LIMIT;

    for (int i = 0; i < WORK_MESSAGES && n == REPORT_LIMIT && a->parked; i++) {
        n = queues_take(d, a, d->items);
        if (n > 0 || !a->introduced || definitions_due(a) || keys_due(d, a))
            answer_pull(d, a, n);
    }
    d->work_dirty = d->work_dirty || n == REPORT_LIMIT;
}

void agents_flush(struct leader *d)
{
    struct known_agent *a, *next;

    if (!d->work_dirty)
        return;
    d->work_dirty = false;
    HASH_ITER(hh, d->agents, a, next)
    {
        if (a->parked)
            send_work(d, a);
    }
}

void agents_keys_changed(struct leader *d)
{
    d->work_dirty = true;
}

/* The leader has ignored resources that these agents were not permitted to serve, so it asks for all of them
 * again. */
void agents_granted(struct leader *d, const char *key_name)
{
    struct known_agent *a, *next;

    d->work_dirty = true;
    HASH_ITER(hh, d->agents, a, next)
    {
        if (strcmp(a->key_name, key_name) == 0)
            a->introduced = false;
    }
}

void agents_revoked(struct leader *d, const uint8_t key[KEY_SIZE])
{
    struct known_agent *a, *next;

    d->work_dirty = true;
    HASH_ITER(hh, d->agents, a, next)
    {
        if (!a->keyed || !key_equal(a->key, key))
            continue;
        if (a->parked)
            leader_reply_error(d, &a->to, TX_EDENIED, "the key of agent %s is revoked", a->name);
        agent_free(d, a);
    }
}

void agents_refresh(struct leader *d)
{
    struct known_agent *a, *next;

    HASH_ITER(hh, d->agents, a, next)
    {
        a->heard_ms = d->now;
    }
}

void agents_tick(struct leader *d)
{
    struct known_agent *a, *next;

    d->work_dirty = true; /* an agent may be gone, and its work goes to the next one */
    HASH_ITER(hh, d->agents, a, next)
    {
        if (a->parked && d->now >= a->due_ms)
            answer_pull(d, a, queues_take(d, a, d->items));
    }
}

/* PULL */

/* Returns whether there is room for another agent. If necessary, drops one that is gone. */
static bool make_room(struct leader *d)
{
    struct known_agent *a, *next;

    if (HASH_COUNT(d->agents) < d->options.max_agents)
        return true;
    HASH_ITER(hh, d->agents, a, next)
    {
        if (!leader_hears(d, a)) {
            agent_free(d, a);
            return true;
        }
    }
    return false;
}

/* Returns NULL if there is no room. */
static struct known_agent *agent_new(struct leader *d, const struct wire_pull *m)
{
    struct known_agent *a;

    if (!make_room(d))
        return NULL;
    a = leader_alloc(1, sizeof *a);
    snprintf(a->name, sizeof a->name, "%s", m->name);
    a->instance = m->instance;
    HASH_ADD_STR(d->agents, name, a);
    return a;
}

/* Returns false if a living agent with a key of another name uses this name. If that agent is gone, the name
 * is free. Its seats are not, because they were granted to its key, so the agent is removed. Sets *a to the
 * agent that continues under this name, or to NULL. */
static bool name_is_free(struct leader *d, const struct caller *caller, const char *name,
                         struct known_agent **a)
{
    HASH_FIND_STR(d->agents, name, *a);
    if (*a == NULL || strcmp((*a)->key_name, caller->key != NULL ? caller->name : "") == 0)
        return true;
    if (leader_hears(d, *a))
        return false;
    agent_free(d, *a);
    *a = NULL;
    return true;
}

static void take_key(struct known_agent *a, const struct caller *caller)
{
    a->keyed = caller->key != NULL;
    if (!a->keyed)
        return;
    memcpy(a->key, caller->key, KEY_SIZE);
    snprintf(a->key_name, sizeof a->key_name, "%s", caller->name);
}

/* Returns the agent that sent the PULL. Returns NULL if there is no room, if another agent uses the name, or
 * if a newer PULL came before. An agent that was restarted keeps its seats, and so its place among the agents
 * of a resource, until it sends its resources. */
static struct known_agent *agent_get(struct leader *d, const struct caller *caller, const struct reply_to *from,
                                     const struct wire_pull *m)
{
    struct known_agent *a;

    if (!name_is_free(d, caller, m->name, &a)) {
        leader_reply_error(d, from, TX_EREFUSED,
                           "the name %s is in use by a living agent with another key; give this one another "
                           "name",
                           m->name);
        return NULL;
    }
    if (a == NULL) {
        a = agent_new(d, m);
        if (a == NULL) {
            leader_reply_error(d, from, TX_EBUSY, "%zu agents are known, and that is the limit (max_agents)",
                               d->options.max_agents);
            return NULL;
        }
    } else if (a->instance != m->instance) {
        if (!namesakes_take_over(d, a, m->instance)) {
            leader_reply_error(
                d, from, TX_EREFUSED,
                "the name %s is used by two agents, and the other one was started later; give each a "
                "name of its own (--name)",
                m->name);
            return NULL;
        }
        a->keys_told = a->nodes_told = 0;
    } else if (m->number < a->number) {
        return NULL;
    }
    if (!leader_hears(d, a))
        seats_step_back(a);
    take_key(a, caller);
    return a;
}

struct known_agent *agents_heard(struct leader *d, const struct caller *caller, const struct reply_to *from,
                                 const struct wire_pull *m)
{
    struct known_agent *a;

    if (!seats_agree(d, caller, from, m))
        return NULL;
    a = agent_get(d, caller, from, m);
    if (a == NULL)
        return NULL;
    a->number = m->number;
    a->keys_version = m->keys_version;
    a->heard_ms = d->now;
    snprintf(a->address, sizeof a->address, "%s", m->address != NULL ? m->address : "");
    denials_take(d, caller, from, m);
    seats_take(d, a, caller, m);
    return a;
}

void agents_wait(struct leader *d, struct known_agent *a, const struct reply_to *from,
                 const struct wire_pull *m)
{
    a->parked = true;
    a->to = *from;
    /* The agent repeats its reports until it gets an answer. So it is answered soon, and at once if there are
     * many. */
    a->due_ms = m->n_reports > 0 ? d->now : d->now + KEEPALIVE_MS;
    d->work_dirty = true;
    if (m->n_reports >= REPORT_LIMIT / 8)
        answer_pull(d, a, queues_take(d, a, d->items));
}

/* The end */

void agents_clear(struct leader *d, bool tell)
{
    struct known_agent *a, *next;

    HASH_ITER(hh, d->agents, a, next)
    {
        if (tell && a->parked)
            leader_reply_error(d, &a->to, TX_ENOTLEADER, "this coordinator has lost the lead");
        agent_free(d, a);
    }
    seats_clear(d);
    denials_clear(d);
}
