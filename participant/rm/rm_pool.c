/* rm_pool: see rm_pool.h. Queued jobs start in pool_turn(), which runs on a timer of 0 ms, and so never from
 * inside a call. */
#include "participant/rm/rm_pool.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "libtx/shared/util/memory.h"

enum { POOL_TIMERS = 2 };

static void pool_turn(uv_timer_t *timer);

uint64_t rm_pool_now(const struct rm_pool *p)
{
    return uv_now(p->options.loop);
}

static void pool_kick(struct rm_pool *p)
{
    if (!p->closing)
        uv_timer_start(&p->kick, pool_turn, 0, 0);
}

/* Tracking whether the resource is reachable */

/* Reports the resource as down, or as up if `error` is NULL. */
static void pool_report(struct rm_pool *p, const char *error)
{
    p->reported = true;
    p->up = error == NULL;
    p->options.status(p->options.arg, p->up, error);
}

/* Backs off after a failed connect. The resource stays up while other connections work, because the server may
 * only have reached its connection limit. */
static void pool_failed(struct rm_pool *p, const char *why)
{
    bool is_known = p->reported && !p->up && strcmp(p->error, why) == 0;

    snprintf(p->error, sizeof p->error, "%s", why);
    p->failures++;
    p->retry_at_ms = rm_pool_now(p) + p->backoff_ms;
    p->backoff_ms = p->backoff_ms * 2 < RM_BACKOFF_MAX_MS ? p->backoff_ms * 2 : RM_BACKOFF_MAX_MS;
    if (p->n_conns > p->n_opening)
        return;
    if (!is_known)
        pool_report(p, why);
    rm_queue_reject_all(&p->queue, TX_EUNREACHABLE);
}

/* Changing the state of a connection */

static bool conn_is_held(const struct rm_conn *c)
{
    return c->state == RM_CONN_PARKED || (c->job != NULL && c->job->is_long_running);
}

/* Sets the connection's state and job, and updates the pool's counts. Nothing else may change the state. */
static void conn_set_state(struct rm_conn *c, enum rm_conn_state state, struct rm_job *job)
{
    c->pool->n_opening -= c->state == RM_CONN_OPENING;
    c->pool->n_held -= conn_is_held(c);
    if (c->pool->in_reserve == c)
        c->pool->in_reserve = NULL;
    c->state = state;
    c->job = job;
    c->since_ms = rm_pool_now(c->pool);
    c->pool->n_held += conn_is_held(c);
}

void rm_conn_enter(struct rm_conn *c, enum rm_conn_state state)
{
    conn_set_state(c, state, NULL);
    if (state != RM_CONN_CLEANING)
        pool_kick(c->pool);
}

bool rm_conn_claim_memory(struct rm_conn *c, size_t used_bytes, bool is_large)
{
    if (used_bytes > MEMORY_MOST)
        return false;
    if (used_bytes <= MEMORY_SHARED || !is_large)
        return true;
    if (c->pool->in_reserve == NULL)
        c->pool->in_reserve = c;
    return c->pool->in_reserve == c;
}

void rm_conn_ready(struct rm_conn *c)
{
    struct rm_pool *p = c->pool;

    rm_conn_enter(c, RM_CONN_IDLE);
    p->backoff_ms = RM_BACKOFF_MS;
    p->retry_at_ms = 0;
    if (!p->up)
        pool_report(p, NULL);
}

void rm_conn_start(struct rm_conn *c, struct rm_job *job)
{
    conn_set_state(c, RM_CONN_WORKING, job);
    job->deadline_ms = job->is_long_running ? 0 : rm_pool_now(c->pool) + RM_FINISH_TIMEOUT_MS;
    c->pool->ops->start(c);
}

static void conn_free(struct rm_conn *c, char why[TEXT_LIMIT + 1])
{
    struct rm_pool *p = c->pool;

    conn_set_state(c, RM_CONN_IDLE, NULL);
    DL_DELETE(p->conns, c);
    p->n_conns--;
    rm_socket_release(c);
    p->ops->disconnect(c, why);
    free(c);
}

void rm_conn_close(struct rm_conn *c, int code, const char *why)
{
    bool was_opening = c->state == RM_CONN_OPENING;
    struct rm_job *job = c->job;
    struct rm_pool *p = c->pool;
    char text[TEXT_LIMIT + 1];

    snprintf(text, sizeof text, "%s", why);
    conn_free(c, text);
    if (was_opening)
        pool_failed(p, text);
    else if (p->n_conns == p->n_opening)
        p->retry_at_ms = 0; /* the next attempt shows whether the resource is down, so it must not wait */
    if (job != NULL)
        job->dropped(job, code, text);
    pool_kick(p);
}

void rm_conn_lost(struct rm_conn *c, const char *why)
{
    rm_conn_close(c, TX_EUNKNOWN, why);
}

void rm_conn_break(struct rm_conn *c)
{
    c->broken = true;
    pool_kick(c->pool);
}

/* jobs */

void rm_pool_submit(struct rm_pool *p, struct rm_job *job)
{
    job->queued_ms = rm_pool_now(p);
    rm_queue_add(&p->queue, job);
    pool_kick(p);
}

void rm_pool_withdraw(struct rm_pool *p, struct rm_job *job)
{
    if (job->code == 0) /* a job with an error code has been rejected already */
        rm_queue_reject(&p->queue, job, TX_EROLLBACK);
    pool_kick(p);
}

static const char *pool_rejection(const struct rm_pool *p, int code)
{
    if (code == TX_EROLLBACK)
        return "rolled back while it waited for a connection; raise the agent's --connections";
    return code == TX_EBUSY ? p->ops->busy_text : p->error;
}

static void pool_drop_rejected(struct rm_pool *p)
{
    struct rm_job *job;

    while ((job = rm_queue_take_rejected(&p->queue)) != NULL)
        job->dropped(job, job->code, pool_rejection(p, job->code));
}

/* Whether the job can use the connection now. If an idle one needs cleaning first, the driver begins that. */
static bool conn_offer(struct rm_conn *c, const struct rm_job *job)
{
    return c->state == RM_CONN_IDLE && !c->broken &&
           (c->pool->ops->suits == NULL || c->pool->ops->suits(c, job));
}

static struct rm_conn *pool_idle(struct rm_pool *p, const struct rm_job *job)
{
    struct rm_conn *c = p->conns;

    while (c != NULL && !conn_offer(c, job))
        c = c->next;
    return c;
}

/* Returns how many more branches may get a connection without using the reserved ones. */
static unsigned pool_holdable(const struct rm_pool *p)
{
    unsigned most = p->options.connections - RM_RESERVED;

    return p->n_held < most ? most - p->n_held : 0;
}

static void pool_start_jobs(struct rm_pool *p)
{
    struct rm_conn *c;
    struct rm_job *job;

    while ((job = rm_queue_next(&p->queue, pool_holdable(p) > 0)) != NULL && (c = pool_idle(p, job)) != NULL) {
        p->queue.works_turn = !job->is_long_running;
        rm_queue_remove(&p->queue, job);
        rm_conn_start(c, job);
    }
    for (c = p->conns; c != NULL; c = c->next)
        conn_offer(c, NULL);
}

/* Growing and shrinking the pool */

/* Returns how many connections to open. An empty pool opens at least one. While the server is unreachable, the
 * pool makes one attempt at a time. */
static unsigned pool_wanted(struct rm_pool *p)
{
    unsigned most = pool_holdable(p);
    unsigned wanted = p->ops->wanted(p, p->queue.n_waiting < most ? p->queue.n_waiting : most);

    return !p->up || (wanted == 0 && p->n_conns == 0) ? 1 : wanted;
}

static bool pool_pauses(const struct rm_pool *p)
{
    return p->retry_at_ms > rm_pool_now(p);
}

static void pool_open_conn(struct rm_pool *p)
{
    struct rm_conn *c = calloc(1, p->ops->conn_size);

    if (c == NULL) {
        pool_failed(p, "out of memory");
        return;
    }
    *c = (struct rm_conn){.pool = p, .state = RM_CONN_OPENING, .since_ms = rm_pool_now(p), .fd = -1};
    DL_APPEND(p->conns, c);
    p->n_conns++;
    p->n_opening++;
    p->ops->connect(c);
}

static void pool_connect(struct rm_pool *p)
{
    unsigned wanted = pool_wanted(p);

    while (!pool_pauses(p) && p->n_opening < wanted && p->n_conns < p->options.connections)
        pool_open_conn(p);
}

static struct rm_conn *pool_broken(const struct rm_pool *p)
{
    struct rm_conn *c = p->conns;

    while (c != NULL && !c->broken)
        c = c->next;
    return c;
}

static void pool_turn(uv_timer_t *timer)
{
    struct rm_pool *p = timer->data;
    struct rm_conn *c;

    pool_drop_rejected(p);
    while ((c = pool_broken(p)) != NULL)
        rm_conn_lost(c, "connection lost");
    pool_start_jobs(p);
    if (!p->up && pool_pauses(p))
        rm_queue_reject_all(&p->queue, TX_EUNREACHABLE);
    pool_connect(p);
    if (p->queue.rejected != NULL)
        pool_kick(p);
}

static bool conn_is_overdue(const struct rm_conn *c, uint64_t now)
{
    if (c->state == RM_CONN_OPENING || c->state == RM_CONN_CLEANING)
        return now - c->since_ms >= RM_CONNECT_TIMEOUT_MS;
    return c->job != NULL && c->job->deadline_ms != 0 && now >= c->job->deadline_ms;
}

static void pool_tick(uv_timer_t *timer)
{
    struct rm_pool *p = timer->data;
    struct rm_queue *q = &p->queue;
    uint64_t now = rm_pool_now(p);

    for (struct rm_conn *c = p->conns; c != NULL; c = c->next)
        c->broken = c->broken || conn_is_overdue(c, now);
    while (p->ops->wait_ms != 0 && q->waiting != NULL && now - q->waiting->queued_ms >= p->ops->wait_ms)
        rm_queue_reject(q, q->waiting, TX_EBUSY);
    p->ops->tick(p);
    pool_kick(p);
}

/* opening and closing */

int rm_pool_open(struct rm_pool *p, const struct rm_pool_ops *ops, const struct rm_options *options,
                 struct tx_error *e)
{
    if (options->connections < RM_CONNECTIONS_MIN || options->connections > RM_CONNECTIONS_MAX)
        return err_set(e, TX_EINVAL, "%u connections; from %d to %d are possible", options->connections,
                       RM_CONNECTIONS_MIN, RM_CONNECTIONS_MAX);
    *p = (struct rm_pool){
        .ops = ops, .options = *options, .backoff_ms = RM_BACKOFF_MS, .open_handles = POOL_TIMERS};
    uv_timer_init(options->loop, &p->kick);
    uv_timer_init(options->loop, &p->tick);
    p->kick.data = p;
    p->tick.data = p;
    pool_kick(p);
    uv_timer_start(&p->tick, pool_tick, RM_TICK_MS, RM_TICK_MS);
    return TX_OK;
}

static void pool_timer_closed(uv_handle_t *handle)
{
    struct rm_pool *p = handle->data;
    void (*closed)(void *arg) = p->closed;
    void *arg = p->closed_arg;

    if (--p->open_handles > 0)
        return;
    p->ops->destroy(p);
    closed(arg);
}

/* Waits for the connections' own handles, and for threads that are still running. */
static void pool_wait_closed(uv_timer_t *timer)
{
    struct rm_pool *p = timer->data;

    if (p->open_handles > POOL_TIMERS)
        return;
    uv_close((uv_handle_t *)&p->kick, pool_timer_closed);
    uv_close((uv_handle_t *)&p->tick, pool_timer_closed);
}

void rm_pool_close(struct rm_pool *p, void (*closed)(void *arg), void *arg)
{
    p->closing = true;
    p->closed = closed;
    p->closed_arg = arg;
    while (p->conns != NULL)
        rm_conn_lost(p->conns, "the agent stops");
    rm_queue_reject_all(&p->queue, TX_EUNREACHABLE);
    pool_drop_rejected(p);
    uv_timer_stop(&p->kick);
    uv_timer_start(&p->tick, pool_wait_closed, 0, 10);
}
