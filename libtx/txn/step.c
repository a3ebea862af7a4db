/* step: advances a transaction's step-wise operation, hands out its SQL, and takes the replies. */
#include "libtx/txn/step.h"

#include <limits.h>
#include <stdlib.h>
#include <sys/param.h>

#include "libtx/client/requests/poller.h"
#include "libtx/txn/keep.h"
#include "libtx/txn/snapshot/snapshot_step.h"

int steps_prepare(struct txn *t, struct tx_error *e)
{
    struct steps *s;

    if (t->steps != NULL)
        return TX_OK;
    s = calloc(1, sizeof *s);
    if (s != NULL)
        s->waiter = poller_take_waiter(t->client->rpcs);
    if (s == NULL || s->waiter == NULL) {
        free(s);
        return err_set(e, TX_ENOMEM,
                       "out of memory, threads or file descriptors; a transaction needs one descriptor");
    }
    t->steps = s;
    return TX_OK;
}

void steps_start(struct txn *t, const struct operation *operation)
{
    t->operation = operation;
    t->steps->is_done = t->steps->is_interrupted = false;
    t->steps->result = (struct tx_error){.code = TX_OK};
}

void steps_free(struct txn *t)
{
    if (t->steps != NULL)
        poller_give_waiter(t->steps->waiter);
    free(t->steps);
}

static bool steps_is_working(const struct txn *t)
{
    return t->operation != NULL && t->operation->is_work && !t->steps->is_done;
}

void steps_fail(struct txn *t, const struct tx_error *e)
{
    (void)txn_note_code(t, e->code);
    if (steps_is_working(t))
        t->steps->misuse = *e;
    else
        txn_fail(t, e);
}

int txn_fd(const txn *t)
{
    return t->steps != NULL ? poller_fd(t->steps->waiter) : -1;
}

/* Interrupts */

void txn_interrupt(txn *t)
{
    if (t == NULL || client_check_process(t->client, NULL) != TX_OK || t->operation == NULL)
        return;
    t->is_impatient = true;
    if (t->operation->interrupt == NULL || t->steps->is_done || t->steps->is_interrupted)
        return;
    t->steps->is_interrupted = true;
    t->operation->interrupt(t);
    poller_wake(t->steps->waiter);
}

void steps_end_interrupted(struct txn *t)
{
    struct tx_error *result = &t->steps->result;

    if (result->code == TX_EHEURISTIC || result->code == TX_EHAZARD)
        return;
    err_set(result, TX_EROLLBACK, INTERRUPTED_TEXT);
    txn_fail(t, result);
    txn_note_cause(t, cause_of_code(TX_EROLLBACK));
}

/* The loop */

static int steps_patience_ms(const struct steps *s)
{
    uint64_t now = clock_now_ms();

    return s->deadline_ms > now ? (int)MIN(s->deadline_ms - now, INT_MAX) : 0;
}

/* Hands out commits in the reverse order of enlisting. If the caller executes them one by one, the branches
 * then end as nested transaction blocks do. */
static bool steps_take_request(struct txn *t, struct tx_request *r)
{
    const struct commit *c = t->steps->has_begun_end ? t->steps->end.commit : NULL;
    bool is_reversed = c != NULL && c->phase == PHASE_COMMIT;

    for (size_t i = 0; !steps_is_working(t) && i < t->n_branches; i++) {
        if (!conn_take_request(t->branches[is_reversed ? t->n_branches - 1 - i : i], r))
            continue;
        r->wait_ms = r->action != TX_CLOSE ? steps_patience_ms(t->steps) : 0;
        return true;
    }
    return false;
}

/* Hands out the result. The connections stay attached until now, because TX_CLOSE names them. */
static void steps_deliver(struct txn *t, struct tx_request *r)
{
    r->action = TX_DONE;
    r->result = t->steps->result;
    t->operation = NULL;
    txn_fail(t, &t->steps->misuse);
    for (size_t i = 0; t->over && i < t->n_branches; i++) {
        if (t->branches[i]->place == NULL)
            conn_detach(t->branches[i]);
    }
    keep_start(t);
}

static void steps_next(struct txn *t, struct tx_request *r)
{
    struct steps *s = t->steps;
    uint64_t until_ms;

    do {
        until_ms = UINT64_MAX;
        poller_resume(s->waiter);
        s->is_done = s->is_done || t->operation->advance(t, &until_ms);
        if (steps_take_request(t, r))
            return;
        if (s->is_done) {
            steps_deliver(t, r);
            return;
        }
    } while (!poller_park(s->waiter));
    r->action = TX_WAIT;
    r->wait_ms = rpcs_poll_ms(until_ms);
}

enum tx_action txn_step(txn *t, struct tx_request *request)
{
    *request = (struct tx_request){.action = TX_DONE};
    if (client_check_process(t->client, &request->result) != TX_OK)
        return TX_DONE;
    if (t->operation == NULL)
        err_set(&request->result, txn_note_code(t, TX_EINVAL),
                "the transaction has no operation in progress; start one first");
    else if (!steps_take_request(t, request))
        steps_next(t, request);
    /* A caller that reads the result too early must not see a success. */
    if (request->action != TX_DONE)
        request->result.code = TX_EINVAL;
    return request->action;
}

static bool steps_take_reply(struct txn *t, uint64_t id, const struct tx_reply *reply)
{
    for (size_t i = 0; !steps_is_working(t) && i < t->n_branches; i++) {
        if (conn_take_reply(t->branches[i], id, reply))
            return true;
    }
    return false;
}

int txn_reply(txn *t, uint64_t id, const struct tx_reply *reply, struct tx_error *error)
{
    struct tx_error e;

    if (client_check_process(t->client, error) != TX_OK)
        return TX_EINVAL;
    if (conn_check_reply("transaction", steps_take_reply(t, id, reply), id, reply, &e) == TX_OK)
        return TX_OK;
    err_wrap(&e, TX_EINVAL, "txn_reply");
    steps_fail(t, &e);
    return err_set(error, TX_EINVAL, "%s", e.msg);
}

/* Freeing a connection or a transaction too early */

void tx_conn_free(tx_conn *conn)
{
    const struct txn *t;

    if (conn == NULL || conn->branch == NULL) {
        conn_free(conn);
        return;
    }
    t = conn->branch->txn;
    conn->state = CONN_FREED;
    if (conn->snapshot != NULL)
        snapshot_steps_wake(conn->snapshot);
    else if (client_check_process(t->client, NULL) == TX_OK)
        poller_wake(t->steps->waiter); /* it may be waiting for a reply that will never come */
}

static void steps_finish(struct txn *t)
{
    struct pollfd fd = {txn_fd(t), POLLIN, 0};
    struct tx_request r;

    while (t->operation != NULL) {
        if (txn_step(t, &r) == TX_WAIT)
            (void)poll(&fd, 1, r.wait_ms);
    }
}

void steps_stop(struct txn *t)
{
    static const struct tx_error freed = {TX_EINVAL, "the transaction was freed before it was over"};

    t->is_impatient = true;
    if (steps_is_working(t)) {
        open_txns_interrupt(&t->listed, freed.msg);
        steps_finish(t);
    }
    txn_fail(t, &freed);
    keep_abandon(t);
    for (size_t i = 0; !t->over && t->id.session != 0 && i < t->n_branches; i++)
        conn_abandon(t->branches[i]);
    if (t->operation != NULL && !t->steps->is_done && t->operation->give_up != NULL)
        t->operation->give_up(t);
    steps_finish(t);
}
