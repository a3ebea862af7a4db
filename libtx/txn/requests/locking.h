/* locking: a transaction takes a named lock, or requires that of a handle. commit.c releases the locks.
 *
 * The state machine never blocks. txn_lock() and txn_require_lock() run it in a loop; with txn_step(), the
 * application runs that loop.
 */
#ifndef ASSENT_LIBTX_TXN_REQUESTS_LOCKING_H
#define ASSENT_LIBTX_TXN_REQUESTS_LOCKING_H

#include "libtx/client/locks/lock.h"
#include "libtx/txn/core/txn.h"

enum locking_state { LOCKING_OVER, LOCKING_ASKING, LOCKING_WITHDRAWING };

/* Only locking.c uses the fields. It must not move once it has started. */
struct locking {
    struct txn *txn;
    enum locking_state state;
    bool is_requirement;
    struct wire_lock request;
    int wait_ms;
    struct lock_ask ask;
    struct tx_error error; /* code 0: none */
};

/* These two check their arguments, which stay borrowed. locking_result() reports an error. The transaction's
 * step-wise operation must not have begun yet. */
void locking_init(struct locking *l, struct txn *t, const char *name, enum tx_lock_mode mode, int wait_ms);
void locking_init_required(struct locking *l, struct txn *t, const struct tx_lock *lock);
/* Sends the request. Answers wake `w`. `thread`: see open_txns_begin_wait(). */
void locking_start(struct locking *l, struct waiter *w, uint64_t thread);
/* Does what can be done now. Returns true when it is over; otherwise lowers *due_ms to the time of the next
 * call. */
bool locking_step(struct locking *l, uint64_t *due_ms);
/* Call it once, at the end. Any error but TX_ELOCKED also marks the transaction rollback-only, so that a
 * program that overlooks it cannot commit without its lock. */
int locking_result(struct locking *l, struct tx_error *out);

#endif
