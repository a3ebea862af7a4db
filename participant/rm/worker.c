/* worker: starts a thread, and passes control between it and the loop; see worker.h. */
#include "participant/rm/worker.h"

#include <malloc.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "libtx/shared/util/invariant.h"
#include "libtx/shared/util/memory.h"
#include "libtx/shared/util/thread.h"

enum { WORKER_STACK_BYTES = 1 << 20 };

struct rm_worker {
    uv_async_t wakeup; /* must be first, because it is cast to this struct */
    const struct rm_worker_ops *ops;
    void *arg;
    pthread_t thread;
    int start_errno;
    uv_sem_t resumed;
    atomic_bool has_ended; /* the thread stores it before each wakeup, which also publishes its other data */
};

static unsigned n_busy, n_cancels;

static void worker_wake_loop(struct rm_worker *w, bool has_ended)
{
    w->has_ended = has_ended;
    uv_async_send(&w->wakeup);
}

static void *worker_run(void *arg)
{
    struct rm_worker *w = arg;

    w->ops->run(w, w->arg);
    worker_wake_loop(w, true);
    return NULL;
}

static void worker_closed(uv_handle_t *wakeup)
{
    struct rm_worker *w = (struct rm_worker *)wakeup;
    char error[192];

    if (w->start_errno != 0)
        snprintf(error, sizeof error, "cannot start a thread: %s; raise the agent's limit of tasks (TasksMax)",
                 strerror(w->start_errno));
    n_busy--;
    n_cancels -= w->ops->is_cancel;
    w->ops->done(w->arg, w->start_errno != 0 ? error : NULL);
    uv_sem_destroy(&w->resumed);
    free(w);
}

static void worker_join(struct rm_worker *w)
{
    pthread_join(w->thread, NULL);
    uv_close((uv_handle_t *)&w->wakeup, worker_closed);
}

static void worker_woke(uv_async_t *wakeup)
{
    struct rm_worker *w = (struct rm_worker *)wakeup;

    if (w->has_ended) {
        worker_join(w);
        return;
    }
    n_busy--;
    w->ops->paused(w->arg);
}

void rm_worker_start(uv_loop_t *loop, const struct rm_worker_ops *ops, void *arg)
{
    struct rm_worker *w = memory_require(1, sizeof *w, "a thread");

    w->ops = ops;
    w->arg = arg;
    if (uv_sem_init(&w->resumed, 0) != 0 || uv_async_init(loop, &w->wakeup, worker_woke) != 0)
        invariant_abort("a semaphore and a wakeup need no resources", __func__);
    n_busy++;
    n_cancels += ops->is_cancel;
    w->start_errno = thread_start(&w->thread, worker_run, w);
    if (w->start_errno != 0)
        uv_close((uv_handle_t *)&w->wakeup, worker_closed);
}

void rm_worker_pause(struct rm_worker *w)
{
    worker_wake_loop(w, false);
    uv_sem_wait(&w->resumed);
}

void rm_worker_resume(struct rm_worker *w)
{
    n_busy++;
    uv_sem_post(&w->resumed);
}

void rm_worker_finish(struct rm_worker *w)
{
    rm_worker_resume(w);
    worker_join(w);
}

unsigned rm_worker_count_busy(void)
{
    return n_busy;
}

unsigned rm_worker_count_cancels(void)
{
    return n_cancels;
}

void rm_worker_limit_memory(void)
{
    pthread_attr_t attributes;

    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, WORKER_STACK_BYTES);
    pthread_setattr_default_np(&attributes);
    pthread_attr_destroy(&attributes);
#ifdef M_ARENA_MAX
    /* A connection's buffers grow in the arena of its login, and malloc_trim() shortens only the main arena. */
    mallopt(M_ARENA_MAX, 1);
#endif
}
