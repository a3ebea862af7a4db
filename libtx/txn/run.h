/* run: txn_run() and txn_run_within() of libtx.h, and what the rest of the library reports to them. */
#ifndef ASSENT_LIBTX_TXN_RUN_H
#define ASSENT_LIBTX_TXN_RUN_H

#include "libtx/txn/core/txn.h"

/* Returns whether txn_run() has begun the transaction, and its function may still enlist connections. */
bool run_is_working(const struct txn *t);

/* Returns whether the transaction is one of txn_run(), whose function does not supply its own connections, and
 * the program has declared that any new session will do. */
bool run_may_reopen(const struct txn *t);
/* Reports a lost connection that libtx may not reopen, and returns the error for the enlisting call. If it
 * `looked_open`, this call is no attempt: after a restart, a pool may have more such connections than attempts.
 */
int run_note_loss(struct txn *t, bool looked_open, struct tx_error *e);

/* Reports that the application had begun a transaction on a connection that has turned out to be lost. */
void run_note_block(struct txn *t, const char *resource);

/* The state of a connection at the moment when it is enlisted. */
enum run_connection {
    RUN_IDLE,
    RUN_IN_BLOCK,    /* the application had begun a transaction on it */
    RUN_RECONNECTED, /* it was lost, and now has a new session */
};

/* Reports a branch that has begun in a transaction of txn_run(). After an error the branch stays, so that the
 * rollback also undoes the statements of a function that overlooks the error. */
int run_note_branch(struct txn *t, const char *resource, enum run_connection found, struct tx_error *e);

/* Reports the end of any transaction, because a function that has committed another one must not run again. */
void run_note_end(struct txn *t, const struct tx_error *result);

#endif
