/* step: the operations of libtx_step.h. step.c has the loop that they share, step_begin.c opens the session and
 * begins branches, step_end.c commits and rolls back, and step_work.c runs statements and lock requests.
 */
#ifndef ASSENT_LIBTX_TXN_STEP_H
#define ASSENT_LIBTX_TXN_STEP_H

#include "libtx/txn/core/conn.h"
#include "libtx/txn/remote/remote_exec.h"
#include "libtx/txn/requests/locking.h"
#include "libtx/txn/txn_end.h"

#define INTERRUPTED_TEXT "the transaction was interrupted"

struct operation {
    /* Does what can be done now. Returns true when the operation is over; steps.result is then set. Otherwise
     * lowers *until_ms to the time of the next call. */
    bool (*advance)(struct txn *t, uint64_t *until_ms);
    /* Makes the operation end soon, because the transaction is being freed. May be NULL. */
    void (*give_up)(struct txn *t);
    /* Helps the operation to end soon after txn_interrupt(). NULL: it cannot be interrupted. */
    void (*interrupt)(struct txn *t);
    bool is_work; /* a statement or a lock request, which needs none of the caller's connections */
};

/* The state of a transaction that has used the step-wise interface. It lives as long as the transaction. */
struct steps {
    struct waiter *waiter; /* see poller.h */
    bool is_done;          /* the operation is over, but the caller does not have its result yet */
    struct tx_error result;
    struct tx_error misuse; /* goes to txn_fail() once the work has its own result; code 0: none */
    uint64_t deadline_ms;   /* when the operation gives up its open requests */
    bool is_interrupted;    /* txn_interrupt() has hit this operation */

    /* step_begin.c */
    struct session_want want;
    size_t n_begun; /* the branches before this index need no OP_BEGIN */

    /* step_end.c */
    struct txn_end end;
    bool has_begun_end;

    /* step_work.c */
    union {
        struct remote_exec exec;
        struct locking locking;
    };
};

/* Creates t->steps if necessary. TX_ENOMEM. */
int steps_prepare(struct txn *t, struct tx_error *e);
/* Makes `operation` the one that txn_step() advances. */
void steps_start(struct txn *t, const struct operation *operation);
/* Like txn_fail(), but leaves the result of work in progress as it is. */
void steps_fail(struct txn *t, const struct tx_error *e);
/* Makes TX_EROLLBACK the result of an interrupted operation that is over, unless that would hide damage. */
void steps_end_interrupted(struct txn *t);
/* Gives up the caller's connections, and waits for the end of the operation in progress. */
void steps_stop(struct txn *t);
/* Frees t->steps, which may be NULL. */
void steps_free(struct txn *t);

#endif
