/* join: the service's side of libtx_call.h. It asks the leader to admit the service, and writes the vote. */
#ifndef ASSENT_LIBTX_TXN_JOIN_H
#define ASSENT_LIBTX_TXN_JOIN_H

#include "libtx/shared/protocol/call_context.h"
#include "libtx/txn/commit.h"

struct join {
    char text[CALL_CONTEXT_SIZE + 1]; /* the context as it was received; cut if it is too long to be one */
    struct call_context context;
    char callers[KEY_GRANT_LIMIT + 1]; /* "": all */
    struct rpc rpc;                    /* the join; after the vote, the wait for the verdict (keep.h) */
    bool has_lost_session;             /* the leader has already found the client's session expired once */

    /* From the leader's answer */
    uint16_t first_branch;
    uint64_t until_ms;          /* when the caller's transaction times out */
    char owner[NAME_LIMIT + 1]; /* the name of this client's key; "": insecure */
    bool may_keep;              /* the leader is new enough to give a service its verdict */

    uint64_t voted_ms;
    bool has_asked; /* PHASE_CALLER has begun */
    bool abstains;  /* see txn_abstain() */
    char *vote;     /* set when the transaction is over; NULL: out of memory */
};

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

/* Returns whether `t` is a joined transaction that needs PHASE_CALLER now. */
bool join_must_ask(const struct txn *t);
/* Fails the commit and returns false if the yes vote would be too long for a header. */
bool join_check_size(struct commit *c);

/* Writes the vote of a transaction that `c` has just ended. Returns `rc`, the result for the program, unless
 * memory runs out for a yes vote. */
int join_write_vote(const struct commit *c, int rc, struct tx_error *e);

/* `j` may be NULL. */
void join_free(struct join *j);

#endif
