/* lock_txn: a transaction's locks; see libtx_lock.h. finish.c releases them. */
#include <sys/param.h>

#include "libtx/client/lock.h"
#include "libtx/txn/txn.h"

static int txn_may_lock(const struct txn *t, struct tx_error *e)
{
    if (client_check_process(t->client, e) != TX_OK)
        return TX_EINVAL;
    if (t->over)
        return err_set(e, TX_EINVAL, "the transaction is over already");
    if (t->failure.code != TX_OK)
        return txn_check_failure(t, e);
    if (roster_victim(&t->listed) != NULL)
        return err_set(e, TX_EDEADLOCK, "%s", roster_victim(&t->listed));
    return TX_OK;
}

static int txn_take_lock(struct txn *t, const struct lock_request *r, int wait_ms, struct tx_error *e)
{
    struct wire_lock m = {t->id, *r};
    uint64_t until_ms = lock_ask_until(wait_ms);
    int rc;

    t->logged = true; /* ◆ a one-phase commit would bypass the ledger's check for lost locks */
    m.request.number = t->lock_requests;
    rc = lock_ask_take(t->client, &m, &t->listed,
                       MIN(until_ms, t->begun_ms + t->client->transaction_timeout_ms), NULL, e);
    t->lock_requests = m.request.number;
    if ((rc == TX_ELOCKED || roster_victim(&t->listed) != NULL) && r->op == LOCK_ACQUIRE)
        (void)lock_ask_undo(t->client, &m, LOCK_WITHDRAW, LOCK_UNDO_MS, NULL);
    return lock_ask_result(rc, r->name, e);
}

/* Returns the lock error. Any error but TX_ELOCKED also forbids the commit, so that a program that overlooks it
 * cannot commit without its lock. */
static int txn_lock_failed(struct txn *t, const struct tx_error *e, struct tx_error *out)
{
    if (e->code != TX_ELOCKED)
        txn_fail(t, e);
    return err_set(out, e->code, "%s", e->msg);
}

int txn_lock(txn *t, const char *name, enum tx_lock_mode mode, int wait_ms, struct tx_error *error)
{
    struct lock_request r;
    struct tx_error e;

    if (txn_may_lock(t, &e) != TX_OK || lock_ask_init(&r, name, mode, wait_ms, &e) != TX_OK ||
        txn_take_lock(t, &r, wait_ms, &e) != TX_OK)
        return txn_lock_failed(t, &e, error);
    return TX_OK;
}

static int txn_join_lock(struct txn *t, const struct tx_lock *lock, struct tx_error *e)
{
    struct lock_request r;

    if (lock == NULL || lock->client != t->client)
        return err_set(e, TX_EINVAL, "the lock does not belong to the transaction's client");
    if (lock->granted.id.session != t->id.session)
        return err_set(e, TX_ELOCKLOST, "lock \"%s\": the session has expired", lock->name);
    (void)lock_ask_init(&r, lock->name, lock->granted.request.is_shared ? TX_LOCK_SHARED : TX_LOCK_EXCLUSIVE, 0,
                        e);
    r.op = LOCK_REQUIRE;
    r.handle = lock->granted.id.sequence;
    return txn_take_lock(t, &r, 0, e);
}

int txn_require_lock(txn *t, const tx_lock *lock, struct tx_error *error)
{
    struct tx_error e;

    if (txn_may_lock(t, &e) != TX_OK || txn_join_lock(t, lock, &e) != TX_OK)
        return txn_lock_failed(t, &e, error);
    return TX_OK;
}
