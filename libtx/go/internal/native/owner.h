/* Calls of libtx on behalf of an owner. A goroutine can move to another thread between two calls of C, so each
 * function here sets the owner and restores the thread itself. */
#include <libtx_call.h>
#include <stdlib.h>

#define RETURN_AS(owner, call) \
    tx_set_owner(owner);       \
    int code = call;           \
    tx_set_owner(0);           \
    return code

static inline int start_as(uint64_t owner, tx_client *client, txn **out, struct tx_error *e)
{
    RETURN_AS(owner, txn_start(client, out, e));
}

static inline int join_as(uint64_t owner, tx_client *client, const char *context, const char *callers,
                          txn **out, struct tx_error *e)
{
    RETURN_AS(owner, txn_start_join(client, context, callers, out, e));
}

static inline int exec_as(uint64_t owner, txn *t, const struct txn_typed_statement *s, struct tx_error *e)
{
    RETURN_AS(owner, txn_start_exec(t, s, 1, 0, e));
}

static inline int lock_as(uint64_t owner, txn *t, const char *name, enum tx_lock_mode mode, int wait_ms,
                          struct tx_error *e)
{
    RETURN_AS(owner, txn_start_lock(t, name, mode, wait_ms, e));
}

static inline int require_as(uint64_t owner, txn *t, const tx_lock *lock, struct tx_error *e)
{
    RETURN_AS(owner, txn_start_require_lock(t, lock, e));
}

static inline int acquire_as(uint64_t owner, tx_client *client, const char *name, enum tx_lock_mode mode,
                             int wait_ms, tx_lock **out, struct tx_error *e)
{
    RETURN_AS(owner, tx_lock_acquire(client, name, mode, wait_ms, out, e));
}
