/* libtx_lock: named locks that are checked at the commit.
 *
 * The locks are kept in the same log as the decisions, so a transaction that has lost its lock cannot commit.
 * The guide "Named locks" in docs/guide/locks.md has examples.
 *
 * A name has 1 to 127 bytes of UTF-8 without control characters. All clients of a group share the names.
 * Waiters are served in the order of their arrival. A lock is lost if the client's session expires, or if an
 * operator breaks it. It survives a change of leaders.
 *
 * Besides TX_EUNREACHABLE, TX_EDENIED and TX_ENOMEM, the functions that take a lock can return these errors:
 * TX_ELOCKED    Others still held the lock after wait_ms.
 * TX_EDEADLOCK  The wait could never end.
 * TX_EINVAL     The name or the mode is wrong, or the transaction is over.
 * TX_EBUSY      There are too many locks or waiters; see "Fixed sizes" in docs/reference/guarantees.md.
 * TX_ETIMEOUT   No leader answered within commit_timeout_ms.
 */
#ifndef LIBTX_LOCK_H
#define LIBTX_LOCK_H

#include "libtx.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Locks of a transaction */

/* An exclusive lock has one owner at a time. A shared lock can have several. */
enum tx_lock_mode { TX_LOCK_EXCLUSIVE, TX_LOCK_SHARED };

/* A negative wait_ms waits without a limit. With 0, the call fails if another owner holds the lock. */
#define TX_WAIT_FOREVER (-1)

/* Takes a lock and holds it until the transaction has its outcome and all its branches are finished. Call it
 * before the transaction reads anything. If the lock is lost, txn_commit() returns TX_EROLLBACK.
 *
 * A transaction may take a lock again, and may upgrade it from shared to exclusive. The wait also ends at the
 * transaction's timeout. The call returns TX_ELOCKLOST if the session has expired, or if an earlier lock was
 * broken. After any error but TX_ELOCKED the transaction can only be rolled back. */
TX_API TX_MUST_USE int txn_lock(txn *t, const char *name, enum tx_lock_mode mode, int wait_ms,
                                struct tx_error *error);

/* Lasting locks */

/* A lock that outlives transactions. Threads may share it until one of them releases it. */
typedef struct tx_lock tx_lock;

/* Takes a lock. The caller must release *out before it closes the client.
 *
 * Each call creates a separate owner. Deadlock detection attributes that owner to the calling thread, so a
 * thread that would wait for its own lock gets TX_EDEADLOCK. */
TX_API TX_MUST_USE int tx_lock_acquire(tx_client *client, const char *name, enum tx_lock_mode mode, int wait_ms,
                                       tx_lock **out, struct tx_error *error);

/* Returns the fencing token. It is greater than the token of every earlier owner, and below 2^63. */
TX_API uint64_t tx_lock_token(const tx_lock *lock);

/* Waits up to wait_ms for the loss of the lock; 0 only checks. Returns 0 if it is still held, and TX_ELOCKLOST
 * as soon as it is lost. Any other error means that the lock is unconfirmed, so stop the work. After
 * TX_ETIMEOUT or TX_EUNREACHABLE, either no leader has answered for half of session_timeout_ms, or the option
 * `outage` has ended the wait. */
TX_API TX_MUST_USE int tx_lock_watch(const tx_lock *lock, int wait_ms, struct tx_error *error);

/* Lets the transaction commit only if this lock has not been lost. The lock must belong to the same client. The
 * transaction keeps the lock until it is finished, even after tx_lock_release(). The call returns TX_ELOCKLOST
 * if the lock is lost already. After any error the transaction can only be rolled back. */
TX_API TX_MUST_USE int txn_require_lock(txn *t, const tx_lock *lock, struct tx_error *error);

/* Releases the lock, lost or not, and always frees the handle. `lock` may be NULL. After TX_ETIMEOUT or
 * TX_EUNREACHABLE the library keeps trying while the client is open. */
TX_API int tx_lock_release(tx_lock *lock, struct tx_error *error);

#ifdef __cplusplus
}
#endif

#endif
