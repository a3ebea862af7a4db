/* lock: the requests that transactions and tx_lock handles send about their locks. */
#ifndef ASSENT_LIBTX_CLIENT_LOCK_H
#define ASSENT_LIBTX_CLIENT_LOCK_H

#include "libtx/client/client.h"
#include "libtx/libtx_lock.h"

enum { LOCK_UNDO_MS = 1000 /* how long the caller waits for the leader to withdraw a failed request */ };

/* A handle never changes after tx_lock_acquire(), so threads can share it without a mutex. */
struct tx_lock {
    struct tx_client *client;
    struct wire_lock granted; /* the request that obtained the lock; it borrows `name` */
    uint64_t token;
    char name[LOCK_NAME_LIMIT + 1];
};

/* One request and its answer. Only lock.c uses the fields. */
struct lock_call {
    struct tx_client *client;
    struct wire_lock lock;
    struct rpc rpc;
    uint64_t token;
    int rc; /* RPC_PENDING: no answer yet */
    struct tx_error error;
};

enum lock_ask_state {
    LOCK_ASK_ORDERING, /* waits until the leader has answered the client's earlier requests */
    LOCK_ASK_ASKING,   /* the request is under way */
    LOCK_ASK_QUEUED,   /* LOCK_AWAIT_GRANT is under way */
    LOCK_ASK_OVER,
};

/* The state of a request until it is granted. The caller sets the first five fields, and zeroes the rest. */
struct lock_ask {
    struct tx_client *client;
    struct waiter *waiter;     /* NULL makes the request fail with TX_ENOMEM */
    struct wire_lock *request; /* its number rises each time it is asked anew */
    struct open_txn_entry *listed;
    uint64_t until_ms; /* the wait for other owners ends then, or when `listed` becomes a victim */

    enum lock_ask_state state;
    uint64_t deadline_ms; /* for the leader's answer */
    uint64_t contest_ms;  /* the end of the wait for session_is_contested() */
    uint64_t last_resend; /* see resends_are_answered() */
    unsigned pause_ms;
    struct lock_call call;
};

/* Checks the caller's arguments, and fills in all of *r but its number, handle and thread. TX_EINVAL. */
int lock_ask_init(struct lock_request *r, const char *name, enum tx_lock_mode mode, int wait_ms,
                  struct tx_error *e);
/* Turns the caller's wait_ms into a deadline; UINT64_MAX if it is negative. */
uint64_t lock_ask_until(int wait_ms);

/* Sends the request, if it need not wait for earlier ones. */
void lock_ask_start(struct lock_ask *a);
/* Does what can be done now. RPC_PENDING: it has lowered *due_ms to the time of the next call. Errors are those
 * of libtx_lock.h, and TX_ESESSION. After an error the request may still be granted, so the caller must undo
 * it.
 */
int lock_ask_step(struct lock_ask *a, uint64_t *due_ms, struct tx_error *e);
/* Calls lock_ask_start(), and then lock_ask_step() until it has a result. Blocks meanwhile. */
int lock_ask_take(struct tx_client *client, struct wire_lock *m, struct open_txn_entry *listed,
                  uint64_t until_ms, uint64_t *token, struct tx_error *e);
/* Waits up to until_ms for the loss of the lock. Errors are those of tx_lock_watch(), and TX_ESESSION.
 */
int lock_ask_watch(struct tx_client *client, const struct wire_lock *m, uint64_t until_ms, struct tx_error *e);
/* Sends LOCK_WITHDRAW or LOCK_RELEASE for the request. If it is not logged within patience_ms, the session
 * keeps resending it. */
int lock_ask_undo(struct tx_client *client, const struct wire_lock *m, enum lock_op op, uint32_t patience_ms,
                  struct tx_error *e);
/* The same in steps, for LOCK_WITHDRAW after lock_ask_step() has failed. Stop at the first result that is not
 * RPC_PENDING. */
void lock_withdraw_start(struct lock_ask *a, uint64_t deadline_ms);
int lock_withdraw_step(struct lock_ask *a, uint64_t *due_ms);
/* Turns a result into one for the application: names the lock, and reports an ended session as a loss. */
int lock_ask_result(int rc, const char *name, struct tx_error *e);

#endif
