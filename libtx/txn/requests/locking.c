/* locking: sends a transaction's requests for named locks. It has txn_lock() and txn_require_lock() of
 * libtx_lock.h. */
#include "libtx/txn/requests/locking.h"

#include "libtx/txn/core/time_limit.h"

#include <sys/param.h>

static int locking_check(struct txn *t, struct tx_error *e)
{
    if (txn_check_idle(t, e) != TX_OK)
        return TX_EINVAL;
    if (t->failure.code != TX_OK)
        return txn_check_failure(t, e);
    if (txn_check_not_joined(t, "use a named lock", e) != TX_OK)
        return TX_EREFUSED;
    if (open_txns_victim(&t->listed) != NULL)
        return err_set(e, TX_EDEADLOCK, "%s", open_txns_victim(&t->listed));
    return txn_check_group(t, "a named lock", e);
}

void locking_init(struct locking *l, struct txn *t, const char *name, enum tx_lock_mode mode, int wait_ms)
{
    *l = (struct locking){.txn = t, .wait_ms = wait_ms};
    if (locking_check(t, &l->error) == TX_OK &&
        lock_ask_init(&l->request.request, name, mode, wait_ms, &l->error) == TX_OK)
        l->state = LOCKING_ASKING;
}

static int locking_join(struct lock_request *r, const struct txn *t, const struct tx_lock *lock,
                        struct tx_error *e)
{
    if (lock == NULL || lock->client != t->client)
        return err_set(e, TX_EINVAL, "the lock does not belong to the transaction's client");
    if (lock->granted.id.session != t->id.session)
        return err_set(e, TX_ELOCKLOST, "lock \"%s\": the session has expired", lock->name);
    (void)lock_ask_init(r, lock->name, lock->granted.request.is_shared ? TX_LOCK_SHARED : TX_LOCK_EXCLUSIVE, 0,
                        e);
    r->op = LOCK_REQUIRE;
    r->handle = lock->granted.id.sequence;
    return TX_OK;
}

void locking_init_required(struct locking *l, struct txn *t, const struct tx_lock *lock)
{
    *l = (struct locking){.txn = t, .is_requirement = true};
    if (locking_check(t, &l->error) == TX_OK && locking_join(&l->request.request, t, lock, &l->error) == TX_OK)
        l->state = LOCKING_ASKING;
}

void locking_start(struct locking *l, struct waiter *w, uint64_t thread)
{
    struct txn *t = l->txn;
    uint64_t until_ms = lock_ask_until(l->wait_ms);

    if (l->state == LOCKING_OVER)
        return;
    t->logged = true; /* ◆ a one-phase commit would bypass the ledger's check for lost locks */
    l->request.id = t->id;
    l->request.request.number = t->lock_requests;
    l->request.request.thread = thread;
    l->ask = (struct lock_ask){.client = t->client,
                               .waiter = w,
                               .request = &l->request,
                               .listed = &t->listed,
                               .until_ms = MIN(until_ms, txn_expires_ms(t))};
    lock_ask_start(&l->ask);
}

static void locking_answered(struct locking *l, int rc)
{
    const struct lock_request *r = &l->request.request;
    bool may_be_queued =
        (rc == TX_ELOCKED || open_txns_victim(&l->txn->listed) != NULL) && r->op == LOCK_ACQUIRE;

    l->txn->lock_requests = r->number;
    (void)lock_ask_result(rc, r->name, &l->error);
    l->state = may_be_queued ? LOCKING_WITHDRAWING : LOCKING_OVER;
    if (may_be_queued)
        lock_withdraw_start(&l->ask, txn_limit_wait(l->txn, clock_now_ms() + LOCK_UNDO_MS));
}

bool locking_step(struct locking *l, uint64_t *due_ms)
{
    int rc;

    if (l->state == LOCKING_ASKING && (rc = lock_ask_step(&l->ask, due_ms, &l->error)) != RPC_PENDING)
        locking_answered(l, rc);
    if (l->state == LOCKING_WITHDRAWING && lock_withdraw_step(&l->ask, due_ms) != RPC_PENDING)
        l->state = LOCKING_OVER;
    return l->state == LOCKING_OVER;
}

int locking_result(struct locking *l, struct tx_error *out)
{
    struct txn *t = l->txn;
    struct tx_error *e = &l->error;

    if (e->code == TX_OK)
        return TX_OK;
    if (e->code == TX_ELOCKLOST && !l->is_requirement) /* the next run takes the lock anew */
        txn_fail_with(t, e, cause_of_code(TX_ESESSION));
    if (e->code == TX_EDEADLOCK && open_txns_is_final_victim(&t->listed))
        e->code = TX_EROLLBACK;
    if (e->code != TX_ELOCKED)
        txn_fail(t, e);
    txn_note_failed_call(t, e->code);
    return err_set(out, e->code, "%s", e->msg);
}

/* The blocking loop */

static int locking_run(struct locking *l, struct tx_error *error)
{
    struct rpcs *rpcs = l->txn->client->rpcs;
    struct waiter *w;

    if (l->state == LOCKING_OVER) /* a forked child must not touch the client's mutex */
        return locking_result(l, error);
    w = rpcs_waiter_take(rpcs);
    locking_start(l, w, open_txns_thread());
    for (uint64_t due_ms = UINT64_MAX; !locking_step(l, &due_ms); due_ms = UINT64_MAX)
        rpcs_wait(rpcs, w, NULL, 0, due_ms);
    rpcs_waiter_give(rpcs, w);
    return locking_result(l, error);
}

int txn_lock(txn *t, const char *name, enum tx_lock_mode mode, int wait_ms, struct tx_error *error)
{
    struct locking l;

    locking_init(&l, t, name, mode, wait_ms);
    return locking_run(&l, error);
}

int txn_require_lock(txn *t, const tx_lock *lock, struct tx_error *error)
{
    struct locking l;

    locking_init_required(&l, t, lock);
    return locking_run(&l, error);
}
