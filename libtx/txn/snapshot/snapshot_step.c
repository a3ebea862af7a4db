/* snapshot_step: runs a snapshot's blocking code in a worker thread, and hands its SQL to the caller of
 * tx_snapshot_step(). */
#include "libtx/txn/snapshot/snapshot_step.h"

#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/client/requests/poller.h"
#include "libtx/shared/util/thread.h"
#include "libtx/txn/core/conn.h"

enum snapshot_state {
    STEPS_NONE,   /* no operation is in progress */
    STEPS_WORKER, /* the worker runs; only it may change the state and the tx_snapshot */
    STEPS_START,  /* the worker sleeps; the caller's thread must start `round` */
    STEPS_ROUND,  /* the worker sleeps; the caller's thread runs `round` */
    STEPS_DONE,   /* the worker has set `result`, and ends */
};

struct snapshot_steps {
    struct waiter *waiter; /* see poller.h */
    _Atomic enum snapshot_state state;
    pthread_t worker;
    int (*call)(tx_snapshot *s, struct tx_error *e);
    struct snapshot_round *round;
    sem_t round_over;
    struct tx_error result;
};

static int snapshot_steps_prepare(tx_snapshot *s, struct tx_error *e)
{
    struct snapshot_steps *steps;

    if (s->steps != NULL)
        return TX_OK;
    steps = calloc(1, sizeof *steps);
    if (steps == NULL || (steps->waiter = poller_take_waiter(s->client->rpcs)) == NULL) {
        free(steps);
        return err_set(e, TX_ENOMEM,
                       "out of memory, threads or file descriptors; a snapshot needs one descriptor");
    }
    sem_init(&steps->round_over, 0, 0);
    s->steps = steps;
    return TX_OK;
}

static bool snapshot_has_operation(const tx_snapshot *s)
{
    return s->steps != NULL && s->steps->state != STEPS_NONE;
}

static int snapshot_check_ready(const tx_snapshot *s, struct tx_error *e)
{
    if (snapshot_has_operation(s))
        return err_set(e, TX_EINVAL,
                       "the snapshot has an operation in progress; call tx_snapshot_step() until TX_DONE");
    if (s->steps == NULL && s->n > 0)
        return err_set(e, TX_EINVAL,
                       "the snapshot has a connection of tx_snapshot_add_pg() or tx_snapshot_add_mariadb(), "
                       "which excludes the step-wise functions");
    return client_check_process(s->client, e);
}

/* Adding connections */

static int snapshot_append(tx_snapshot *s, const char *resource, struct tx_conn *conn, struct tx_error *e)
{
    struct txn_branch *b = calloc(1, sizeof *b);
    void *query = calloc(1, conn->kind->snapshot->query_size);
    struct snapshot_conn *p = &s->conns[s->n];

    if (b == NULL || query == NULL || !conn_attach(b, conn, 0)) {
        free(query);
        free(b);
        return err_set(e, TX_ENOMEM, "out of memory");
    }
    *p = (struct snapshot_conn){.driver = conn->kind->snapshot, .conn = b, .query = query};
    strcpy(p->resource, resource);
    strcpy(b->resource, resource);
    conn->snapshot = s;
    s->n++;
    return TX_OK;
}

int tx_snapshot_add(tx_snapshot *s, const char *resource, tx_conn *conn, struct tx_error *error)
{
    int rc = snapshot_check_ready(s, error);

    if (rc == TX_OK)
        rc = snapshot_check_add(s, resource, error);
    if (rc == TX_OK && conn_check_free(conn, NULL, error) != TX_OK)
        rc = err_wrap(error, TX_EINVAL, "%s", resource);
    if (rc == TX_OK)
        rc = snapshot_steps_prepare(s, error);
    return rc == TX_OK ? snapshot_append(s, resource, conn, error) : rc;
}

/* The worker */

static void snapshot_hand_over(struct snapshot_steps *steps, enum snapshot_state state)
{
    steps->state = state;
    poller_wake(steps->waiter);
}

void snapshot_steps_run(struct snapshot_steps *steps, struct snapshot_round *round)
{
    steps->round = round;
    snapshot_hand_over(steps, STEPS_START);
    while (sem_wait(&steps->round_over) != 0)
        continue; /* interrupted */
}

static void *snapshot_work(void *arg)
{
    tx_snapshot *s = arg;
    struct tx_error e;

    if (s->steps->call(s, &e) != TX_OK)
        s->steps->result = e;
    snapshot_hand_over(s->steps, STEPS_DONE);
    return NULL;
}

static int snapshot_start(tx_snapshot *s, int (*call)(tx_snapshot *s, struct tx_error *e), struct tx_error *e)
{
    int rc = snapshot_steps_prepare(s, e);

    if (rc != TX_OK)
        return rc;
    s->steps->call = call;
    s->steps->result = (struct tx_error){.code = TX_OK};
    s->steps->state = STEPS_WORKER;
    if (thread_start(&s->steps->worker, snapshot_work, s) == 0)
        return TX_OK;
    s->steps->state = STEPS_NONE;
    return err_set(e, TX_ENOMEM, "cannot start a thread");
}

static int snapshot_identify_and_open(tx_snapshot *s, struct tx_error *e)
{
    int rc = snapshot_identify(s, e);

    return rc == TX_OK ? snapshot_take(s, e) : err_wrap(e, rc, "open a snapshot");
}

int tx_snapshot_start_open(tx_snapshot *s, struct tx_error *error)
{
    int rc = snapshot_check_ready(s, error);

    if (rc == TX_OK)
        rc = snapshot_check_open(s, error);
    if (rc == TX_OK)
        rc = snapshot_start(s, snapshot_identify_and_open, error);
    return rc == TX_OK ? rc : err_wrap(error, rc, "open a snapshot");
}

int tx_snapshot_start_close(tx_snapshot *s, struct tx_error *error)
{
    int rc = snapshot_check_ready(s, error);

    return rc == TX_OK ? snapshot_start(s, snapshot_close, error) : rc;
}

/* The caller's loop */

void snapshot_steps_abandon(struct snapshot_conn *p)
{
    conn_close(p->conn);
    (void)conn_receive(p->conn);
}

/* Advances the round in the caller's thread, if the worker has handed one over. Returns the time of the next
 * call. */
static uint64_t snapshot_advance(struct snapshot_steps *steps)
{
    struct pollfd none[BRANCH_LIMIT];

    if (steps->state == STEPS_START) {
        snapshot_round_start(steps->round);
        steps->state = STEPS_ROUND;
    }
    if (steps->state != STEPS_ROUND)
        return UINT64_MAX;
    if (snapshot_round_step(steps->round, none) > 0)
        return steps->round->deadline_ms;
    steps->state = STEPS_WORKER;
    sem_post(&steps->round_over);
    return UINT64_MAX;
}

static bool snapshot_take_request(tx_snapshot *s, struct tx_request *r)
{
    for (size_t i = 0; i < s->n; i++) {
        if (conn_take_request(s->conns[i].conn, r))
            return true;
    }
    return false;
}

static void snapshot_next(tx_snapshot *s, struct tx_request *r)
{
    struct snapshot_steps *steps = s->steps;

    do {
        poller_resume(steps->waiter);
        r->wait_ms = rpcs_poll_ms(snapshot_advance(steps));
        if (snapshot_take_request(s, r))
            return;
        if (steps->state == STEPS_DONE) {
            pthread_join(steps->worker, NULL); /* it has nothing left to wait for */
            steps->state = STEPS_NONE;
            *r = (struct tx_request){.action = TX_DONE, .result = steps->result};
            return;
        }
    } while (!poller_park(steps->waiter));
    r->action = TX_WAIT;
}

enum tx_action tx_snapshot_step(tx_snapshot *s, struct tx_request *request)
{
    /* A caller that reads the result too early must not see a success. */
    *request = (struct tx_request){.action = TX_DONE, .result.code = TX_EINVAL};
    if (!snapshot_has_operation(s))
        err_set(&request->result, TX_EINVAL, "the snapshot has no operation in progress; start one first");
    else if (client_check_process(s->client, &request->result) == TX_OK)
        snapshot_next(s, request);
    return request->action;
}

int tx_snapshot_reply(tx_snapshot *s, uint64_t id, const struct tx_reply *reply, struct tx_error *error)
{
    bool is_taken = false;

    if (client_check_process(s->client, error) != TX_OK)
        return TX_EINVAL;
    for (size_t i = 0; s->steps != NULL && i < s->n && !is_taken; i++)
        is_taken = conn_take_reply(s->conns[i].conn, id, reply);
    if (conn_check_reply("snapshot", is_taken, id, reply, error) != TX_OK)
        return err_wrap(error, TX_EINVAL, "tx_snapshot_reply");
    return TX_OK;
}

int tx_snapshot_fd(const tx_snapshot *s)
{
    return s->steps != NULL ? poller_fd(s->steps->waiter) : -1;
}

/* Freeing a connection or a snapshot */

void snapshot_steps_wake(const tx_snapshot *s)
{
    if (client_check_process(s->client, NULL) == TX_OK)
        poller_wake(s->steps->waiter);
}

static void snapshot_finish(tx_snapshot *s)
{
    struct tx_request r;

    while (snapshot_has_operation(s)) {
        if (tx_snapshot_step(s, &r) == TX_WAIT)
            (void)poll(&(struct pollfd){tx_snapshot_fd(s), POLLIN, 0}, 1, r.wait_ms);
    }
}

void snapshot_steps_free(tx_snapshot *s)
{
    bool is_in_use = snapshot_has_operation(s) || s->is_open;

    for (size_t i = 0; is_in_use && i < s->n; i++)
        conn_abandon(s->conns[i].conn);
    if (client_check_process(s->client, NULL) == TX_OK) {
        snapshot_finish(s);
        poller_give_waiter(s->steps->waiter);
    }
    for (size_t i = 0; i < s->n; i++) {
        struct txn_branch *b = s->conns[i].conn;

        conn_detach(b);
        free(b->exchange);
        free(b);
    }
    sem_destroy(&s->steps->round_over);
    free(s->steps);
}
