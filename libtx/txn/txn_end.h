/* txn_end: what surrounds the state machine of commit.h, both in txn_commit() and in the step-wise interface.
 * Call the functions in their order, and commit_step() before the last one until it returns true. */
#ifndef ASSENT_LIBTX_TXN_TXN_END_H
#define ASSENT_LIBTX_TXN_TXN_END_H

#include "libtx/txn/commit.h"

struct txn_end {
    struct commit *commit;
    bool commits;
    enum txn_return when;
    uint64_t began_us;
};

/* Allocates what the commit or rollback needs, before anything irrevocable happens. Afterwards the transaction
 * cannot become a deadlock's victim. After TX_EINVAL and TX_ENOMEM it is still open. */
int txn_end_prepare(struct txn *t, struct txn_end *end, bool commits, enum txn_return when, struct tx_error *e);
/* Blocks while open_txns_is_cancelling(). Answers wake `w`. */
void txn_end_begin(struct txn *t, struct txn_end *end, struct waiter *w);
/* Makes the transaction over, counts it, and returns its result. */
int txn_end_finish(struct txn *t, struct txn_end *end, struct tx_error *e);

#endif
