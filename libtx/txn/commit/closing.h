/* closing: the last remote statements, which travel while the direct branches prepare. Their answers carry the
 * agents' early votes, so the leader need not ask for those. txn.closing is set until they are over. */
#ifndef ASSENT_LIBTX_TXN_COMMIT_CLOSING_H
#define ASSENT_LIBTX_TXN_COMMIT_CLOSING_H

#include "libtx/txn/core/txn.h"

/* Sends the statements of txn_exec_at_commit(). Without those, it asks the open Redis branches to prepare, if
 * the commit is certain to take two phases. The transaction must have no operation yet. Answers wake `w`. */
void closing_start(struct txn *t, struct waiter *w, bool is_blocking);
/* Does what can be done now, and lowers *due_ms to the time of the next call. Returns true once txn.closing is
 * NULL. A failed statement has then forbidden the commit. */
bool closing_step(struct txn *t, uint64_t *due_ms);
/* Fails the statements that have no answer yet. */
void closing_give_up(struct txn *t);
/* Frees the statements. They must be over, or not have started. */
void closing_drop(struct txn *t);

#endif
