/* lock: see lock.h. */
#include "libtx/client/lock.h"

#include <sys/param.h>

enum {
    VICTIM_CHECK_MS = 100, /* how often a waiter checks whether it is a deadlock's victim */
    ASK_AGAIN = 1,         /* a result: the request was refused for a cycle that the leader could not confirm */
};

int lock_ask_init(struct lock_request *r, const char *name, enum tx_lock_mode mode, int wait_ms,
                  struct tx_error *e)
{
    *r = (struct lock_request){.op = wait_ms == 0 ? LOCK_TRY : LOCK_ACQUIRE,
                               .is_shared = mode == TX_LOCK_SHARED,
                               .thread = open_txns_thread(),
                               .name = name};
    if (mode != TX_LOCK_EXCLUSIVE && mode != TX_LOCK_SHARED)
        return err_set(e, TX_EINVAL, "mode: neither TX_LOCK_EXCLUSIVE nor TX_LOCK_SHARED");
    return lock_name_check(name, e);
}

uint64_t lock_ask_until(int wait_ms)
{
    return wait_ms < 0 ? UINT64_MAX : clock_now_ms() + (uint64_t)wait_ms;
}

static int still_locked(struct tx_error *e)
{
    return err_set(e, TX_ELOCKED, "somebody else holds it; txadmin locks shows who");
}

static int judge_lock_state(const struct wire_locked *answer, struct tx_error *e)
{
    const char *text = answer->text != NULL ? answer->text : "";

    switch ((enum lock_state)answer->state) {
    case LOCK_GRANTED:
        return TX_OK;
    case LOCK_QUEUED:
    case LOCK_TAKEN:
        return still_locked(e);
    case LOCK_DEADLOCK:
        if (answer->text != NULL)
            return ASK_AGAIN;
        return err_set(e, TX_EDEADLOCK,
                       "deadlock: the wait depends on a lock of the caller; release it and try again");
    case LOCK_BROKEN:
        return err_set(e, TX_ELOCKLOST, "an operator has broken \"%s\"", text);
    case LOCK_FULL:
        return err_set(e, TX_EBUSY, "%s; see txadmin locks", text);
    case LOCK_GONE:
        break;
    }
    return err_set(e, TX_ELOCKLOST, "the transaction or handle that asked for it has already ended");
}

/* Waits for the call's answer, or until `listed` is a deadlock's victim. `listed` may be NULL. */
static int lock_await_answer(struct rpc *rpc, struct waiter *w, const struct open_txn_entry *listed,
                             const struct wire_message **reply, struct tx_error *e)
{
    bool is_watched = listed != NULL && open_txns_is_watched(listed);

    while (!rpc_step(rpc)) {
        uint64_t due_ms = rpc_due_ms(rpc),
                 check_ms = is_watched ? clock_now_ms() + VICTIM_CHECK_MS : UINT64_MAX;

        if (listed != NULL && open_txns_victim(listed) != NULL)
            return err_set(e, TX_EDEADLOCK, "%s", open_txns_victim(listed));
        rpcs_wait(rpc->rpcs, w, NULL, 0, MIN(due_ms, check_ms));
    }
    return rpc_result(rpc, reply, e);
}

/* Sends the request `lock` with the operation `op`, and waits for the answer. `listed` and `token` may be NULL.
 */
static int lock_exchange(struct tx_client *client, const struct wire_lock *lock, enum lock_op op,
                         uint64_t deadline_ms, const struct open_txn_entry *listed, uint64_t *token,
                         struct tx_error *e)
{
    struct wire_message m = {.type = WIRE_LOCK, .lock = *lock};
    struct waiter *w = rpcs_waiter_take(client->rpcs);
    const struct wire_message *reply = NULL;
    struct rpc rpc = {.rpcs = NULL};
    int rc;

    if (w == NULL)
        return err_set(e, TX_ENOMEM, "out of memory or file descriptors");
    m.lock.request.op = (uint8_t)op;
    rc = rpc_start(&rpc, client->rpcs, w, &m, NULL, WIRE_LOCKED, deadline_ms, e);
    if (rc == TX_OK)
        rc = lock_await_answer(&rpc, w, listed, &reply, e);
    if (rc == TX_OK && token != NULL)
        *token = reply->locked.token;
    if (rc == TX_OK && op != LOCK_WITHDRAW && op != LOCK_RELEASE)
        rc = judge_lock_state(&reply->locked, e);
    else if (rc == TX_EPROTO)
        rc = err_wrap(e, TX_EREFUSED, "a coordinator runs an older version: upgrade it first");
    else if (rc == TX_ESESSION)
        session_lost(&client->session, lock->id.session);
    rpc_end(&rpc);
    rpcs_waiter_give(client->rpcs, w);
    return rc;
}

/* The request must not overtake what the client has given up. Otherwise the ledger would count those locks for
 * the waiting thread, and see a cycle. Ended transactions count only if a handle waits (ledger_locks.h). */
static int lock_ask_in_order(struct tx_client *client, const struct wire_lock *m,
                             const struct open_txn_entry *listed, uint64_t *token, struct tx_error *e)
{
    uint64_t deadline_ms = clock_now_ms() + client->commit_timeout_ms;
    const atomic_bool *stop = open_txns_interrupt_flag(listed);

    if (!resends_await(&client->session.resends, m->request.handle != m->id.sequence, deadline_ms, stop))
        return err_set(e, TX_ETIMEOUT, "no leader has answered this client's earlier requests within %u ms",
                       (unsigned)client->commit_timeout_ms);
    return lock_exchange(client, m, (enum lock_op)m->request.op, deadline_ms, stop != NULL ? listed : NULL,
                         token, e);
}

static int lock_ask_once(struct tx_client *client, const struct wire_lock *m,
                         const struct open_txn_entry *listed, uint64_t until_ms, uint64_t *token,
                         struct tx_error *e)
{
    int rc = lock_ask_in_order(client, m, listed, token, e);

    while (rc == TX_ELOCKED && m->request.op == LOCK_ACQUIRE && clock_now_ms() < until_ms) {
        uint64_t silent_ms = clock_now_ms() + 2 * LOCK_WATCH_MS + client->commit_timeout_ms;

        rc = lock_exchange(client, m, LOCK_AWAIT_GRANT, MIN(until_ms, silent_ms), listed, token, e);
        if (rpc_is_unanswered(rc) && until_ms < silent_ms)
            return still_locked(e);
    }
    return rc;
}

int lock_ask_take(struct tx_client *client, struct wire_lock *m, struct open_txn_entry *listed,
                  uint64_t until_ms, uint64_t *token, struct tx_error *e)
{
    int rc;

    do {
        open_txns_begin_wait(listed, ++m->request.number);
        rc = lock_ask_once(client, m, listed, until_ms, token, e);
        open_txns_end_wait(listed);
    } while (rc == ASK_AGAIN);
    return open_txns_victim(listed) != NULL ? err_set(e, TX_EDEADLOCK, "%s", open_txns_victim(listed)) : rc;
}

/* Each answer proves that the session stays open for session_timeout_ms from when the request was sent. The
 * leader delays its answer to LOCK_AWAIT_LOSS, so the loop alternates it with LOCK_CHECK, which is not
 * delayed. */
int lock_ask_watch(struct tx_client *client, const struct wire_lock *m, uint64_t until_ms, struct tx_error *e)
{
    uint32_t patience_ms = client->session.session_timeout_ms / 2;
    uint64_t confirmed_ms = clock_now_ms();

    for (;;) {
        uint64_t asked_ms = clock_now_ms();
        int rc = lock_exchange(client, m, LOCK_CHECK,
                               MAX(confirmed_ms + patience_ms, asked_ms + patience_ms / 4), NULL, NULL, e);

        if (rc != TX_OK || clock_now_ms() >= until_ms)
            return rc;
        confirmed_ms = asked_ms;
        rc =
            lock_exchange(client, m, LOCK_AWAIT_LOSS, MIN(until_ms, asked_ms + patience_ms / 4), NULL, NULL, e);
        if (rc != TX_OK && !rpc_is_unanswered(rc))
            return rc;
    }
}

int lock_ask_undo(struct tx_client *client, const struct wire_lock *m, enum lock_op op, uint32_t patience_ms,
                  struct tx_error *e)
{
    struct wire_message undo = {.type = WIRE_LOCK, .lock = *m};
    int rc = lock_exchange(client, m, op, clock_now_ms() + patience_ms, NULL, NULL, e);

    undo.lock.request.op = (uint8_t)op;
    if (rpc_is_unanswered(rc) || rc == TX_ENOMEM)
        resends_add(&client->session.resends, &undo);
    return rc == TX_ESESSION ? TX_OK : rc;
}

int lock_ask_result(int rc, const char *name, struct tx_error *e)
{
    return rc == TX_OK ? rc : err_wrap(e, rc == TX_ESESSION ? TX_ELOCKLOST : rc, "lock \"%s\"", name);
}
