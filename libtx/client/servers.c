/* servers: see servers.h. */
#include "libtx/client/servers.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/client/servers_internal.h"

/* The servers that a client calls. It keeps the configured coordinators, those that
 * the leader reports, and the agents, each with its connection. It decides whom to trust, which coordinator to
 * ask next, when to reconnect, and which coordinators to forget.
 *
 * Callers read the clock before they get the mutex, so `now` may be earlier than a time that another thread has
 * stored. The difference of the two would wrap around.
 */

enum {
    PEER_AVOID_MS = 750, /* how long the client avoids a coordinator that did not answer */
    /* An agent may stay silent longer than a coordinator before the client reconnects, because statements take
     * time. */
    PEER_REDIAL_AGENT_MS = 5000,
    PEER_KEEP_MS = 100,     /* how often the client checks a connection that is not ready */
    PEER_KEEP_FRESH_MS = 2, /* the shorter interval for checking a connection during its first PEER_FRESH_MS */
    PEER_FRESH_MS = 100,
    /* How long handshakes must be refused before calls fail. A coordinator that has just started may not yet
     * know a key that the group knows, and an agent may be about to learn the client's key. */
    PEER_REFUSED_MS = 2500,
    PEER_REFUSED_AGENT_MS = 1200, /* long enough for a second handshake */
    PEER_KEEP_NEVER_MS = 3600000,
};

uint32_t calls_number(struct calls *cs)
{
    cs->last_id = cs->last_id % 0x7fffffff + 1;
    return cs->last_id;
}

/* adding peers */

static struct peer *peer_find(struct calls *cs, const char *address, enum peer_kind kind)
{
    for (size_t i = 0; i < cs->n_peers; i++) {
        if (cs->peers[i]->kind == kind && cs->peers[i]->agent == NULL &&
            strcmp(cs->peers[i]->contact.address, address) == 0)
            return cs->peers[i];
    }
    return NULL;
}

static bool agent_accept(void *ctx, const uint8_t key[KEY_SIZE])
{
    struct peer *p = ctx;

    p->has_other_key = !key_equal(p->key, key);
    return !p->has_other_key;
}

static const struct channel_security *peer_security(struct calls *cs, struct peer *p)
{
    const struct channel_security *security = trusted_channel(&cs->trusted);

    if (security == NULL || p->kind != PEER_AGENT)
        return security;
    p->security = (struct channel_security){.self = security->self, .accept = agent_accept, .ctx = p};
    return &p->security;
}

static int peer_dial(struct calls *cs, struct peer *p, struct tx_error *e)
{
    size_t limit = p->kind == PEER_AGENT ? ROWS_LIMIT : MESSAGE_LIMIT;
    int rc = channel_dial(&p->channel, p->contact.address, limit, peer_security(cs, p), e);

    p->fd = rc == TX_OK ? channel_fd(&p->channel) : -1;
    contact_dialled(&p->contact, rc == TX_OK ? channel_get_state(&p->channel) : (struct channel_state){0},
                    call_now_ms());
    p->has_other_key = false;
    return rc;
}

int peer_add(struct calls *cs, const char *address, enum peer_kind kind, struct peer **out, struct tx_error *e)
{
    bool coordinator = kind == PEER_COORDINATOR;
    struct peer *p;
    int rc;

    if (cs->n_peers == PEER_LIMIT || (coordinator && cs->n_coordinators == COORDINATOR_LIMIT))
        return err_set(e, TX_EBUSY, "cannot connect to %s: the client has reached its limit of connections",
                       address);
    p = calloc(1, sizeof *p);
    if (p == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    p->kind = kind;
    rc = contact_init(&p->contact, address, cs->security, e);
    if (rc == TX_OK)
        rc = peer_dial(cs, p, e);
    if (rc != TX_OK) {
        free(p);
        return rc;
    }
    p->why = "not asked yet";
    p->requests.vacant = OUTSTANDING_LIMIT;
    p->parts.vacant = 1;
    TAILQ_INIT(&p->requests.queue);
    TAILQ_INIT(&p->parts.queue);
    TAILQ_INIT(&p->quick.gathered);
    TAILQ_INIT(&p->slow.gathered);
    cs->n_coordinators += coordinator;
    cs->peers[cs->n_peers++] = p;
    waiter_poll_again(cs);
    *out = p;
    return TX_OK;
}

int peer_find_or_add(struct calls *cs, const char *address, enum peer_kind kind, struct peer **out,
                     struct tx_error *e)
{
    *out = peer_find(cs, address, kind);
    return *out != NULL ? TX_OK : peer_add(cs, address, kind, out, e);
}

int calls_dial(struct calls *cs, const char *coordinators, struct tx_error *e)
{
    struct address_list list;
    struct peer *p;
    int rc = address_list_parse(&list, coordinators, e);

    for (size_t i = 0; rc == TX_OK && i < list.n; i++) {
        rc = peer_add(cs, list.items[i], PEER_COORDINATOR, &p, e);
        if (rc == TX_OK)
            p->contact.is_configured = true;
    }
    return rc;
}

/* Makes `key` the only key trusted for this agent. Reconnects if it replaces an earlier key. */
static void peer_trust_key(struct calls *cs, struct peer *p, const uint8_t key[KEY_SIZE])
{
    static const uint8_t nobody[KEY_SIZE];

    if (key_equal(p->key, key))
        return;
    p->redial = !key_equal(p->key, nobody);
    p->refused_ms = 0;
    memcpy(p->key, key, KEY_SIZE);
    waiter_poll_again(cs);
}

int calls_agent(struct calls *cs, const char *address, const uint8_t *key, struct peer **out,
                struct tx_error *e)
{
    bool secure = trusted_channel(&cs->trusted) != NULL;
    int rc;

    if (secure && key == NULL)
        return err_set(e, TX_EDENIED,
                       "the agent at %s is insecure and cannot prove who it is: give it an identity", address);
    calls_lock(cs);
    rc = peer_find_or_add(cs, address, PEER_AGENT, out, e);
    for (size_t i = 0; rc == TX_OK && secure && i < cs->n_peers; i++) {
        if (peer_agent(cs->peers[i]) == *out)
            peer_trust_key(cs, cs->peers[i], key);
    }
    if (rc == TX_OK)
        (*out)->holders++;
    calls_unlock(cs);
    return rc;
}

const struct peer *peer_agent(const struct peer *connection)
{
    return connection->agent != NULL ? connection->agent : connection;
}

const char *peer_address(const struct peer *p)
{
    return p->contact.address;
}

/* the state of a connection */

int peer_keep_ms(const struct peer *p, uint64_t now)
{
    if (channel_get_state(&p->channel).open)
        return PEER_KEEP_NEVER_MS;
    return now - p->contact.progress_ms < PEER_FRESH_MS ? PEER_KEEP_FRESH_MS : PEER_KEEP_MS;
}

bool peer_poll(struct calls *cs, struct peer *p, uint64_t now)
{
    struct channel_state state = channel_get_state(&p->channel);
    bool opened = contact_observe(&p->contact, state);

    if (state.open)
        p->refused_ms = 0;
    else if (state.refused && p->refused_ms == 0)
        p->refused_ms = now;
    if (state.refused)
        p->unheard_ms = 0; /* the peer is there, so reconnecting would not help */
    cs->admitted = cs->admitted || (opened && p->kind == PEER_COORDINATOR);
    return opened;
}

bool peer_denies(const struct calls *cs, const struct peer *p, uint64_t now)
{
    struct channel_state state = channel_get_state(&p->channel);
    unsigned patience_ms = 0;

    if (p->kind == PEER_AGENT && !p->has_other_key)
        patience_ms = PEER_REFUSED_AGENT_MS;
    else if (p->kind != PEER_AGENT && cs->admitted)
        patience_ms = PEER_REFUSED_MS;
    return !p->redial && state.refused && !state.open && p->refused_ms != 0 &&
           now >= p->refused_ms + patience_ms;
}

bool calls_has_other_key(struct calls *cs, const struct peer *agent)
{
    bool has_other_key;

    calls_lock(cs);
    has_other_key = agent->has_other_key && !agent->redial;
    calls_unlock(cs);
    return has_other_key;
}

void peer_note_answer(struct peer *p, const char *why, const char *text)
{
    p->why = why;
    p->answers = true;
    snprintf(p->said, sizeof p->said, "%s", text != NULL ? text : why);
}

const char *peer_why(const struct peer *p)
{
    const char *why = channel_why(&p->channel);

    return channel_get_state(&p->channel).open || *why == '\0' ? p->why : why;
}

/* choosing a coordinator */

bool peer_was_silent(const struct peer *p, uint64_t now)
{
    return p->silent_ms != 0 && now < p->silent_ms + PEER_AVOID_MS;
}

struct peer *peer_after(struct calls *cs, const struct peer *p)
{
    size_t i = 0;

    while (i < cs->n_peers && cs->peers[i] != p)
        i++;
    do
        i = i + 1 < cs->n_peers ? i + 1 : 0;
    while (cs->peers[i]->kind != PEER_COORDINATOR);
    return cs->peers[i];
}

struct peer *peer_next(struct calls *cs, const struct peer *p, uint64_t now)
{
    struct peer *first = peer_after(cs, p), *at = first;

    for (size_t i = 0; i < cs->n_coordinators && peer_was_silent(at, now); i++)
        at = peer_after(cs, at);
    return peer_was_silent(at, now) ? first : at;
}

struct peer *calls_turn(struct calls *cs, uint64_t now)
{
    cs->turn = peer_next(cs, cs->turn, now);
    return cs->turn;
}

/* reconnecting */

/* Reconnecting loses no request: those sent on the old connection are resent and answered on the new one, and
 * an agent continues the statement that it is executing. */
void peer_unheard(struct calls *cs, struct peer *p, uint64_t now)
{
    unsigned timeout_ms = p->kind == PEER_AGENT ? PEER_REDIAL_AGENT_MS : COORDINATOR_REDIAL_MS;
    struct channel_state state = channel_get_state(&p->channel);

    if (p->unheard_ms == 0)
        p->unheard_ms = now;
    if (p->kind == PEER_FORGOTTEN || !contact_redial_due(&p->contact, state, p->unheard_ms, timeout_ms, now))
        return;
    p->redial = true;
    waiter_poll_again(cs);
}

void peer_seek_leader(struct calls *cs, struct peer *p, uint64_t now)
{
    if (!p->contact.is_configured ||
        !contact_redial_due(&p->contact, channel_get_state(&p->channel), 0, COORDINATOR_REDIAL_MS, now))
        return;
    p->redial = true;
    waiter_poll_again(cs);
}

/* If dialling fails, `redial` stays set, so the next poll tries again. */
void calls_redial(struct calls *cs)
{
    for (size_t i = 0; i < cs->n_peers; i++) {
        struct peer *p = cs->peers[i];

        if (!p->redial)
            continue;
        channel_close(&p->channel);
        p->redial = peer_dial(cs, p, NULL) != TX_OK;
        p->unheard_ms = 0;
    }
}

/* the list of coordinators */

static bool peer_is_listed(const struct peer *p, const struct wire_nodes *nodes)
{
    for (size_t i = 0; i < nodes->n; i++) {
        if (strcmp(nodes->addresses[i], p->contact.address) == 0)
            return true;
    }
    return false;
}

/* If the leader has dropped a key, its owner may still be connected. So the client reconnects to all
 * coordinators but the leader, which makes each prove its key again. */
static void calls_learn_keys(struct calls *cs, const struct wire_nodes *nodes)
{
    if (!trusted_learn(&cs->trusted, nodes))
        return;
    for (size_t i = 0; i < cs->n_peers; i++)
        cs->peers[i]->redial =
            cs->peers[i]->redial || (cs->peers[i]->kind != PEER_AGENT && cs->peers[i] != cs->leader);
    waiter_poll_again(cs);
}

void calls_learn(struct calls *cs, struct wire_nodes *nodes)
{
    struct peer *p;

    calls_learn_keys(cs, nodes);
    for (size_t i = 0; i < cs->n_peers; i++) {
        p = cs->peers[i];
        if (p->kind == PEER_COORDINATOR && nodes->n > 0)
            p->is_unlisted = !peer_is_listed(p, nodes);
        if (p->kind != PEER_COORDINATOR || p == cs->leader || !contact_has_left(&p->contact, nodes))
            continue;
        p->kind = PEER_FORGOTTEN;
        cs->n_coordinators--;
        cs->n_forgotten++;
    }
    for (size_t i = 0; i < nodes->n; i++)
        (void)peer_find_or_add(cs, nodes->addresses[i], PEER_COORDINATOR, &p, NULL);
    nodes->n = nodes->n_keys = 0;
}

static bool peer_is_unwanted(const struct peer *p)
{
    if (p->kind == PEER_AGENT)
        return peer_agent(p)->holders == 0;
    return p->kind == PEER_FORGOTTEN && p->n_calls == 0;
}

/* Goes backwards, because an agent's further connections point to its first one. */
void calls_sweep(struct calls *cs)
{
    struct peer *p;

    for (size_t i = cs->n_peers; i-- > 0 && (cs->n_forgotten > 0 || cs->has_unheld_agents);) {
        p = cs->peers[i];
        if (!peer_is_unwanted(p))
            continue;
        cs->n_forgotten -= p->kind == PEER_FORGOTTEN;
        channel_close(&p->channel);
        free(p);
        memmove(&cs->peers[i], &cs->peers[i + 1], (--cs->n_peers - i) * sizeof p);
    }
    cs->has_unheld_agents = false;
}

/* Chooses the connection to an agent on which a branch sends its requests, and checks that the
 * agent is alive.
 *
 * An agent answers a branch's first statement only when a database connection is free. Other transactions may
 * hold all of them. If a request of such a transaction had to wait here behind the first statement, because the
 * connection to the agent is full, both would wait forever. So there are enough connections for one open
 * request of every branch.
 */

enum {
    CONNECTIONS_LIMIT = 16, /* the most connections from one client to one agent */
    CONNECTING_MS = 250,    /* a new connection counts as usable for this long, although it is not ready */
};

/* Returns the connection with the fewest branches; *n is the number of connections. */
static struct peer *least_used(const struct calls *cs, struct peer *agent, size_t *n)
{
    struct peer *least = agent;

    *n = 0;
    for (size_t i = 0; i < cs->n_peers; i++) {
        if (peer_agent(cs->peers[i]) != agent)
            continue;
        ++*n;
        if (cs->peers[i]->branches < least->branches)
            least = cs->peers[i];
    }
    return least;
}

/* Opens a further connection to the agent. Returns NULL if it cannot; the branches then share the existing
 * ones. */
static struct peer *open_another(struct calls *cs, struct peer *agent)
{
    struct peer *p;

    if (cs->n_peers >= PEER_LIMIT / 2 || peer_add(cs, agent->contact.address, PEER_AGENT, &p, NULL) != TX_OK)
        return NULL;
    p->agent = agent;
    memcpy(p->key, agent->key, sizeof p->key);
    return p;
}

struct peer *calls_join(struct calls *cs, struct peer *agent)
{
    struct peer *p, *another = NULL;
    size_t n;

    calls_lock(cs);
    p = least_used(cs, agent, &n);
    if (p->branches >= OUTSTANDING_LIMIT && n < CONNECTIONS_LIMIT)
        another = open_another(cs, agent);
    p = another != NULL ? another : p;
    p->branches++;
    agent->holders++;
    calls_unlock(cs);
    return p;
}

static void agent_release(struct calls *cs, struct peer *agent)
{
    if (--agent->holders == 0)
        cs->has_unheld_agents = true;
}

void calls_release_agent(struct calls *cs, struct peer *agent)
{
    calls_lock(cs);
    agent_release(cs, agent);
    calls_unlock(cs);
}

void calls_leave(struct calls *cs, struct peer *connection)
{
    if (connection == NULL)
        return;
    calls_lock(cs);
    connection->branches--;
    agent_release(cs, connection->agent != NULL ? connection->agent : connection);
    calls_unlock(cs);
}

/* The probe is a request for coordinators. Agents of every release refuse it at once, and do not log that. No
 * call has its number, so the answer only counts as a message from the agent. */
static void agent_probe(struct calls *cs, struct peer *p, uint64_t now)
{
    static const struct wire_message probe = {.type = WIRE_LOCATE, .locate = {"probe"}};
    struct buf out;

    if (now < p->probed_ms + PEER_PROBE_MS || now < p->heard_ms + PEER_PROBE_MS / 2)
        return;
    p->probed_ms = now;
    p->probes++;
    buf_init(&out);
    if (!p->redial && wire_encode_in(p->contact.version, &probe, &out) == TX_OK)
        (void)channel_send(&p->channel, calls_number(cs), out.data, out.len);
    buf_release(&out);
}

struct agent_signs calls_probe_agent(struct calls *cs, struct peer *connection)
{
    struct channel_state state;
    struct agent_signs signs;

    calls_lock(cs);
    state = channel_get_state(&connection->channel);
    signs = (struct agent_signs){.heard_ms = connection->heard_ms,
                                 .is_busy =
                                     state.moving || (state.refused && channel_connected(&connection->channel)),
                                 .is_connected = channel_connected(&connection->channel)};
    if (!signs.is_busy)
        agent_probe(cs, connection, call_now_ms());
    calls_unlock(cs);
    return signs;
}

/* A skipped agent gets no calls. So this function probes it, and reconnects if it stays silent. */
bool calls_agent_is_usable(struct calls *cs, struct peer *agent)
{
    uint64_t now = call_now_ms();
    bool is_usable;

    calls_lock(cs);
    if (agent->probes > 1) {
        agent_probe(cs, agent, now);
        peer_unheard(cs, agent, now);
        is_usable = false;
    } else {
        is_usable = (!agent->redial && channel_ready(&agent->channel)) ||
                    (!agent->was_asked && now < agent->contact.progress_ms + CONNECTING_MS);
    }
    calls_unlock(cs);
    return is_usable;
}
