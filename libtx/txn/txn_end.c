/* txn_end: runs the state machine of commit.h to its end. It has txn_commit(), txn_vote(), txn_rollback(),
 * txn_defer() and txn_free(). */
#include "libtx/txn/txn_end.h"

#include <stdlib.h>

#include "libtx/client/stats.h"
#include "libtx/txn/commit/last_statements.h"
#include "libtx/txn/join.h"
#include "libtx/txn/run.h"
#include "libtx/txn/step.h"

static int txn_end_out_of_memory(struct tx_error *e)
{
    return err_set(e, TX_ENOMEM, "out of memory or file descriptors; the transaction is still open");
}

int txn_end_check_role(const struct txn *t, bool votes, struct tx_error *e)
{
    if (votes == (t->join != NULL))
        return TX_OK;
    return err_set(e, txn_note_code(t, TX_EINVAL), "%s",
                   votes ? "only a joined transaction votes; commit this one"
                         : "a joined transaction cannot commit, because its caller decides; vote instead");
}

int txn_end_prepare(struct txn *t, struct txn_end *end, struct waiter *w, bool commits, enum txn_return when,
                    struct tx_error *e)
{
    if (when != TXN_COMPLETED && when != TXN_DECISION_LOGGED)
        return err_set(e, TX_EINVAL, "when: neither TXN_COMPLETED nor TXN_DECISION_LOGGED");
    *end = (struct txn_end){malloc(sizeof *end->commit), commits, when, clock_now_us()};
    if (end->commit == NULL)
        return txn_end_out_of_memory(e);
    expiry_stop(&t->expiry);
    if (commits)
        last_statements_start(t, w, t->steps == NULL || w != t->steps->waiter);
    else
        last_statements_drop(t);
    open_txns_begin_end(&t->listed);
    return TX_OK;
}

void txn_end_begin(struct txn *t, struct txn_end *end, struct waiter *w)
{
    open_txns_join_canceller(&t->listed);
    t->waiter = w;
    if (end->commits)
        commit_init(end->commit, t, end->when);
    else
        commit_init_rollback(end->commit, t);
}

static void txn_end_count(struct tx_client *client, const struct txn_end *end, int code)
{
    uint64_t took_us = clock_now_us() - end->began_us;

    pthread_mutex_lock(&client->mutex);
    if (end->commits)
        stats_commit(&client->stats, code, took_us);
    else
        client->stats.rolled_back++;
    pthread_mutex_unlock(&client->mutex);
}

int txn_end_finish(struct txn *t, struct txn_end *end, struct tx_error *e)
{
    int rc = end->commit->code;

    open_txns_remove(&t->listed);
    commit_release(end->commit);
    t->waiter = NULL;
    t->over = true;
    t->may_be_committed = rc == TX_OK ? end->commits : rc != TX_EROLLBACK;
    end->commit->error.code = rc;
    run_note_end(t, &end->commit->error);
    if (rc != TX_OK && e != NULL)
        *e = end->commit->error;
    if (rc != TX_OK)
        txn_note_cause(t, rc == TX_EROLLBACK ? end->commit->cause : (struct tx_cause){0});
    if (t->join != NULL)
        rc = join_write_vote(end->commit, rc, e);
    else
        txn_end_count(t->client, end, rc);
    trace_end(&t->trace, rc, end->commits, t->join != NULL);
    free(end->commit);
    end->commit = NULL;
    return end->commits && rc == TX_EROLLBACK && open_txns_victim(&t->listed) != NULL ? txn_check(t, e) : rc;
}

/* The blocking loop */

/* Sleeps until commit_step() has something to do. Polls the connections to coordinators and agents only while
 * the transaction waits for an answer from them. */
static void txn_wait(struct txn *t, struct commit *c)
{
    struct pollfd fds[BRANCH_LIMIT];
    uint64_t until_ms = c->deadline_ms;
    bool calling;
    size_t n = commit_wants(c, fds, &until_ms, &calling);

    if (calling)
        rpcs_wait(t->client->rpcs, t->waiter, fds, n, until_ms);
    else
        (void)poll(fds, (nfds_t)n, rpcs_poll_ms(until_ms));
}

static int txn_end_run(struct txn *t, bool commits, enum txn_return when, struct tx_error *e)
{
    struct waiter *w = rpcs_waiter_take(t->client->rpcs);
    struct txn_end end;
    int rc;

    if (w == NULL)
        return txn_note_code(t, txn_end_out_of_memory(e));
    rc = txn_end_prepare(t, &end, w, commits, when, e);
    if (rc != TX_OK) {
        (void)txn_note_code(t, rc);
    } else {
        txn_end_begin(t, &end, w);
        while (!commit_step(end.commit))
            txn_wait(t, end.commit);
        rc = txn_end_finish(t, &end, e);
    }
    rpcs_waiter_give(t->client->rpcs, w);
    return rc;
}

static bool txn_may_run(const struct txn *t, struct tx_error *e)
{
    return txn_check_idle(t, e) == TX_OK && txn_check_interface(t, false, e) == TX_OK;
}

int txn_commit(txn *t, enum txn_return when, struct tx_error *error)
{
    if (!txn_may_run(t, error) || txn_end_check_role(t, false, error) != TX_OK)
        return txn_note_code(t, TX_EINVAL);
    return txn_end_run(t, true, when, error);
}

int txn_vote(txn *t, struct tx_error *error)
{
    if (!txn_may_run(t, error) || txn_end_check_role(t, true, error) != TX_OK)
        return txn_note_code(t, TX_EINVAL);
    return txn_end_run(t, true, TXN_COMPLETED, error);
}

int txn_rollback(txn *t, struct tx_error *error)
{
    return txn_may_run(t, error) ? txn_end_run(t, false, TXN_COMPLETED, error) : txn_note_code(t, TX_EINVAL);
}

/* Freeing */

struct deferred {
    struct deferred *next;
    void (*release)(void *arg);
    void *arg;
};

int txn_defer(txn *t, void (*release)(void *arg), void *arg, struct tx_error *error)
{
    struct deferred *d;
    struct tx_error e;
    int rc = txn_check_idle(t, &e);

    if (release == NULL)
        return err_set(error, txn_note_code(t, TX_EINVAL), "txn_defer() needs a function");
    d = rc == TX_OK ? malloc(sizeof *d) : NULL;
    if (d == NULL) {
        release(arg);
        return txn_end_call(t, rc != TX_OK ? rc : err_set(&e, TX_ENOMEM, "out of memory"), &e, error);
    }
    *d = (struct deferred){t->deferred, release, arg};
    t->deferred = d;
    return TX_OK;
}

static void txn_call_deferred(struct deferred *d)
{
    while (d != NULL) {
        struct deferred call = *d;

        free(d);
        call.release(call.arg);
        d = call.next;
    }
}

void txn_free(txn *t)
{
    struct deferred *deferred;

    if (t == NULL || client_check_process(t->client, NULL) != TX_OK || t->run != NULL)
        return;
    if (t->steps != NULL)
        steps_stop(t);
    if (!t->over)
        (void)txn_end_run(t, false, TXN_COMPLETED, NULL);
    open_txns_remove(&t->listed);
    for (size_t i = 0; i < t->n_branches; i++) {
        struct txn_branch *b = t->branches[i];

        b->driver->release(b);
        conn_detach(b);
        free(b->exchange);
        free(b);
    }
    last_statements_drop(t);
    steps_free(t);
    calls_free(&t->calls);
    join_free(t->join);
    trace_release(&t->trace);
    free(t->whole_message);
    deferred = t->deferred;
    free(t);
    txn_call_deferred(deferred);
}
