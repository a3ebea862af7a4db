/* peer_agent: chooses the connection to an agent on which a branch sends its requests, and checks that the
 * agent is alive; see peers.h.
 *
 * An agent answers a branch's first statement only when a database connection is free. Other transactions may
 * hold all of them. If a request of such a transaction had to wait here behind the first statement, because the
 * connection to the agent is full, both would wait forever. So there are enough connections for one open
 * request of every branch.
 */
#include "libtx/client/peers_inside.h"

#include <string.h>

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
