/* expiry: enforces the timeout or deadline of a transaction of txn_run() while the application's function runs.
 *
 * At that time, a thread of the client makes the transaction a victim (open_txns.h), and cancels the
 * statements on its connections. The function then normally returns, and the connections stay usable. If it has
 * not returned after a grace period, the thread cuts them, so that the servers free the locks.
 *
 * The same thread limits a driver's call that has no timeout of its own.
 */
#ifndef ASSENT_LIBTX_CLIENT_EXPIRY_H
#define ASSENT_LIBTX_CLIENT_EXPIRY_H

#include "libtx/client/session/open_txns.h"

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
    uint32_t grace_ms;
    uint64_t due_ms; /* UINT64_MAX: the connections are cut */
    bool has_expired;
};

/* The time limit of one blocking call. Only expiry.c uses the fields. */
struct expiry_cutoff {
    struct expiry_timer *timer;
    struct expiry_cutoff *prev, *next;
    int socket;      /* a duplicate; -1: the call has no limit */
    uint64_t due_ms; /* UINT64_MAX: the socket is cut */
    int cancel_state;
};

struct expiry_timer {
    pthread_mutex_t mutex; /* also guards the running entries */
    pthread_cond_t changed;
    pthread_t thread; /* starts with the first entry */
    bool has_thread, is_closing;
    uint64_t wake_ms;
    struct expiry *entries;
    struct expiry_cutoff *cutoffs;
};

void expiry_timer_init(struct expiry_timer *timer);
/* All entries must be stopped. */
void expiry_timer_release(struct expiry_timer *timer);

/* The transaction's own thread calls the following functions. */

/* The timer borrows `x` and `listed` until expiry_stop(). TX_ENOMEM. */
int expiry_start(struct expiry *x, struct expiry_timer *timer, struct open_txn_entry *listed, uint64_t due_ms,
                 uint32_t grace_ms, struct tx_error *e);
/* Does nothing if `x` is stopped or has expired. */
void expiry_move(struct expiry *x, uint64_t due_ms);
/* Adds the connection with this socket. TX_ENOMEM. */
int expiry_add(struct expiry *x, int socket, struct tx_error *e);
/* Says how to cancel on the connection that was added last, and takes over `data`. If that is NULL, because
 * memory has run out, the connection can only be cut. */
void expiry_set_canceller(struct expiry *x, const struct expiry_canceller *canceller, void *data);
/* Gives cancel requests the grace period, and then cuts the connections whose request is still under way. So
 * no request hits a later statement. A second call is harmless. */
void expiry_stop(struct expiry *x);

/* Shuts the socket down at the deadline, unless expiry_end_cutoff() comes first. A call that begins late still
 * gets a moment. Without a free descriptor or thread, the call has no limit. The timer borrows `c`, so the
 * calling thread cannot be cancelled meanwhile. */
void expiry_start_cutoff(struct expiry_cutoff *c, struct expiry_timer *timer, int socket, uint64_t deadline_ms);
/* Returns whether the socket was shut down. */
bool expiry_end_cutoff(struct expiry_cutoff *c);

#endif
