/* join: the service's side of libtx_call.h. It asks the leader to admit the service, and writes the vote. */
#ifndef ASSENT_LIBTX_TXN_JOIN_H
#define ASSENT_LIBTX_TXN_JOIN_H

#include "libtx/txn/commit/commit.h"
#include "libtx/txn/core/join_state.h"

/* Like txn_new(), for a transaction that will join. */
int join_new(struct tx_client *client, const char *context, const char *callers, struct txn **out,
             struct tx_error *e);

/* Returns TX_EPROTO if the context is malformed, which needs no session to find out. */
int join_check_context(struct join *j, struct tx_error *e);

enum { JOIN_NEEDS_ID = RPC_PENDING + 1 };

/* Asks the leader, once t->local_id is set; answers wake `w`. Returns RPC_PENDING while it waits, until
 * rpc_next_ms() of t->join->rpc at the latest. JOIN_NEEDS_ID: the session had expired, so get another local id.
 * After TX_OK the transaction has begun. After an error call join_fail(). */
int join_step(struct txn *t, struct waiter *w, struct tx_error *e);
/* Ends a transaction that has not joined, with a refusal as its vote. */
void join_fail(struct txn *t, const struct tx_error *e);

/* Writes the vote of a transaction that `c` has just ended. Returns `rc`, the result for the program, unless
 * memory runs out for a yes vote. */
int join_write_vote(const struct commit *c, int rc, struct tx_error *e);

/* `j` may be NULL. */
void join_free(struct join *j);

#endif
