/* pool: assigns the queued operations to connections, and opens and closes those connections. Queued
 * operations start in pool_dispatch(), which runs on a timer of 0 ms, and so never from inside a call. */
#include "participant/rm/pool.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "libtx/shared/util/err.h"
#include "libtx/shared/util/memory.h"
#include "participant/rm/cancel.h"
#include "participant/rm/login.h"
#include "participant/rm/pool_internal.h"
#include "participant/rm/report.h"

enum { POOL_TIMERS = 2, POOL_SPARE = 1 /* see pool.h */ };

static void pool_dispatch(uv_timer_t *timer);

uint64_t rm_pool_now(const struct rm_pool *p)
{
    return uv_now(p->options.loop);
}

static void pool_kick(struct rm_pool *p)
{
    if (!p->closing)
        uv_timer_start(&p->kick, pool_dispatch, 0, 0);
}

/* Trying a login for the operator */

struct rm_trial {
    struct rm_trial *prev, *next;
    uint64_t deadline_ms;
    rm_login_cb done;
    void *arg;
};

void rm_pool_try_login(struct rm *rm, rm_login_cb done, void *arg)
{
    struct rm_pool *p = (struct rm_pool *)rm;
    struct rm_trial *t = memory_require(1, sizeof *t, "a login");

    *t = (struct rm_trial){.deadline_ms = rm_pool_now(p) + RM_LOGIN_MS, .done = done, .arg = arg};
    DL_APPEND(p->trials, t);
    pool_kick(p);
}

/* Answers the trials whose deadline is `until_ms` or earlier. */
static void pool_end_trials(struct rm_pool *p, uint64_t until_ms, enum rm_outcome outcome)
{
    char remedy[TEXT_LIMIT + 1] = "";
    struct rm_trial *t;

    if (p->trials != NULL && (outcome == RM_FAILED || outcome == RM_REFUSED))
        p->ops->remedy((struct rm *)p, p->error, remedy);
    while ((t = p->trials) != NULL && t->deadline_ms <= until_ms) {
        DL_DELETE(p->trials, t);
        t->done(t->arg, outcome, p->error, remedy);
        free(t);
    }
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
    bool is_same = strcmp(p->error, why) == 0, is_known = p->reported && !p->up && is_same;
    enum rm_refusal refusal = p->ops->classify(why);
    bool is_complete = refusal == RM_REFUSAL_USER_LIMIT && p->n_conns - p->n_opening >= p->options.connections;

    snprintf(p->error, sizeof p->error, "%s", why);
    p->failures++;
    p->retry_at_ms = rm_pool_now(p) + p->backoff_ms;
    p->backoff_ms = p->backoff_ms * 2 < RM_BACKOFF_MAX_MS ? p->backoff_ms * 2 : RM_BACKOFF_MAX_MS;
    pool_end_trials(p, UINT64_MAX, is_complete ? RM_REFUSED : RM_FAILED);
    p->uses_outgoing = refusal != RM_REFUSAL_OTHER;
    if (p->outgoing != NULL && !p->uses_outgoing) {
        rm_conn_retire(p->outgoing); /* the address may have moved; the next attempt reports the failure */
        return;
    }
    if (p->n_conns > p->n_opening) {
        if (!p->closing && (!is_same || rm_pool_now(p) >= p->log_at_ms)) {
            p->log_at_ms = rm_pool_now(p) + RM_REFUSAL_LOG_MS;
            rm_report_log_refusal(p->options.name, why);
        }
        return;
    }
    if (!is_known)
        pool_report(p, why);
    rm_queue_reject_all(&p->queue, TX_EUNREACHABLE);
}

/* Changing the state of a connection */

static bool conn_is_in_branch(const struct rm_conn *c)
{
    return c->state == RM_CONN_PARKED || (c->op != NULL && c->op->is_long_running);
}

/* Whether the connection is free, or will be free without waiting for a lock. */
static bool conn_is_free(const struct rm_conn *c)
{
    return c->state != RM_CONN_OPENING && !c->broken && !c->is_retired && !conn_is_in_branch(c) &&
           (c->op == NULL || !c->op->may_wait);
}

static bool conn_is_withheld(const struct rm_conn *c)
{
    return c == c->pool->outgoing && !c->pool->uses_outgoing;
}

static unsigned pool_count_free(const struct rm_pool *p)
{
    unsigned n = 0;

    for (const struct rm_conn *c = p->conns; c != NULL; c = c->next)
        n += conn_is_free(c) && !conn_is_withheld(c);
    return n;
}

/* An outgoing connection does not count, so that there is always room for its replacement. */
static unsigned pool_size(const struct rm_pool *p)
{
    return p->n_conns - (p->outgoing != NULL);
}

/* Keeps `n` connections open for the next idle timeout. */
static void pool_keep(struct rm_pool *p, unsigned n)
{
    p->keep_until_ms[MIN(n, p->options.connections)] = rm_pool_now(p) + p->options.idle_timeout_ms;
}

/* Notes how many connections the present operations need. Short ones may use the spare, and probes need none.
 */
static void pool_note_need(struct rm_pool *p)
{
    unsigned n_held = 0, n_short = 0;

    if (p->options.idle_timeout_ms == 0)
        return;
    for (const struct rm_conn *c = p->conns; c != NULL; c = c->next) {
        if (conn_is_in_branch(c) || (c->op != NULL && c->op->may_wait))
            n_held++;
        else if (c->op != NULL)
            n_short++;
    }
    pool_keep(p, n_held + MAX(n_short, POOL_SPARE));
}

/* Sets the connection's state and operation, and updates the pool's counts. Only this may change the state. */
static void conn_set_state(struct rm_conn *c, enum rm_conn_state state, struct rm_operation *op)
{
    c->pool->n_opening -= c->state == RM_CONN_OPENING;
    c->pool->n_in_branch -= conn_is_in_branch(c);
    if (c->pool->in_reserve == c)
        c->pool->in_reserve = NULL;
    c->state = state;
    c->op = op;
    c->since_ms = rm_pool_now(c->pool);
    c->pool->n_in_branch += conn_is_in_branch(c);
}

void rm_conn_enter(struct rm_conn *c, enum rm_conn_state state)
{
    conn_set_state(c, state, NULL);
    c->broken = c->broken || (state == RM_CONN_IDLE && c->is_retired);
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

    c->dial = (struct dial){.present = c->dial.present}; /* later errors are not about the other addresses */
    if (p->patient == c)
        p->patient = NULL;
    else if (p->patient != NULL && !dial_is_at(&p->patient->dial, &c->dial.present))
        rm_conn_lost(p->patient, "another address has answered"); /* it could still reach a former primary */
    if (rm_gate_note_server(p->options.gate, c->server) && p->up)
        rm_pool_reset(p, RM_REPLACED_TEXT);
    if (p->outgoing != NULL) {
        c->is_retired = false;
        rm_conn_retire(p->outgoing);
    } else {
        /* See rm_pool_has_room_for_trial() for the first case. A trial must not make the pool grow. */
        c->is_retired =
            p->n_conns > p->options.connections || (c->purpose != RM_FOR_WORK && pool_count_free(p) > 0);
    }
    rm_conn_enter(c, RM_CONN_IDLE);
    p->backoff_ms = RM_BACKOFF_MS;
    p->retry_at_ms = 0;
    if (!p->up)
        pool_report(p, NULL);
    pool_end_trials(p, UINT64_MAX, RM_DONE);
}

void rm_conn_start(struct rm_conn *c, struct rm_operation *op)
{
    unsigned timeout_ms = op->timeout_ms != 0 ? op->timeout_ms : RM_OPERATION_TIMEOUT_MS;

    conn_set_state(c, RM_CONN_WORKING, op);
    op->deadline_ms = op->is_long_running ? 0 : rm_pool_now(c->pool) + timeout_ms;
    pool_note_need(c->pool);
    c->pool->ops->start(c);
}

static void conn_free(struct rm_conn *c, char why[TEXT_LIMIT + 1])
{
    struct rm_pool *p = c->pool;

    rm_cancel_note_close(c);
    conn_set_state(c, RM_CONN_IDLE, NULL);
    if (p->outgoing == c)
        p->outgoing = NULL;
    if (p->patient == c)
        p->patient = NULL;
    DL_DELETE(p->conns, c);
    p->n_conns--;
    rm_socket_release(c);
    if (c->login != NULL && !rm_login_abandon(c)) {
        dial_explain(&c->dial, why, TEXT_LIMIT + 1);
        return;
    }
    p->ops->disconnect(c, why);
    free(c);
}

/* Whether a failed login may have left the pool's server too early. */
static bool pool_needs_patience(const struct rm_pool *p, const struct dial *failed)
{
    const struct rm_conn *open = rm_pool_first_open(p);

    if (p->closing || p->patient != NULL)
        return false;
    return open != NULL ? dial_has_passed(failed, &open->dial.present) : failed->n_silent > 0;
}

static void pool_end_login(struct rm_pool *p, enum rm_conn_purpose purpose, const struct dial *failed,
                           const char *why)
{
    if (failed->pace == DIAL_PATIENT)
        return; /* the ordinary logins report failures, and set the pauses */
    if (failed->has_skipped && !p->closing) {
        rm_pool_dial(p, purpose, (struct dial){.pace = failed->pace, .tries_all = true});
        return;
    }
    pool_failed(p, why);
    if (pool_needs_patience(p, failed))
        rm_pool_dial(p, purpose, (struct dial){.pace = DIAL_PATIENT});
}

void rm_conn_close(struct rm_conn *c, int code, const char *why)
{
    bool was_opening = c->state == RM_CONN_OPENING;
    enum rm_conn_purpose purpose = c->purpose;
    const struct dial dial = c->dial;
    struct rm_operation *op = c->op;
    struct rm_pool *p = c->pool;
    char text[TEXT_LIMIT + 1];

    snprintf(text, sizeof text, "%s", why);
    conn_free(c, text);
    if (was_opening)
        pool_end_login(p, purpose, &dial, text);
    else if (p->n_conns == p->n_opening)
        p->retry_at_ms = 0; /* the next attempt shows whether the resource is down, so it must not wait */
    if (op != NULL)
        op->dropped(op, code, text);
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

void rm_conn_heard(struct rm_conn *c)
{
    c->pool->heard_ms = rm_pool_now(c->pool);
    /* Count an operator's trial too, because it keeps the pool from probing with a login of its own. */
    if (c->purpose != RM_FOR_FAILOVER || c->state != RM_CONN_OPENING)
        c->pool->served_ms = c->pool->heard_ms;
}

void rm_conn_retire(struct rm_conn *c)
{
    if (c->pool->outgoing == c)
        c->pool->outgoing = NULL;
    c->is_retired = true;
    if (c->state == RM_CONN_IDLE)
        rm_conn_break(c);
}

/* Starting and dropping operations */

void rm_pool_submit(struct rm_pool *p, struct rm_operation *op)
{
    op->queued_ms = rm_pool_now(p);
    op->n_earlier_logins = p->n_logins;
    rm_queue_add(&p->queue, op);
    pool_kick(p);
}

void rm_pool_withdraw(struct rm_pool *p, struct rm_operation *op)
{
    if (op->code == 0) /* an operation with an error code has been rejected already */
        rm_queue_reject(&p->queue, op, TX_EROLLBACK);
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
    struct rm_operation *op;

    while ((op = rm_queue_take_rejected(&p->queue)) != NULL)
        op->dropped(op, op->code, pool_rejection(p, op->code));
}

/* Whether the operation can use the connection now. If an idle one needs cleaning first, the driver begins
 * that. */
static bool conn_offer(struct rm_conn *c, const struct rm_operation *op)
{
    return c->state == RM_CONN_IDLE && !c->broken && !conn_is_withheld(c) &&
           (c->pool->ops->suits == NULL || c->pool->ops->suits(c, op));
}

struct rm_conn *rm_pool_find_idle(struct rm_pool *p, const struct rm_operation *op)
{
    struct rm_conn *c = p->conns;

    while (c != NULL && !conn_offer(c, op))
        c = c->next;
    return c;
}

/* Returns how many more branches may get a connection without using the reserved ones. */
static unsigned pool_room_for_branches(const struct rm_pool *p)
{
    unsigned most = p->options.connections - RM_RESERVED;

    return p->n_in_branch < most && rm_gate_is_open(p->options.gate) ? most - p->n_in_branch : 0;
}

static void pool_drop_at_gate(struct rm_pool *p)
{
    struct rm_operation *op;
    const char *why;

    while ((op = p->queue.waiting) != NULL &&
           (why = rm_gate_refusal(p->options.gate, rm_pool_now(p) - op->queued_ms)) != NULL) {
        rm_queue_remove(&p->queue, op);
        op->code = TX_EUNREACHABLE;
        op->dropped(op, op->code, why);
    }
}

/* Returns the operation to start next, or NULL. Only one that cannot wait for a lock may use the spare. */
static struct rm_operation *pool_next(const struct rm_pool *p)
{
    const struct rm_queue *q = &p->queue;
    bool exceeds_spare = (q->waiting != NULL || q->blockable != NULL) && pool_count_free(p) > POOL_SPARE;

    if (exceeds_spare && q->blockable != NULL)
        return q->blockable;
    return rm_queue_next(q, exceeds_spare && pool_room_for_branches(p) > 0);
}

static void pool_start_operations(struct rm_pool *p)
{
    struct rm_conn *c;
    struct rm_operation *op;

    while ((op = pool_next(p)) != NULL && (c = rm_pool_find_idle(p, op)) != NULL) {
        p->queue.is_long_next = !op->is_long_running;
        rm_queue_remove(&p->queue, op);
        rm_conn_start(c, op);
    }
    for (c = p->conns; c != NULL; c = c->next)
        conn_offer(c, NULL);
}

/* Growing and shrinking the pool */

/* Returns how many connections to open. While the server is unreachable, and during a reconnect, the pool
 * makes one attempt at a time. */
static unsigned pool_wanted(struct rm_pool *p)
{
    unsigned most = pool_room_for_branches(p);
    unsigned branches = p->queue.n_waiting < most ? p->queue.n_waiting : most;
    unsigned wanted = p->ops->wanted(p, branches), n_free = pool_count_free(p);
    unsigned least = branches > 0 || p->queue.blockable != NULL ? POOL_SPARE + 1 : POOL_SPARE;

    if (!p->up || p->outgoing != NULL)
        return 1;
    return n_free + wanted < least ? least - n_free : wanted;
}

bool rm_pool_pauses(const struct rm_pool *p)
{
    return p->retry_at_ms > rm_pool_now(p);
}

/* Whether no new connection can be expected for now. */
static bool pool_is_refused(const struct rm_pool *p)
{
    return rm_pool_pauses(p) && p->patient == NULL;
}

static unsigned pool_count_ordinary_logins(const struct rm_pool *p)
{
    return p->n_opening - (p->patient != NULL);
}

bool rm_pool_has_room_for_trial(const struct rm_pool *p)
{
    return pool_count_ordinary_logins(p) == 0 && p->n_conns - p->n_opening <= p->options.connections;
}

void rm_pool_dial(struct rm_pool *p, enum rm_conn_purpose purpose, struct dial how)
{
    struct rm_conn *c = calloc(1, p->ops->conn_size);

    if (c == NULL) {
        pool_failed(p, "out of memory");
        return;
    }
    *c = (struct rm_conn){
        .pool = p, .state = RM_CONN_OPENING, .since_ms = rm_pool_now(p), .purpose = purpose, .fd = -1};
    c->dial = (struct dial){
        .has_several = p->ops->has_several_addresses, .arg = c, .pace = how.pace, .tries_all = how.tries_all};
    if (how.pace == DIAL_PATIENT)
        p->patient = c;
    c->dialed_ms = c->since_ms;
    c->login_number = ++p->n_logins;
    DL_APPEND(p->conns, c);
    p->n_conns++;
    p->n_opening++;
    p->ops->connect(c);
}

static void pool_open_conn(struct rm_pool *p, enum rm_conn_purpose purpose)
{
    rm_pool_dial(p, purpose, (struct dial){0});
}

static void pool_connect(struct rm_pool *p)
{
    unsigned wanted = pool_wanted(p);

    while (!rm_pool_pauses(p) && pool_count_ordinary_logins(p) < wanted &&
           pool_size(p) < p->options.connections) {
        /* Keep the new connection even if another one takes the work, or each short wait would cost a login. */
        pool_keep(p, pool_size(p) + 1);
        pool_open_conn(p, RM_FOR_WORK);
    }
    if (p->trials != NULL && rm_pool_has_room_for_trial(p))
        pool_open_conn(p, RM_FOR_OPERATOR);
}

/* Returns how many connections the pool has not needed within the idle timeout. */
static unsigned pool_count_surplus(const struct rm_pool *p, uint64_t now)
{
    unsigned n_needed = p->options.connections, n_open = 0;

    while (n_needed > 0 && p->keep_until_ms[n_needed] <= now)
        n_needed--;
    for (const struct rm_conn *c = p->conns; c != NULL; c = c->next)
        n_open += c->state != RM_CONN_OPENING && !c->broken && !c->is_retired;
    return n_open > n_needed ? n_open - n_needed : 0;
}

/* Closes the newest idle connections first, because the oldest get the probes, and so are known to work. */
static void pool_shrink(struct rm_pool *p, uint64_t now)
{
    unsigned n_surplus;

    if (p->options.idle_timeout_ms == 0 || p->conns == NULL)
        return;
    pool_note_need(p);
    if (p->outgoing != NULL || p->queue.waiting != NULL || p->queue.blockable != NULL)
        return;
    n_surplus = pool_count_surplus(p, now);
    for (struct rm_conn *c = p->conns->prev; n_surplus > 0 && c != p->conns; c = c->prev) {
        if (c->state == RM_CONN_IDLE && conn_is_free(c) && pool_count_free(p) > POOL_SPARE + p->ops->n_kept) {
            rm_conn_retire(c);
            n_surplus--;
        }
    }
}

/* Starts the branch if a session has logged in since it was queued, and otherwise opens one. That session ends
 * with the branch, so that the pool does not grow. */
static void pool_serve_login(struct rm_pool *p, struct rm_operation *op)
{
    bool exceeds_spare = pool_count_free(p) > POOL_SPARE;
    struct rm_conn *c = p->conns;

    while (c != NULL && (c->login_number <= op->n_earlier_logins || !conn_is_free(c)))
        c = c->next;
    if (c != NULL) {
        if (!exceeds_spare || !conn_offer(c, op))
            return;
        c->is_retired = c != p->outgoing;
        rm_queue_remove(&p->queue, op);
        rm_conn_start(c, op);
    } else if (pool_is_refused(p)) {
        op->wants_new_login = false;
        p->queue.n_wanting_login--;
    } else if (p->n_opening == 0) {
        if (pool_size(p) >= p->options.connections && exceeds_spare && (c = rm_pool_find_idle(p, NULL)) != NULL)
            rm_conn_lost(c, "replaced by a new session");
        if (pool_size(p) < p->options.connections)
            pool_open_conn(p, RM_FOR_WORK);
    }
}

/* Serves one branch at a time, because starting it can change the queue. */
static void pool_serve_logins(struct rm_pool *p)
{
    unsigned n_before = p->queue.n_wanting_login;
    struct rm_operation *op = p->queue.waiting;

    if (n_before == 0 || pool_room_for_branches(p) == 0)
        return;
    while (!op->wants_new_login)
        op = op->next;
    pool_serve_login(p, op);
    if (p->queue.n_wanting_login < n_before)
        pool_kick(p);
}

static struct rm_conn *pool_broken(const struct rm_pool *p)
{
    struct rm_conn *c = p->conns;

    while (c != NULL && (!c->broken || rm_cancel_holds(c)))
        c = c->next;
    return c;
}

static void pool_dispatch(uv_timer_t *timer)
{
    struct rm_pool *p = timer->data;
    struct rm_conn *c;

    pool_drop_rejected(p);
    while ((c = pool_broken(p)) != NULL) {
        char why[TEXT_LIMIT + 1];

        rm_silence_explain(c, why);
        rm_conn_lost(c, why);
    }
    pool_drop_at_gate(p);
    pool_serve_logins(p);
    pool_start_operations(p);
    if (!p->up && rm_pool_pauses(p))
        rm_queue_reject_all(&p->queue, TX_EUNREACHABLE);
    pool_connect(p);
    if (p->queue.rejected != NULL)
        pool_kick(p);
}

/* Starting afresh */

struct rm_conn *rm_pool_first_open(const struct rm_pool *p)
{
    struct rm_conn *c = p->conns;

    while (c != NULL && c->state == RM_CONN_OPENING)
        c = c->next;
    return c;
}

void rm_pool_reset(struct rm_pool *p, const char *why)
{
    struct rm_conn *c;

    snprintf(p->error, sizeof p->error, "%s", why);
    pool_report(p, p->error);
    while ((c = rm_pool_first_open(p)) != NULL)
        rm_conn_lost(c, p->error);
    rm_queue_reject_short(&p->queue, TX_EUNREACHABLE);
    pool_kick(p);
}

void rm_pool_resume(struct rm *rm)
{
    pool_kick((struct rm_pool *)rm);
}

/* Keeps one connection for now, because on a full server another client would take its slot. */
void rm_pool_reconnect(struct rm *rm)
{
    struct rm_pool *p = (struct rm_pool *)rm;

    for (struct rm_conn *c = p->conns; c != NULL; c = c->next) {
        if (p->outgoing == NULL && conn_is_free(c))
            p->outgoing = c;
        else if (c != p->outgoing)
            rm_conn_retire(c);
    }
    p->uses_outgoing = false;
    p->retry_at_ms = 0;
    pool_kick(p);
}

/* The tick */

/* While the server refuses logins, fails the operations that depend on a new connection, so that their callers
 * learn the reason. A branch goes on waiting for a connection that is in use. */
static void pool_reject_refused(struct rm_pool *p, uint64_t now)
{
    struct rm_queue *q = &p->queue;
    unsigned n_free = pool_count_free(p);

    if (!pool_is_refused(p) || n_free > POOL_SPARE || now < RM_REFUSED_WAIT_MS)
        return;
    rm_queue_reject_old(q, &q->blockable, now - RM_REFUSED_WAIT_MS, TX_EUNREACHABLE);
    if (p->n_conns - p->n_opening == n_free)
        rm_queue_reject_old(q, &q->waiting, now - RM_REFUSED_WAIT_MS, TX_EUNREACHABLE);
    if (n_free == 0)
        rm_queue_reject_old(q, &q->short_ops, now - RM_REFUSED_WAIT_MS, TX_EUNREACHABLE);
}

static void pool_tick(uv_timer_t *timer)
{
    struct rm_pool *p = timer->data;
    struct rm_queue *q = &p->queue;
    uint64_t now = rm_pool_now(p);

    rm_silence_watch(p, now);
    while (p->ops->wait_ms != 0 && q->waiting != NULL && now - q->waiting->queued_ms >= p->ops->wait_ms)
        rm_queue_reject(q, q->waiting, p->reported && !p->up ? TX_EUNREACHABLE : TX_EBUSY);
    pool_reject_refused(p, now);
    pool_shrink(p, now);
    pool_end_trials(p, now, RM_UNKNOWN);
    rm_cancel_tick(p);
    p->ops->tick(p);
    pool_kick(p);
}

/* Opening and closing */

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
    pool_end_trials(p, UINT64_MAX, RM_UNKNOWN);
    while (p->conns != NULL)
        rm_conn_lost(p->conns, "the agent stops");
    rm_queue_reject_all(&p->queue, TX_EUNREACHABLE);
    pool_drop_rejected(p);
    rm_cancel_tick(p);
    uv_timer_stop(&p->kick);
    uv_timer_start(&p->tick, pool_wait_closed, 0, 10);
}
