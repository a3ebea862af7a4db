/* peer_agent: chooses the connection to an agent on which a branch sends its requests; see peers.h.
 *
 * An agent answers a branch's first statement only when a database connection is free. Other transactions may
 * hold all of them. If a request of such a transaction had to wait here behind the first statement, because the
 * connection to the agent is full, both would wait forever. So there are enough connections for one open
 * request of every branch.
 */
#include "libtx/calls/peers/peers_inside.h"

#include <string.h>

enum { CONNECTIONS_LIMIT = 16 /* the most connections from one client to one agent */ };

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
static struct peer *open_another(struct calls *cs, const struct peer *agent)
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
    calls_unlock(cs);
    return p;
}

void calls_leave(struct calls *cs, struct peer *connection)
{
    if (connection == NULL)
        return;
    calls_lock(cs);
    connection->branches--;
    calls_unlock(cs);
}
