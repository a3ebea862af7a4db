/* step_work: the operations of libtx_step.h that need none of the caller's connections: remote statements and
 * named locks. A worker thread calls the blocking function, so that each of their rules exists once. Without
 * an owner, the worker's own number keeps deadlock detection from attributing the locks of many transactions to
 * the caller's one thread. */
#include "libtx/client/poller.h"
#include "libtx/shared/util/thread.h"
#include "libtx/txn/step.h"

static void *work_run(void *arg)
{
    struct txn *t = arg;
    struct steps *s = t->steps;
    struct tx_error e;

    txn_become_worker(t);
    tx_set_owner(s->work.owner);
    if (s->work.call(t, &s->work, &e) != TX_OK)
        s->result = e;
    s->has_worked = true;
    poller_wake(s->waiter);
    return NULL;
}

/* The interrupt came too late for the statements. An error hands out no rows. */
static void work_drop_rows(const struct work *w)
{
    for (size_t i = 0; i < w->n_statements; i++) {
        if (w->statements[i].rows == NULL)
            continue;
        txn_rows_free(*w->statements[i].rows);
        *w->statements[i].rows = NULL;
    }
}

static void work_interrupt(struct txn *t)
{
    open_txns_interrupt(&t->listed, INTERRUPTED_TEXT);
}

static bool work_advance(struct txn *t, uint64_t *until_ms)
{
    (void)until_ms; /* the worker has its own deadline */
    if (!t->steps->has_worked)
        return false;
    pthread_join(t->steps->worker, NULL); /* it has nothing left to wait for */
    if (t->steps->result.code != TX_OK && t->steps->result.code != TX_EINVAL)
        t->bare_code = TX_OK; /* the worker's error is later than one of txn_check() or txn_reply() meanwhile */
    if (t->steps->is_interrupted) {
        work_drop_rows(&t->steps->work);
        steps_end_interrupted(t);
    }
    return true;
}

static int work_start_thread(struct txn *t, const struct work *work, struct tx_error *e)
{
    static const struct operation operation = {
        .advance = work_advance, .interrupt = work_interrupt, .has_worker = true};
    struct steps *s = t->steps;

    s->work = *work;
    s->work.owner = open_txns_owner();
    s->has_worked = false;
    open_txns_allow_interrupt(&t->listed);
    steps_start(t, &operation);
    if (thread_start(&s->worker, work_run, t) == 0)
        return TX_OK;
    t->operation = NULL;
    return err_set(e, TX_ENOMEM, "cannot start a thread");
}

/* Any error forbids the commit, so that a program that overlooks it cannot commit without its statement or
 * lock. */
static int work_start(struct txn *t, const struct work *work, struct tx_error *error)
{
    struct tx_error e;
    int rc = txn_check_idle(t, &e);

    if (rc == TX_OK)
        rc = steps_prepare(t, &e);
    if (rc == TX_OK)
        rc = work_start_thread(t, work, &e);
    if (rc == TX_OK)
        return TX_OK;
    steps_fail(t, &e);
    return err_set(error, rc, "%s", e.msg);
}

static int work_exec(struct txn *t, const struct work *w, struct tx_error *e)
{
    return txn_exec_all_typed(t, w->statements, w->n_statements, w->last, e);
}

int txn_start_exec(txn *t, const struct txn_typed_statement *statements, size_t n, int last,
                   struct tx_error *error)
{
    const struct work work = {.call = work_exec, .statements = statements, .n_statements = n, .last = last};

    return work_start(t, &work, error);
}

static int work_lock(struct txn *t, const struct work *w, struct tx_error *e)
{
    return txn_lock(t, w->name, w->mode, w->wait_ms, e);
}

int txn_start_lock(txn *t, const char *name, enum tx_lock_mode mode, int wait_ms, struct tx_error *error)
{
    const struct work work = {.call = work_lock, .name = name, .mode = mode, .wait_ms = wait_ms};

    return work_start(t, &work, error);
}

static int work_require_lock(struct txn *t, const struct work *w, struct tx_error *e)
{
    return txn_require_lock(t, w->lock, e);
}

int txn_start_require_lock(txn *t, const tx_lock *lock, struct tx_error *error)
{
    const struct work work = {.call = work_require_lock, .lock = lock};

    return work_start(t, &work, error);
}
