/* remote_exec: sends statements to agents, several at the same time.
 *
 * The state machine never blocks. txn_exec() and its variants run it in a loop; with txn_step(), the
 * application runs that loop.
 */
#ifndef ASSENT_LIBTX_TXN_REMOTE_REMOTE_EXEC_H
#define ASSENT_LIBTX_TXN_REMOTE_REMOTE_EXEC_H

#include "libtx/txn/core/txn.h"

enum remote_exec_state {
    REMOTE_EXEC_OVER,
    REMOTE_EXEC_RUNNING,
    REMOTE_EXEC_ABORTING, /* after an error; see remote_abort() */
};

/* Others set only `is_blocking` and `awaits_votes`, before remote_exec_start(). */
struct remote_exec {
    struct txn *txn;
    const struct txn_typed_statement *statements;
    size_t n;
    bool last;
    bool awaits_votes; /* the commit waits for these statements */
    bool is_blocking;  /* the waiter is for rpcs_wait() */
    enum remote_exec_state state;
    struct execution *executions; /* one for each statement, while the state is REMOTE_EXEC_RUNNING */
    size_t n_placed;
    struct execution *asking; /* waits for the leader; NULL: none does */
    struct waiter *waiter;
    size_t n_aborted; /* how many of the transaction's branches remote_abort() has dealt with */
    int rc;
    struct tx_error error; /* set if rc is not 0 */
};

/* Checks the statements, which stay borrowed. remote_exec_result() reports an error. */
void remote_exec_init(struct remote_exec *r, struct txn *t, const struct txn_typed_statement *statements,
                      size_t n, bool last);
/* Sends the statements whose agents are known. Answers wake `w`. `thread`: see open_txns_begin_wait(). The
 * transaction's step-wise operation must not have begun yet. */
void remote_exec_start(struct remote_exec *r, struct waiter *w, uint64_t thread);
/* Does what can be done now. Returns true when it is over; otherwise lowers *due_ms to the time of the next
 * call. */
bool remote_exec_step(struct remote_exec *r, uint64_t *due_ms);
/* Fails the statements that have no answer yet. */
void remote_exec_give_up(struct remote_exec *r);
/* Call it once, at the end. Returns what txn_exec_all_typed() does. */
int remote_exec_result(struct remote_exec *r, struct tx_error *out);
/* Returns whether statement number `i`, from 0, still has neither an answer nor an error. */
bool remote_exec_is_pending(const struct remote_exec *r, size_t i);

#endif
