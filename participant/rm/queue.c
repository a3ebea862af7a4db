/* queue: orders the waiting operations, and sets the rejected ones aside. */
#include "participant/rm/queue.h"

#include <stddef.h>
#include <utlist.h>

#include "libtx/libtx.h"

static void queue_add_rejected(struct rm_queue *q, struct rm_operation *op, int code)
{
    op->code = code;
    DL_APPEND(q->rejected, op);
}

/* Queues a short operation. Those with `first` set go ahead of the others, in order of arrival. */
static void queue_add_short(struct rm_queue *q, struct rm_operation *op)
{
    q->n_short++;
    if (!op->first) {
        DL_APPEND(q->short_ops, op);
        return;
    }
    if (q->last_urgent == NULL)
        DL_PREPEND(q->short_ops, op);
    else
        DL_APPEND_ELEM(q->short_ops, q->last_urgent, op);
    q->last_urgent = op;
}

void rm_queue_add(struct rm_queue *q, struct rm_operation *op)
{
    if (op->may_wait) {
        DL_APPEND(q->blockable, op);
    } else if (!op->is_long_running) {
        queue_add_short(q, op);
    } else if (q->n_waiting == RM_WAITING_LIMIT) {
        queue_add_rejected(q, op, TX_EBUSY);
    } else {
        DL_APPEND(q->waiting, op);
        q->n_waiting++;
        q->n_wanting_login += op->wants_new_login;
    }
}

struct rm_operation *rm_queue_next(const struct rm_queue *q, bool allows_long)
{
    struct rm_operation *long_op = allows_long ? q->waiting : NULL;

    while (long_op != NULL && long_op->wants_new_login)
        long_op = long_op->next;
    return q->short_ops == NULL || (long_op != NULL && q->is_long_next) ? long_op : q->short_ops;
}

void rm_queue_remove(struct rm_queue *q, struct rm_operation *op)
{
    if (op->may_wait) {
        DL_DELETE(q->blockable, op);
        return;
    }
    if (op->is_long_running) {
        DL_DELETE(q->waiting, op);
        q->n_waiting--;
        q->n_wanting_login -= op->wants_new_login;
        return;
    }
    DL_DELETE(q->short_ops, op);
    q->n_short--;
    if (q->last_urgent == op)
        q->last_urgent = NULL;
}

void rm_queue_reject(struct rm_queue *q, struct rm_operation *op, int code)
{
    rm_queue_remove(q, op);
    queue_add_rejected(q, op, code);
}

void rm_queue_reject_old(struct rm_queue *q, struct rm_operation *const *list, uint64_t until_ms, int code)
{
    while (*list != NULL && (*list)->queued_ms <= until_ms)
        rm_queue_reject(q, *list, code);
}

void rm_queue_reject_short(struct rm_queue *q, int code)
{
    rm_queue_reject_old(q, &q->short_ops, UINT64_MAX, code);
    rm_queue_reject_old(q, &q->blockable, UINT64_MAX, code);
}

void rm_queue_reject_all(struct rm_queue *q, int code)
{
    rm_queue_reject_short(q, code);
    while (q->waiting != NULL)
        rm_queue_reject(q, q->waiting, code);
}

struct rm_operation *rm_queue_take_rejected(struct rm_queue *q)
{
    struct rm_operation *op = q->rejected;

    if (op != NULL)
        DL_DELETE(q->rejected, op);
    return op;
}
