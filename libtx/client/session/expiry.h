/* expiry: enforces the timeout of a transaction of txn_run() while the application's function runs.
 *
 * At the timeout, a thread of the client makes the transaction a victim (open_txns.h), and cancels the
 * statements on its connections. The function then normally returns, and the connections stay usable. If it has
 * not returned a second later, the thread cuts them, so that the servers free the locks.
 */
#ifndef ASSENT_LIBTX_CLIENT_EXPIRY_H
#define ASSENT_LIBTX_CLIENT_EXPIRY_H

#include "libtx/client/session/open_txns.h"

#define EXPIRY_TEXT                                                                                     \
    "rolled back: the transaction has exceeded its timeout of %u ms; shorten it, or raise the timeout " \
    "with txn_set_timeout()"

/* How to stop the statement on one connection. */
struct expiry_canceller {
    /* Runs in a thread of its own. It may block, and outlive the connection and the client. */
    void (*cancel)(void *data);
    void (*release)(void *data);
};

struct expiry_target;

/* A transaction's entry. It starts zeroed, and only expiry.c changes the fields. */
struct expiry {
    struct expiry_timer *timer; /* NULL while it is stopped */
    struct expiry *prev, *next;
    struct open_txn_entry *listed;
    struct expiry_target *targets;
    uint32_t timeout_ms;
    uint64_t due_ms; /* UINT64_MAX: the connections are cut */
    bool has_expired;
};

struct expiry_timer {
    pthread_mutex_t mutex; /* also guards the running entries */
    pthread_cond_t changed;
    pthread_t thread; /* starts with the first entry */
    bool has_thread, is_closing;
    uint64_t wake_ms;
    struct expiry *entries;
};

void expiry_timer_init(struct expiry_timer *timer);
/* All entries must be stopped. */
void expiry_timer_release(struct expiry_timer *timer);

/* The transaction's own thread calls the following functions. */

/* The timer borrows `x` and `listed` until expiry_stop(). TX_ENOMEM. */
int expiry_start(struct expiry *x, struct expiry_timer *timer, struct open_txn_entry *listed,
                 uint32_t timeout_ms, struct tx_error *e);
/* Does nothing if `x` is stopped or has expired. */
void expiry_set_timeout(struct expiry *x, uint32_t timeout_ms);
/* Adds the connection with this socket. TX_ENOMEM. */
int expiry_add(struct expiry *x, int socket, struct tx_error *e);
/* Says how to cancel on the connection that was added last, and takes over `data`. If that is NULL, because
 * memory has run out, the connection can only be cut. */
void expiry_set_canceller(struct expiry *x, const struct expiry_canceller *canceller, void *data);
/* Waits up to a second for cancel requests, and then cuts the connections whose request is still under way. So
 * no request hits a later statement. A second call is harmless. */
void expiry_stop(struct expiry *x);

#endif
