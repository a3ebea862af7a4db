/* Checks that a pool's counters and pointers agree with its lists. The checks run after the calls by which a
 * driver changes a connection or the queue, and at each tick. The rule of the spare connection is checked
 * before each operation starts, because a spare may break at any time afterwards. */
#include "participant/rm/gate.h"
#include "participant/rm/login.h"
#include "participant/rm/pool_internal.h"
#include "tests/invariants/invariants.h"

static void check_connection(const struct rm_conn *c)
{
    MUST_HOLD((c->op != NULL) == (c->state == RM_CONN_WORKING));
    MUST_HOLD(c->state == RM_CONN_OPENING || (c->login == NULL && !c->awaits_name));
    MUST_HOLD(!c->awaits_name || c->login == NULL);
    MUST_HOLD((c == c->pool->patient) == (c->dial.pace == DIAL_PATIENT));
    MUST_HOLD(c != c->pool->patient || c->state == RM_CONN_OPENING);
    MUST_HOLD(c != c->pool->outgoing || (c->state != RM_CONN_OPENING && !c->is_retired));
    MUST_HOLD(c != c->pool->in_reserve || c->state == RM_CONN_WORKING);
    MUST_HOLD(c->state != RM_CONN_IDLE || !c->is_retired || c->broken);
}

static void check_queue(const struct rm_queue *q)
{
    unsigned n_waiting = 0, n_wanting_login = 0, n_short = 0;

    for (const struct rm_operation *op = q->waiting; op != NULL; op = op->next) {
        n_waiting++;
        n_wanting_login += op->wants_new_login;
    }
    for (const struct rm_operation *op = q->short_ops; op != NULL; op = op->next)
        n_short++;
    MUST_HOLD(q->n_waiting == n_waiting);
    MUST_HOLD(q->n_wanting_login == n_wanting_login);
    MUST_HOLD(q->n_short == n_short);
}

static void check_pool(const struct rm_pool *p)
{
    static size_t n_skipped;
    unsigned n_conns = 0, n_opening = 0, n_in_branch = 0;
    int n_dangling = (p->patient != NULL) + (p->outgoing != NULL) + (p->in_reserve != NULL);

    if (!invariants_are_due(&n_skipped, p->n_conns + p->queue.n_waiting + p->queue.n_short))
        return;
    for (const struct rm_conn *c = p->conns; c != NULL; c = c->next) {
        MUST_HOLD(c->pool == p);
        check_connection(c);
        n_conns++;
        n_opening += c->state == RM_CONN_OPENING;
        n_in_branch += c->state == RM_CONN_PARKED || (c->op != NULL && c->op->is_long_running);
        n_dangling -= (c == p->patient) + (c == p->outgoing) + (c == p->in_reserve);
    }
    MUST_HOLD(p->n_conns == n_conns);
    MUST_HOLD(p->n_opening == n_opening);
    MUST_HOLD(p->n_in_branch == n_in_branch);
    MUST_HOLD(n_dangling == 0);
    MUST_HOLD(p->n_abandoned_logins <= p->n_login_threads && p->n_login_threads <= p->open_handles);
    MUST_HOLD(p->n_login_threads <= RM_LOGIN_OWN_THREADS + RM_LOGIN_SHARED_THREADS);
    check_queue(&p->queue);
}

static bool may_wait_for_lock(const struct rm_operation *op)
{
    return op != NULL && (op->is_long_running || op->may_wait);
}

/* Whether the connection could finish a prepared branch, now or after an operation that waits for no lock. */
static bool can_finish_branch(const struct rm_conn *c)
{
    if (c->state == RM_CONN_OPENING || c->state == RM_CONN_PARKED || c->broken || c->is_retired)
        return false;
    return !may_wait_for_lock(c->op) && (c != c->pool->outgoing || c->pool->uses_outgoing);
}

/* ◆ of pool.h, for an operation that is about to take a free connection. */
static void check_spare(const struct rm_pool *p, const struct rm_operation *op)
{
    unsigned n_free = 0;

    if (!may_wait_for_lock(op))
        return;
    for (const struct rm_conn *c = p->conns; c != NULL; c = c->next)
        n_free += can_finish_branch(c);
    MUST_HOLD(n_free >= 2); /* its own, and the spare */
    MUST_HOLD(!op->is_long_running || p->n_in_branch + RM_RESERVED < p->options.connections);
}

__typeof__(rm_queue_remove) __real_rm_queue_remove, __wrap_rm_queue_remove;
__typeof__(rm_conn_start) __real_rm_conn_start, __wrap_rm_conn_start;

/* The linker cannot wrap the pool's own calls of rm_conn_start(). But the pool takes an operation from its
 * queue only to start it, or because the gate refuses it. */
void __wrap_rm_queue_remove(struct rm_queue *q, struct rm_operation *op)
{
    const struct rm_pool *p = (const void *)((const char *)q - offsetof(struct rm_pool, queue));

    if (!op->is_long_running || rm_gate_refusal(p->options.gate, rm_pool_now(p) - op->queued_ms) == NULL)
        check_spare(p, op);
    __real_rm_queue_remove(q, op);
}

void __wrap_rm_conn_start(struct rm_conn *c, struct rm_operation *op)
{
    if (c->state != RM_CONN_PARKED)
        check_spare(c->pool, op);
    __real_rm_conn_start(c, op);
}

/* Like CHECK_AFTER_VOID(), for a function that may free its connection `c`. */
#define CHECK_POOL_AFTER(name, parameters, arguments) \
    __typeof__(name) __real_##name, __wrap_##name;    \
    void __wrap_##name parameters                     \
    {                                                 \
        const struct rm_pool *p = c->pool;            \
        __real_##name arguments;                      \
        check_pool(p);                                \
    }

CHECK_POOL_AFTER(rm_conn_ready, (struct rm_conn * c), (c))
CHECK_POOL_AFTER(rm_conn_enter, (struct rm_conn * c, enum rm_conn_state state), (c, state))
CHECK_POOL_AFTER(rm_conn_lost, (struct rm_conn * c, const char *why), (c, why))
CHECK_AFTER_VOID(rm_pool_submit, (struct rm_pool * p, struct rm_operation *op), (p, op), check_pool(p))
CHECK_AFTER_VOID(rm_silence_watch, (struct rm_pool * p, uint64_t now), (p, now), check_pool(p))
