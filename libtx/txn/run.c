/* run: runs the application's function in a transaction, ends that, and repeats while that is safe. */
#include "libtx/txn/run.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>

#include "libtx/shared/util/clock.h"
#include "libtx/shared/util/thread.h"
#include "libtx/txn/core/facts.h"
#include "libtx/txn/core/time_limit.h"

enum { GRACE_MS = 1000 /* for a cancelled statement to end, unless there is a deadline */ };

_Static_assert(TXN_ID_SIZE >= TXID_TEXT_SIZE, "an id fits the caller's buffer");

/* A resource on which the function has enlisted a connection. */
struct run_resource {
    char name[NAME_LIMIT + 1];
    unsigned call;     /* the last call that enlisted it */
    bool was_in_block; /* some call has found a block on the connection; see below */
};

/* What follows a call of the function that has failed with a temporary error. */
enum run_sequel {
    RUN_RETRY,
    RUN_RESTART, /* the call has only made a connection fit, so it is no attempt */
    RUN_GIVE_UP, /* the time is over, or the next call would fail too, so only the caller can try again */
};

struct run {
    txn_work *work;
    void *arg;
    uint64_t deadline_ms; /* 0: there is none */
    int cancel_state;     /* the caller's, which applies only while the function runs */
    unsigned call;        /* counts the calls of the function, from 1 */
    bool returns_id;      /* the caller gets the id, and may look the outcome up later */
    bool has_lost_work;   /* a rollback has undone statements that the function does not repeat */
    enum run_sequel sequel;
    struct txn_report report;
    struct tx_error end; /* the result of the last commit or rollback */
    size_t n_resources;
    struct run_resource resources[BRANCH_LIMIT];
};

/* Enlisted connections
 *
 * A block is a transaction that the application has begun itself, on a connection that it enlists afterwards.
 * The statements in the block become part of the branch, although libtx has not seen them. The functions here
 * make sure that a repeated call neither loses such statements nor commits them twice. */

bool run_is_working(const struct txn *t)
{
    return t->expiry.timer != NULL;
}

bool run_may_reopen(const struct txn *t)
{
    return t->run != NULL && t->deferred == NULL && t->client->always_reconnects;
}

int run_note_loss(struct txn *t, bool looked_open, struct tx_error *e)
{
    const struct tx_error cause = *e;

    if (looked_open)
        t->run->sequel = RUN_RESTART;
    else if (t->deferred == NULL && t->run->sequel == RUN_RETRY)
        t->run->sequel = RUN_GIVE_UP;
    if (t->deferred != NULL)
        return err_set(e, TX_EUNREACHABLE, "%s", cause.msg);
    /* The next call of the function may open the connection itself, once it can see the loss. */
    return err_set(e, looked_open ? TX_EUNREACHABLE : TX_EREFUSED,
                   "%s; supply connections with txn_defer(), or if their sessions have no state, set "
                   "ASSENT_RECONNECT=always",
                   cause.msg);
}

/* Returns NULL if the table is full. */
static struct run_resource *run_find_resource(struct run *r, const char *name)
{
    for (size_t i = 0; i < r->n_resources; i++) {
        if (strcmp(r->resources[i].name, name) == 0)
            return &r->resources[i];
    }
    if (r->n_resources == BRANCH_LIMIT)
        return NULL;
    r->resources[r->n_resources] = (struct run_resource){0};
    snprintf(r->resources[r->n_resources].name, NAME_LIMIT + 1, "%s", name);
    return &r->resources[r->n_resources++];
}

void run_note_block(struct txn *t, const char *resource)
{
    struct run_resource *known = run_find_resource(t->run, resource);

    if (known != NULL)
        known->was_in_block = true;
}

static int run_restart(struct run *r, const char *why, struct tx_error *e)
{
    r->sequel = RUN_RESTART;
    return err_set(e, TX_EUNREACHABLE, "%s; run the transaction again", why);
}

int run_note_branch(struct txn *t, const char *resource, enum run_connection found, struct tx_error *e)
{
    struct run *r = t->run;
    struct run_resource *known = run_find_resource(r, resource);
    bool may_have_leftovers;

    if (known == NULL)
        return err_set(e, TX_EREFUSED, BRANCH_LIMIT_TEXT, BRANCH_LIMIT);
    /* The previous call's rollback has cleaned the connection only if that call enlisted it. The first call has
     * no leftovers, and passes because `known->call` starts at 0. */
    may_have_leftovers = known->call != r->call - 1;
    known->call = r->call;
    known->was_in_block |= found == RUN_IN_BLOCK;
    /* Start again after a reconnect, because the new session lacks what this call has sent to the old one. */
    if (found == RUN_RECONNECTED)
        return run_restart(r, "the connection was lost, and is open again", e);
    /* Start again if the block may hold an earlier call's statements, because they would commit twice. */
    if (found == RUN_IN_BLOCK && may_have_leftovers)
        return run_restart(r, "the connection was still in the transaction of an earlier attempt", e);
    /* Give up if an earlier call found a block and this call finds none. The function does not begin that
     * block, so the program began it before txn_run(). A rollback has undone its statements, and no call
     * repeats them. */
    if (found == RUN_IDLE && known->was_in_block) {
        r->has_lost_work = true;
        return err_set(
            e, TX_EREFUSED,
            "the first attempt has failed, and its rollback has also undone the statements from before "
            "txn_run(); move them into the function");
    }
    return TX_OK;
}

/* One call of the function */

static _Thread_local uint64_t n_thread_commits;

void run_note_end(struct txn *t, const struct tx_error *result)
{
    n_thread_commits += t->may_be_committed;
    if (t->run != NULL)
        t->run->end = *result;
}

/* Gets the error of the application's own failed statement. Prefers a temporary one, because it may have caused
 * the others. Returns false if there is none. */
static bool run_find_statement_error(struct txn *t, bool has_failed, struct tx_error *e, struct tx_cause *cause)
{
    bool is_found = false;

    for (size_t i = 0; i < t->n_branches && !(is_found && cause->is_temporary); i++) {
        struct txn_branch *b = t->branches[i];
        struct tx_error error;
        struct tx_cause detail;

        if (b->driver->find_error == NULL || !b->driver->find_error(b, has_failed, &error, &detail) ||
            (is_found && !detail.is_temporary))
            continue;
        err_set(e, TX_EROLLBACK, "%s: %s", b->resource, error.msg);
        *cause = cause_blame(detail, b->resource);
        is_found = true;
    }
    return is_found;
}

/* Looks for a failure in the function's work, and takes the first of these: a failure that libtx has noted in
 * the transaction, a failed statement of the application, a failed call of a service, and the function's
 * result. A failed call counts here only if the function has failed too. Returns false if there is no failure.
 */
static bool run_find_cause(struct txn *t, int rc, const struct tx_error *own, struct tx_error *e,
                           struct tx_cause *cause)
{
    if (t->failure.code != TX_OK) {
        *e = t->failure;
        *cause = t->failure_cause;
        return true;
    }
    if (run_find_statement_error(t, rc != 0, e, cause))
        return true;
    if (rc == 0)
        return false;
    if (calls_find_failure(t, e, cause))
        return true;
    /* Trust a code only if libtx has produced it: -EINVAL, for example, equals TX_ELOCKED. */
    if (rc == own->code || (rc == TX_ELOCKED && t->lock_requests > 0))
        *cause = cause_of_code(rc);
    err_set(e, TX_EROLLBACK, "the function has returned %d", rc);
    return true;
}

/* Returns whether the transaction must roll back, and then sets `e` and `cause`. The function has returned
 * `rc`, and has left its error in `own`. */
static bool run_find_failure(struct txn *t, int rc, const struct tx_error *own, struct tx_error *e,
                             struct tx_cause *cause)
{
    *cause = (struct tx_cause){0};
    if (txn_is_expired(t)) {
        const char *unenlisted = t->unenlisted.error.code != TX_OK ? t->unenlisted.resource : "";

        (void)run_find_cause(t, rc, own, e, cause); /* finds the resource of the cancelled statement */
        *cause = txn_time_out(t, *cause->resource != '\0' ? cause->resource : unenlisted, e);
        return true;
    }
    if (txn_check(t, e) != TX_OK) {
        *cause = txn_cause_of_code(t, TX_EROLLBACK);
        return true;
    }
    if (!run_find_cause(t, rc, own, e, cause))
        return false;
    /* Prefer the function's own message, but keep the cause, which decides whether to repeat. */
    if (rc != 0 && *own->msg != '\0')
        err_set(e, TX_EROLLBACK, "%.*s", (int)sizeof own->msg - 1, own->msg);
    err_wrap(e, TX_EROLLBACK, "rolled back");
    return true;
}

/* Returns the outcome of a transaction that is over or could not end. `rc` is the result of its end. */
static int run_judge_end(const struct txn *t, int rc)
{
    if (!t->may_be_committed)
        return TX_EROLLBACK;
    return tx_result_of(rc) == TX_RESULT_COMMITTED ? TX_OK : rc;
}

/* Returns the cause of a failed commit. txn_cause() calls each timeout final, so that no helper retries it. But
 * a later call can succeed if the deadline or the coordinators were to blame. */
static struct tx_cause run_get_end_cause(const struct txn *t)
{
    struct tx_cause cause = t->cause;

    if (!t->is_timed_out)
        txn_cause(t, &cause, sizeof cause);
    return cause;
}

/* Calls the function, and ends the transaction unless the function has. Returns a result of txn_run(), and sets
 * the report's cause and result. */
static int run_work(struct run *r, struct txn *t, struct tx_error *e)
{
    struct tx_cause *cause = &r->report.cause;
    struct tx_error own = {0}, end;
    int rc;

    thread_restore_cancel(r->cancel_state);
    rc = r->report.result = r->work(t, r->arg, &own);
    r->cancel_state = thread_block_cancel();
    if (client_check_process(t->client, e) != TX_OK)
        return TX_EINVAL;
    expiry_stop(&t->expiry);
    if (t->over) {
        *e = r->end;
        rc = e->code;
        if (rc == TX_OK)
            err_set(e, TX_EROLLBACK, "rolled back by the function");
        else
            *cause = run_get_end_cause(t);
    } else if (run_find_failure(t, rc, &own, e, cause)) {
        rc = txn_rollback(t, &end);
        if (rc != TX_OK && t->may_be_committed)
            *e = end;
    } else if ((rc = txn_commit(t, TXN_COMPLETED, e)) != TX_OK) {
        *cause = run_get_end_cause(t);
    }
    rc = run_judge_end(t, rc);
    if (rc != TX_EROLLBACK)
        *cause = (struct tx_cause){0};
    if (!t->over || txn_is_final(t) || r->has_lost_work)
        cause->is_temporary = 0;
    if (t->is_timed_out)
        r->sequel = RUN_GIVE_UP;
    return rc;
}

/* Frees an attempt's transaction. It also runs if an exception or a cancellation leaves the function. */
static void run_free(struct txn **t)
{
    int cancel_state;

    if (*t == NULL || client_check_process((*t)->client, NULL) != TX_OK)
        return;
    cancel_state = thread_block_cancel();
    expiry_stop(&(*t)->expiry);
    nesting_leave(*t);
    (*t)->run = NULL;
    txn_free(*t);
    thread_restore_cancel(cancel_state);
}

static int run_once(struct run *r, struct tx_client *client, struct tx_error *e)
{
    uint32_t grace_ms = r->deadline_ms != 0 ? LATE_WAIT_MS : GRACE_MS;
    uint64_t n_commits = n_thread_commits;
    struct txn *t __attribute__((cleanup(run_free))) = NULL;
    int rc = txn_begin_by(client, r->deadline_ms, &t, e);

    r->report = (struct txn_report){.cause = cause_of_code(rc), .attempts = r->report.attempts};
    r->sequel = RUN_RETRY;
    if (rc == TX_OK)
        rc = expiry_start(&t->expiry, &client->expiry_timer, &t->listed, txn_expires_ms(t), grace_ms, e);
    if (rc != TX_OK)
        return TX_EROLLBACK;
    r->call++;
    t->run = r;
    nesting_enter(t);
    t->is_id_known |= r->returns_id;
    rc = run_work(r, t, e);
    strcpy(r->report.id, txn_id(t));
    if (rc == TX_EROLLBACK && n_thread_commits != n_commits) {
        err_wrap(e, rc, "%sthe function has committed another transaction, which stays; only its own is undone",
                 r->report.cause.is_temporary ? "not repeated, because " : "");
        r->report.cause.is_temporary = 0;
    }
    return rc;
}

/* The loop */

/* Returns when the next attempt begins. The pause is random, so that the transactions of a conflict do not meet
 * again. */
static uint64_t run_plan_retry(unsigned most_ms)
{
    unsigned random = 0;

    if (getrandom(&random, sizeof random, GRND_NONBLOCK) < 0)
        random = (unsigned)clock_now_us();
    return clock_now_ms() + most_ms - random % (most_ms / 2 + 1);
}

static bool run_is_too_late(const struct run *r, uint64_t at_ms)
{
    return r->deadline_ms != 0 && at_ms >= r->deadline_ms;
}

static int run_attempts(struct run *r, struct tx_client *client, unsigned attempts, struct tx_error *e)
{
    unsigned n_restarts = 0, pause_ms = FIRST_PAUSE_MS;
    int rc;

    r->report.attempts = 1;
    while ((rc = run_once(r, client, e)) == TX_EROLLBACK && r->report.cause.is_temporary && attempts > 1 &&
           r->sequel != RUN_GIVE_UP && !run_is_too_late(r, clock_now_ms())) {
        uint64_t retry_ms = run_plan_retry(pause_ms);

        if (r->sequel == RUN_RESTART && n_restarts++ < BRANCH_LIMIT)
            continue;
        if (r->report.attempts == attempts || run_is_too_late(r, retry_ms))
            return err_wrap(e, rc, "after %u attempts", r->report.attempts);
        while (clock_now_ms() < retry_ms)
            (void)poll(NULL, 0, rpcs_poll_ms(retry_ms));
        r->report.attempts++;
        pause_ms = MIN(2 * pause_ms, MAX_PAUSE_MS);
    }
    return rc;
}

int txn_run_within(tx_client *client, txn_work *work, void *arg, unsigned attempts, unsigned limit_ms,
                   struct txn_report *report, size_t size, struct tx_error *error)
{
    struct run r = {.work = work, .arg = arg, .returns_id = report != NULL};
    struct tx_error e;
    int rc;

    if (report != NULL)
        memset(report, 0, size);
    if (client == NULL || work == NULL)
        return err_set(error, TX_EINVAL, "txn_run() needs a client and a function");
    if (client_check_process(client, error) != TX_OK)
        return TX_EINVAL;
    r.deadline_ms = limit_ms != 0 ? clock_now_ms() + limit_ms : 0;
    r.cancel_state = thread_block_cancel();
    rc = run_attempts(&r, client, attempts != 0 ? attempts : DEFAULT_ATTEMPTS, &e);
    thread_restore_cancel(r.cancel_state);
    if (report != NULL)
        memcpy(report, &r.report, MIN(size, sizeof r.report));
    return rc == TX_OK ? TX_OK : err_set(error, rc, "%s", e.msg);
}

int txn_run(tx_client *client, txn_work *work, void *arg, unsigned attempts, char id[TXN_ID_SIZE],
            struct tx_error *error)
{
    struct txn_report report;
    int rc = txn_run_within(client, work, arg, attempts, 0, id != NULL ? &report : NULL, sizeof report, error);

    if (id != NULL)
        strcpy(id, report.id);
    return rc;
}

/* Leaving the transaction */

static void run_return(struct txn **t)
{
    if (*t != NULL)
        (*t)->nesting.is_left = false;
}

int tx_outside(int (*function)(void *arg), void *arg)
{
    struct txn *t __attribute__((cleanup(run_return))) = nesting_find();

    if (t != NULL)
        t->nesting.is_left = true;
    return function(arg);
}
