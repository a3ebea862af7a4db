/* step_work: the operations of libtx_step.h that need none of the caller's connections: remote statements and
 * named locks. They run the same state machines as the blocking functions (remote_exec.h, locking.h). */
#include "libtx/txn/step.h"

static void work_interrupt(struct txn *t)
{
    open_txns_interrupt(&t->listed, INTERRUPTED_TEXT);
}

/* Any error marks the transaction rollback-only, so that a program that overlooks it cannot commit without its
 * statement or lock. */
static int work_prepare(struct txn *t, struct tx_error *error)
{
    struct tx_error e;
    int rc = txn_check_idle(t, &e);

    if (rc == TX_OK)
        rc = steps_prepare(t, &e);
    if (rc == TX_OK) {
        open_txns_allow_interrupt(&t->listed);
        open_txns_set_waiter(&t->listed, t->steps->waiter);
        return TX_OK;
    }
    steps_fail(t, &e);
    return err_set(error, rc, "%s", e.msg);
}

static bool work_advance_exec(struct txn *t, uint64_t *until_ms)
{
    struct steps *s = t->steps;

    if (!remote_exec_step(&s->exec, until_ms))
        return false;
    (void)remote_exec_result(&s->exec, &s->result);
    if (s->is_interrupted)
        steps_end_interrupted(t);
    return true;
}

int txn_start_exec(txn *t, const struct txn_typed_statement *statements, size_t n, int last,
                   struct tx_error *error)
{
    static const struct operation operation = {
        .advance = work_advance_exec, .interrupt = work_interrupt, .is_work = true};
    int rc = work_prepare(t, error);

    if (rc != TX_OK)
        return rc;
    remote_exec_init(&t->steps->exec, t, statements, n, last != 0);
    remote_exec_start(&t->steps->exec, t->steps->waiter, open_txns_task());
    steps_start(t, &operation);
    return TX_OK;
}

static bool work_advance_locking(struct txn *t, uint64_t *until_ms)
{
    struct steps *s = t->steps;

    if (!locking_step(&s->locking, until_ms))
        return false;
    (void)locking_result(&s->locking, &s->result);
    if (s->is_interrupted)
        steps_end_interrupted(t);
    return true;
}

static void work_start_locking(struct txn *t)
{
    static const struct operation operation = {
        .advance = work_advance_locking, .interrupt = work_interrupt, .is_work = true};

    locking_start(&t->steps->locking, t->steps->waiter, open_txns_task());
    steps_start(t, &operation);
}

int txn_start_lock(txn *t, const char *name, enum tx_lock_mode mode, int wait_ms, struct tx_error *error)
{
    int rc = work_prepare(t, error);

    if (rc != TX_OK)
        return rc;
    locking_init(&t->steps->locking, t, name, mode, wait_ms);
    work_start_locking(t);
    return TX_OK;
}

int txn_start_require_lock(txn *t, const tx_lock *lock, struct tx_error *error)
{
    int rc = work_prepare(t, error);

    if (rc != TX_OK)
        return rc;
    locking_init_required(&t->steps->locking, t, lock);
    work_start_locking(t);
    return TX_OK;
}
