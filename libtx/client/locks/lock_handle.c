/* lock_handle: locks that outlive transactions; see libtx_lock.h. A handle takes a sequence number as a
 * transaction does, and acknowledges it to release the lock. */
#include <stdio.h>
#include <stdlib.h>

#include "libtx/client/locks/lock.h"
#include "libtx/libtx_step.h"

static int handle_end(const struct tx_lock *lock, uint32_t patience_ms, struct tx_error *e)
{
    int rc = lock_ask_undo(lock->client, &lock->granted, LOCK_RELEASE, patience_ms, e);

    session_over(&lock->client->session, &lock->granted.id, false);
    return rc;
}

static int handle_take(struct tx_lock *lock, uint64_t until_ms, struct tx_error *e)
{
    struct wire_lock *m = &lock->granted;
    struct open_txns *open_txns = &lock->client->session.open_txns;
    struct open_txn_entry listed = {.open_txns = NULL};
    int rc = session_begin(&lock->client->session, SESSION_REQUIRED, 0, &m->id, e);

    if (rc != TX_OK)
        return rc;
    m->request.number = 0;
    m->request.thread = open_txns_thread();
    m->request.handle = m->id.sequence;
    m->request.name = lock->name;
    /* If this client owns no lock, nobody can wait for this thread, so its wait need not be reported. */
    if (open_txns_has_lockers(open_txns))
        open_txns_add(open_txns, &listed, &m->id, clock_now_ms());
    open_txns_add_acquirer(open_txns, &listed);
    rc = lock_ask_take(lock->client, m, &listed, until_ms, &lock->token, e);
    open_txns_remove_acquirer(open_txns, &listed);
    open_txns_remove(&listed);
    if (open_txns_is_interrupted(&listed))
        rc = err_set(e, TX_ELOCKED, "%s", open_txns_victim(&listed));
    if (rc != TX_OK)
        (void)handle_end(lock, LOCK_UNDO_MS, NULL);
    return rc;
}

/* Asks in this order, because the keeper may end the contest at any moment. */
static bool handle_may_have_lost_to_copy(const struct tx_lock *lock)
{
    struct app_session *s = &lock->client->session;
    uint64_t session = lock->granted.id.session;

    return session_is_contested(s, session) || session_check_kept(s, session, NULL) != TX_OK;
}

/* Takes the lock. If the session has expired or belongs to another copy, asks again in a new session. */
static int handle_take_anew(struct tx_lock *lock, uint64_t until_ms, struct tx_error *e)
{
    int rc = handle_take(lock, until_ms, e);

    if (rc == TX_ELOCKLOST && handle_may_have_lost_to_copy(lock))
        rc = handle_take(lock, until_ms, e); /* waits until the keeper knows why the number was refused */
    for (bool is_first = true; rc == TX_ESESSION && (is_first || clock_now_ms() < until_ms); is_first = false)
        rc = handle_take(lock, until_ms, e);
    return lock_ask_result(rc, lock->name, e);
}

int tx_lock_acquire(tx_client *client, const char *name, enum tx_lock_mode mode, int wait_ms, tx_lock **out,
                    struct tx_error *error)
{
    struct lock_request request;
    struct tx_lock *lock;
    int rc;

    if (client_check_process(client, error) != TX_OK ||
        lock_ask_init(&request, name, mode, wait_ms, error) != TX_OK)
        return TX_EINVAL;
    lock = malloc(sizeof *lock);
    if (lock == NULL)
        return err_set(error, TX_ENOMEM, "out of memory");
    *lock = (struct tx_lock){.client = client, .granted.request = request};
    snprintf(lock->name, sizeof lock->name, "%s", name);
    rc = handle_take_anew(lock, lock_ask_until(wait_ms), error);
    if (rc != TX_OK) {
        free(lock);
        return rc;
    }
    open_txns_count_handles(&client->session.open_txns, 1);
    *out = lock;
    return TX_OK;
}

void tx_lock_interrupt(tx_client *client, uint64_t owner)
{
    if (client != NULL && client_check_process(client, NULL) == TX_OK)
        open_txns_interrupt_acquirer(&client->session.open_txns, owner, "the wait was interrupted");
}

uint64_t tx_lock_token(const tx_lock *lock)
{
    return lock->token;
}

int tx_lock_watch(const tx_lock *lock, int wait_ms, struct tx_error *error)
{
    int rc = client_check_process(lock->client, error);

    if (rc == TX_OK)
        rc = lock_ask_watch(lock->client, &lock->granted, lock_ask_until(wait_ms), error);
    return lock_ask_result(rc, lock->name, error);
}

int tx_lock_release(tx_lock *lock, struct tx_error *error)
{
    int rc = lock != NULL ? client_check_process(lock->client, error) : TX_OK;

    if (lock == NULL || rc != TX_OK)
        return rc;
    rc = lock_ask_result(handle_end(lock, lock->client->session.connect_timeout_ms, error), lock->name, error);
    open_txns_count_handles(&lock->client->session.open_txns, -1);
    free(lock);
    return rc;
}
