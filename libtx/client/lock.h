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

/* Checks the caller's arguments, and fills in all of *r but its number and handle. TX_EINVAL. */
int lock_ask_init(struct lock_request *r, const char *name, enum tx_lock_mode mode, int wait_ms,
                  struct tx_error *e);
/* Turns the caller's wait_ms into a deadline; UINT64_MAX if it is negative. */
uint64_t lock_ask_until(int wait_ms);

/* Sends the request and waits for the grant. It raises the request's number each time it asks. The wait for
 * other owners ends at until_ms, or when `listed` becomes a deadlock's victim. Errors are those of
 * libtx_lock.h, and TX_ESESSION. After an error the request may still be granted, so the caller must undo it.
 */
int lock_ask_take(struct tx_client *client, struct wire_lock *m, struct open_txn_entry *listed,
                  uint64_t until_ms, uint64_t *token, struct tx_error *e);
/* Waits up to until_ms for the loss of the lock. Errors are those of tx_lock_watch(), and TX_ESESSION.
 */
int lock_ask_watch(struct tx_client *client, const struct wire_lock *m, uint64_t until_ms, struct tx_error *e);
/* Sends LOCK_WITHDRAW or LOCK_RELEASE for the request. If it is not logged within patience_ms, the session
 * keeps resending it. */
int lock_ask_undo(struct tx_client *client, const struct wire_lock *m, enum lock_op op, uint32_t patience_ms,
                  struct tx_error *e);
/* Turns a result into one for the application: names the lock, and reports an ended session as a loss. */
int lock_ask_result(int rc, const char *name, struct tx_error *e);

#endif
