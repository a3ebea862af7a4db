/* rpc_admin: an operator's question as a call (rpc.h). It finds the leader like any other call, but is
 * repeated less readily, because the group may act on each copy: only after a refusal, a broken connection or
 * CALL_ADMIN_MS of silence.
 *
 * Only one thread may use the `struct calls`.
 */
#ifndef ASSENT_LIBTX_CLIENT_RPC_ADMIN_H
#define ASSENT_LIBTX_CLIENT_RPC_ADMIN_H

#include "libtx/client/rpc.h"

/* Sends a question in JSON and waits for its answer. Errors are those of call_sync(). In any case, the caller
 * must run call_end().
 *
 * `probe` is NULL, or a harmless question. A coordinator that keeps answering the probe is alive, so the call
 * waits for it until the deadline. */
int call_admin(struct call *c, struct calls *cs, const char *question, const char *probe, uint64_t deadline_ms,
               const struct wire_message **reply, struct tx_error *e);

/* Records that the coordinator that answered last belongs to no group, so the next call starts at another one.
 * Returns false if no coordinator is left that may belong to a group. */
bool calls_skip_outsider(struct calls *cs, const char *why);

/* What went wrong at each coordinator so far, for an error message. */
struct call_attempts {
    bool has_reached;          /* a coordinator was sent a question, or a handshake was refused */
    bool is_leaderless;        /* a coordinator has reported that the group has no leader */
    char text[4 * TEXT_LIMIT]; /* "tcp://a:7401: cannot be reached; tcp://b:7401: node 2 has no leader: …" */
};

void calls_list_attempts(struct calls *cs, struct call_attempts *out);

#endif
