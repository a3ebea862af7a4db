/* last_statements: the remote statements that travel while the direct branches prepare. Their replies carry the
 * agents' early votes, so the leader need not ask for those. txn.last_statements is set until they end. */
#ifndef ASSENT_LIBTX_TXN_COMMIT_LAST_STATEMENTS_H
#define ASSENT_LIBTX_TXN_COMMIT_LAST_STATEMENTS_H

#include "libtx/txn/core/txn.h"

/* Sends the statements of txn_exec_at_commit(). Without those, it asks the open Redis branches to prepare, if
 * the commit is certain to take two phases. The transaction must have no operation yet. Replies wake `w`. */
void last_statements_start(struct txn *t, struct waiter *w, bool is_blocking);
/* Does what can be done now, and lowers *due_ms to the time of the next call. Returns true once
 * txn.last_statements is NULL. A failed statement has then marked the transaction rollback-only. */
bool last_statements_step(struct txn *t, uint64_t *due_ms);
/* Fails the statements that have no reply yet. */
void last_statements_give_up(struct txn *t);
/* Frees the statements. They must be over, or not have started. */
void last_statements_drop(struct txn *t);

#endif
