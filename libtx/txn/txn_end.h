/* txn_end: starts and finishes a commit or rollback, for the blocking and the step-wise interface.
 * Call txn_end_prepare(), txn_end_begin(), then commit_step() until it returns true, then txn_end_finish(). */
#ifndef ASSENT_LIBTX_TXN_TXN_END_H
#define ASSENT_LIBTX_TXN_TXN_END_H

#include "libtx/txn/commit/commit.h"

struct txn_end {
    struct commit *commit;
    bool commits;
    enum txn_return when;
    uint64_t began_us;
};

/* Allocates what the commit or rollback needs, before anything irrevocable happens. Afterwards the transaction
 * cannot become a deadlock's victim, and a commit has sent txn.last_statements, whose answers wake `w`. After
 * TX_EINVAL and TX_ENOMEM it is still open. */
int txn_end_prepare(struct txn *t, struct txn_end *end, struct waiter *w, bool commits, enum txn_return when,
                    struct tx_error *e);
/* Starts the state machine. If a victim's statement is being cancelled, it waits for that first. Replies from
 * coordinators and agents will wake `w`. */
void txn_end_begin(struct txn *t, struct txn_end *end, struct waiter *w);
/* Marks the transaction as over, counts it, and returns its result. */
int txn_end_finish(struct txn *t, struct txn_end *end, struct tx_error *e);
/* Returns TX_EINVAL unless the transaction is joined if and only if it `votes` instead of committing. */
int txn_end_check_role(const struct txn *t, bool votes, struct tx_error *e);

#endif
