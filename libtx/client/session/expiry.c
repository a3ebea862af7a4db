/* expiry: runs the timer's thread, and the threads that cancel statements. */
#include "libtx/client/session/expiry.h"

#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>
#include <utlist.h>

#include "libtx/shared/util/clock.h"
#include "libtx/shared/util/err.h"
#include "libtx/shared/util/standard_fds.h"
#include "libtx/shared/util/thread.h"

enum { CUTOFF_LEAST_MS = 200 };

struct expiry_target {
    struct expiry_target *next;
    int socket; /* a duplicate, because the driver may close its own descriptor at any time */
    const struct expiry_canceller *canceller;
    void *data;           /* NULL: there is no canceller */
    atomic_uint n_owners; /* the entry, and each thread that is cancelling */
};

static void target_release(struct expiry_target *target)
{
    if (--target->n_owners > 0)
        return;
    if (target->data != NULL)
        target->canceller->release(target->data);
    free(target);
}

static void *target_run_cancel(void *arg)
{
    struct expiry_target *target = arg;

    target->canceller->cancel(target->data);
    target_release(target);
    return NULL;
}

/* Gives each request its own thread, so that a hung server does not delay freeing the other locks. */
static void target_cancel(struct expiry_target *target)
{
    pthread_t thread;

    target->n_owners++;
    if (thread_start(&thread, target_run_cancel, target) == 0)
        pthread_detach(thread);
    else
        target->n_owners--;
}

/* Cancels again after the cut, because a server does not notice it while a statement runs. */
static void expiry_ring(struct expiry *x, uint64_t now)
{
    open_txns_interrupt(x->listed, "rolled back: the transaction has exceeded its timeout or deadline");
    for (struct expiry_target *target = x->targets; target != NULL; target = target->next) {
        if (x->has_expired)
            (void)shutdown(target->socket, SHUT_RDWR);
        if (target->data != NULL)
            target_cancel(target);
    }
    x->due_ms = x->has_expired ? UINT64_MAX : now + x->grace_ms;
    x->has_expired = true;
}

static void *expiry_timer_run(void *arg)
{
    struct expiry_timer *timer = arg;

    pthread_mutex_lock(&timer->mutex);
    while (!timer->is_closing) {
        uint64_t now = clock_now_ms();

        /* Keep the planned time even if its entry has stopped. Later entries then need not wake the thread. */
        if (timer->wake_ms <= now)
            timer->wake_ms = UINT64_MAX;
        for (struct expiry *x = timer->entries; x != NULL; x = x->next) {
            if (x->due_ms <= now)
                expiry_ring(x, now);
            timer->wake_ms = MIN(timer->wake_ms, x->due_ms);
        }
        for (struct expiry_cutoff *c = timer->cutoffs; c != NULL; c = c->next) {
            if (c->due_ms <= now) {
                (void)shutdown(c->socket, SHUT_RDWR);
                c->due_ms = UINT64_MAX;
            }
            timer->wake_ms = MIN(timer->wake_ms, c->due_ms);
        }
        thread_wait_until(&timer->changed, &timer->mutex, timer->wake_ms);
    }
    pthread_mutex_unlock(&timer->mutex);
    return NULL;
}

void expiry_timer_init(struct expiry_timer *timer)
{
    pthread_mutex_init(&timer->mutex, NULL);
    thread_init_condition(&timer->changed);
    timer->wake_ms = UINT64_MAX;
}

void expiry_timer_release(struct expiry_timer *timer)
{
    pthread_mutex_lock(&timer->mutex);
    timer->is_closing = true;
    pthread_cond_broadcast(&timer->changed);
    pthread_mutex_unlock(&timer->mutex);
    if (timer->has_thread)
        pthread_join(timer->thread, NULL);
    pthread_cond_destroy(&timer->changed);
    pthread_mutex_destroy(&timer->mutex);
}

/* Returns whether the thread runs. The caller holds the mutex. */
static bool expiry_timer_start(struct expiry_timer *timer)
{
    if (!timer->has_thread)
        timer->has_thread = thread_start(&timer->thread, expiry_timer_run, timer) == 0;
    return timer->has_thread;
}

/* The caller holds the mutex. */
static void expiry_timer_wake_by(struct expiry_timer *timer, uint64_t due_ms)
{
    if (due_ms >= timer->wake_ms)
        return;
    timer->wake_ms = due_ms;
    pthread_cond_broadcast(&timer->changed);
}

/* The caller holds the mutex. */
static void expiry_plan(struct expiry *x, uint64_t due_ms)
{
    x->due_ms = due_ms;
    expiry_timer_wake_by(x->timer, x->due_ms);
}

int expiry_start(struct expiry *x, struct expiry_timer *timer, struct open_txn_entry *listed, uint64_t due_ms,
                 uint32_t grace_ms, struct tx_error *e)
{
    open_txns_allow_interrupt(listed);
    pthread_mutex_lock(&timer->mutex);
    if (expiry_timer_start(timer)) {
        *x = (struct expiry){.timer = timer, .listed = listed, .grace_ms = grace_ms};
        DL_APPEND(timer->entries, x);
        expiry_plan(x, due_ms);
    }
    pthread_mutex_unlock(&timer->mutex);
    return x->timer != NULL ? TX_OK : err_set(e, TX_ENOMEM, "cannot start a thread");
}

void expiry_move(struct expiry *x, uint64_t due_ms)
{
    if (x->timer == NULL)
        return;
    pthread_mutex_lock(&x->timer->mutex);
    if (!x->has_expired)
        expiry_plan(x, due_ms);
    pthread_mutex_unlock(&x->timer->mutex);
}

int expiry_add(struct expiry *x, int socket, struct tx_error *e)
{
    struct expiry_target *target = malloc(sizeof *target);
    int duplicate = target != NULL ? fcntl(socket, F_DUPFD_CLOEXEC, STANDARD_FDS) : -1;

    if (duplicate < 0) {
        free(target);
        return err_set(e, TX_ENOMEM, "out of memory or file descriptors");
    }
    *target = (struct expiry_target){.socket = duplicate, .n_owners = 1};
    pthread_mutex_lock(&x->timer->mutex);
    target->next = x->targets;
    x->targets = target;
    if (x->due_ms == UINT64_MAX)
        (void)shutdown(duplicate, SHUT_RDWR);
    pthread_mutex_unlock(&x->timer->mutex);
    return TX_OK;
}

void expiry_set_canceller(struct expiry *x, const struct expiry_canceller *canceller, void *data)
{
    pthread_mutex_lock(&x->timer->mutex);
    x->targets->canceller = canceller;
    x->targets->data = data;
    pthread_mutex_unlock(&x->timer->mutex);
}

void expiry_stop(struct expiry *x)
{
    uint64_t until_ms;

    if (x->timer == NULL)
        return;
    pthread_mutex_lock(&x->timer->mutex);
    DL_DELETE(x->timer->entries, x);
    pthread_mutex_unlock(&x->timer->mutex);
    x->timer = NULL;
    until_ms = clock_now_ms() + x->grace_ms;
    while (x->targets != NULL) {
        struct expiry_target *target = x->targets;

        while (target->n_owners > 1 && clock_now_ms() < until_ms)
            (void)poll(NULL, 0, 1);
        if (target->n_owners > 1)
            (void)shutdown(target->socket, SHUT_RDWR);
        x->targets = target->next;
        close(target->socket);
        target_release(target);
    }
}

void expiry_start_cutoff(struct expiry_cutoff *c, struct expiry_timer *timer, int socket, uint64_t deadline_ms)
{
    uint64_t earliest_ms = clock_now_ms() + CUTOFF_LEAST_MS;

    *c = (struct expiry_cutoff){.timer = timer,
                                .socket = fcntl(socket, F_DUPFD_CLOEXEC, STANDARD_FDS),
                                .due_ms = MAX(deadline_ms, earliest_ms)};
    if (c->socket < 0)
        return;
    c->cancel_state = thread_block_cancel();
    pthread_mutex_lock(&timer->mutex);
    DL_APPEND(timer->cutoffs, c);
    if (expiry_timer_start(timer))
        expiry_timer_wake_by(timer, c->due_ms);
    pthread_mutex_unlock(&timer->mutex);
}

bool expiry_end_cutoff(struct expiry_cutoff *c)
{
    if (c->socket < 0)
        return false;
    pthread_mutex_lock(&c->timer->mutex);
    DL_DELETE(c->timer->cutoffs, c);
    pthread_mutex_unlock(&c->timer->mutex);
    close(c->socket);
    thread_restore_cancel(c->cancel_state);
    return c->due_ms == UINT64_MAX;
}
