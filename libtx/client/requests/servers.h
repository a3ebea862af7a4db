/* servers: the coordinators and agents that a client is connected to, and the threads that wait for them. Any
 * thread may call these functions.
 */
#ifndef ASSENT_LIBTX_CLIENT_SERVERS_H
#define ASSENT_LIBTX_CLIENT_SERVERS_H

#include <stdbool.h>
#include <stdint.h>

#include "libtx/shared/net/server_list.h"
#include "libtx/shared/util/clock.h"

enum {
    SERVER_LIMIT = 256,    /* connections to coordinators and agents together */
    SERVER_PROBE_MS = 250, /* the shortest time between two probes of an agent */
};

struct rpcs;
struct rpc_server;
struct waiter;

/* Returns the agent at this address, and connects to it the first time. It lives until the caller passes it
 * to rpcs_release_agent(), or frees `cs`. Only an agent that proves `key` is trusted. If the key differs from
 * an earlier call, the agent was replaced, and the client reconnects. TX_EINVAL, TX_EBUSY (SERVER_LIMIT);
 * TX_EDENIED: the agent has no key, but this client requires encryption. */
int rpcs_agent(struct rpcs *cs, const char *address, const uint8_t *key, struct rpc_server **out,
               struct tx_error *e);
/* The connections to an agent are closed when nobody holds it, and no branch uses them. */
void rpcs_release_agent(struct rpcs *cs, struct rpc_server *agent);
/* Returns false if the connection to the agent is broken, or the agent has not answered a probe. */
bool rpcs_agent_is_usable(struct rpcs *cs, struct rpc_server *agent);

/* What a connection shows about its agent. */
struct agent_signs {
    uint64_t heard_ms; /* when the last message arrived; 0: never */
    bool is_busy;      /* a large message is making progress, or the agent is refusing handshakes */
    bool is_connected;
};

/* Asks the agent for a sign of life, unless there was one just now. Any thread that polls takes the answer. */
struct agent_signs rpcs_probe_agent(struct rpcs *cs, struct rpc_server *connection);
/* Returns whether the agent has been silent for `ms`, and either ignores probes or accepts no connection.
 * Sends nothing. */
bool rpcs_agent_is_gone(struct rpcs *cs, struct rpc_server *connection, unsigned ms);
const char *server_address(const struct rpc_server *server);
/* Assigns a new branch a connection to this agent. The branch sends all its requests on it, so that they arrive
 * in order. The client opens enough connections for one open request of every branch. When the branch is over,
 * the caller must call rpcs_leave(), which also accepts NULL. */
struct rpc_server *rpcs_join(struct rpcs *cs, struct rpc_server *agent);
void rpcs_leave(struct rpcs *cs, struct rpc_server *connection);
/* Returns the agent for which rpcs_join() returned this connection. */
const struct rpc_server *server_agent(const struct rpc_server *connection);
/* Returns true if the agent has proved a different key from the one last passed to rpcs_agent(). */
bool rpcs_has_other_key(struct rpcs *cs, const struct rpc_server *agent);

/* Takes a waiter from the pool. A thread needs one to sleep until its RPCs are answered. NULL: out of
 * descriptors or memory. */
struct waiter *rpcs_waiter_take(struct rpcs *cs);
/* The thread that took the waiter returns it. It cannot be cancelled in between. */
void rpcs_waiter_give(struct rpcs *cs, struct waiter *w);

#endif
