/* rm_queue: see rm_queue.h. */
#include "participant/rm/rm_queue.h"

#include <stddef.h>
#include <utlist.h>

#include "libtx/shared/util/err.h"

static void queue_add_rejected(struct rm_queue *q, struct rm_job *job, int code)
{
    job->code = code;
    DL_APPEND(q->rejected, job);
}

/* Queues a short job. Jobs with `first` set go ahead of the others, in the order of their arrival. */
static void queue_add_finishing(struct rm_queue *q, struct rm_job *job)
{
    q->n_finishing++;
    if (!job->first) {
        DL_APPEND(q->finishing, job);
        return;
    }
    if (q->last_urgent == NULL)
        DL_PREPEND(q->finishing, job);
    else
        DL_APPEND_ELEM(q->finishing, q->last_urgent, job);
    q->last_urgent = job;
}

void rm_queue_add(struct rm_queue *q, struct rm_job *job)
{
    if (!job->is_long_running) {
        queue_add_finishing(q, job);
    } else if (q->n_waiting == RM_WAITING_LIMIT) {
        queue_add_rejected(q, job, TX_EBUSY);
    } else {
        DL_APPEND(q->waiting, job);
        q->n_waiting++;
    }
}

/* `waiting` and `finishing` take turns, so that recovery and applications cannot starve each other. */
struct rm_job *rm_queue_next(const struct rm_queue *q, bool may_hold)
{
    struct rm_job *work = may_hold ? q->waiting : NULL;

    return q->finishing == NULL || (work != NULL && q->works_turn) ? work : q->finishing;
}

void rm_queue_remove(struct rm_queue *q, struct rm_job *job)
{
    if (job->is_long_running) {
        DL_DELETE(q->waiting, job);
        q->n_waiting--;
        return;
    }
    DL_DELETE(q->finishing, job);
    q->n_finishing--;
    if (q->last_urgent == job)
        q->last_urgent = NULL;
}

void rm_queue_reject(struct rm_queue *q, struct rm_job *job, int code)
{
    rm_queue_remove(q, job);
    queue_add_rejected(q, job, code);
}

void rm_queue_reject_all(struct rm_queue *q, int code)
{
    while (q->finishing != NULL)
        rm_queue_reject(q, q->finishing, code);
    while (q->waiting != NULL)
        rm_queue_reject(q, q->waiting, code);
}

struct rm_job *rm_queue_take_rejected(struct rm_queue *q)
{
    struct rm_job *job = q->rejected;

    if (job != NULL)
        DL_DELETE(q->rejected, job);
    return job;
}
