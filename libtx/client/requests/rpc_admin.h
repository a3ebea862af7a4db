/* rpc_admin: an operator's question as an RPC (rpc.h). It finds the leader like any other RPC, but is
 * repeated less readily, because the group may act on each copy: only after a refusal, a broken connection or
 * RPC_ADMIN_MS of silence.
 *
 * Only one thread may use the `struct rpcs`.
 */
#ifndef ASSENT_LIBTX_CLIENT_RPC_ADMIN_H
#define ASSENT_LIBTX_CLIENT_RPC_ADMIN_H

#include "libtx/client/requests/rpc.h"

/* Sends a question in JSON and waits for its answer. Errors are those of rpc_sync(). In any case, the caller
 * must run rpc_end().
 *
 * `probe` is NULL, or a harmless question. A coordinator that keeps answering the probe is alive, so the RPC
 * waits for it until the deadline. */
int rpc_admin(struct rpc *c, struct rpcs *cs, const char *question, const char *probe, uint64_t deadline_ms,
              const struct wire_message **reply, struct tx_error *e);

/* Records that the coordinator that answered last belongs to no group, so the next call starts at another one.
 * Returns false if no coordinator is left that may belong to a group. */
bool rpcs_skip_outsider(struct rpcs *cs, const char *why);

/* What went wrong at each coordinator so far, for an error message. */
struct rpc_attempts {
    bool has_reached;          /* a coordinator was sent a question, or a handshake was refused */
    bool has_unresolved;       /* a host name has no address */
    bool is_leaderless;        /* a coordinator has reported that the group has no leader */
    char text[4 * TEXT_LIMIT]; /* "tcp://a:7401: cannot be reached; tcp://b:7401: node 2 has no leader: …" */
    /* The address of the leader that a follower named last, if it accepts no connection; otherwise NULL.
     * Borrowed until the next RPC. */
    const char *unreachable_leader;
};

void rpcs_list_attempts(struct rpcs *cs, struct rpc_attempts *out);

#endif
