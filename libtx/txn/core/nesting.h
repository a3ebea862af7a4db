/* nesting: refuses a transaction that begins inside the function of txn_run(), because it would commit alone.
 */
#ifndef ASSENT_LIBTX_TXN_CORE_NESTING_H
#define ASSENT_LIBTX_TXN_CORE_NESTING_H

#include <stdbool.h>
#include <stdint.h>

#include "libtx/libtx.h"

/* A transaction's entry in its thread's list. Coroutines can leave their functions in any order. */
struct nesting {
    struct txn *next;
    uint64_t task;
    bool is_left; /* by tx_outside() */
};

/* The calling task is inside the transaction between these two calls, which the same thread must make. */
void nesting_enter(struct txn *t);
void nesting_leave(struct txn *t);
/* Returns NULL if the calling task is inside no open transaction. A forked child is inside none. */
struct txn *nesting_find(void);
/* If the calling task is inside an open transaction, makes that rollback-only and returns TX_EREFUSED. */
int nesting_check(struct tx_error *e);

#endif
