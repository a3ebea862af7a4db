/* waiter: the mutex, and how one thread wakes another; see servers_internal.h. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "libtx/client/requests/servers_internal.h"
#include "libtx/shared/util/standard_fds.h"
#include "libtx/shared/util/thread.h"

/* the mutex */

void rpcs_lock(struct rpcs *cs)
{
    pthread_mutex_lock(&cs->mutex);
}

static void wake(int fd)
{
    uint64_t one = 1;

    if (write(fd, &one, sizeof one) < 0)
        assert(errno == EAGAIN); /* the counter is full, so the descriptor is readable anyway */
}

void rpcs_unlock(struct rpcs *cs)
{
    int fds[WAKE_LIMIT];
    size_t n = cs->n_to_wake;

    memcpy(fds, cs->to_wake, n * sizeof *fds);
    cs->n_to_wake = 0;
    pthread_mutex_unlock(&cs->mutex);
    for (size_t i = 0; i < n; i++)
        wake(fds[i]);
}

/* waiters */

/* The thread may wake up by itself before this notification arrives. That costs one needless wake-up. An
 * external waiter is notified at once, because nobody would reset a descriptor that became readable later. */
void waiter_interrupt_sleep(struct waiter *w)
{
    struct rpcs *cs = w->rpcs;

    if (!w->asleep || w->to_wake)
        return;
    w->to_wake = true;
    if (!w->is_external && cs->n_to_wake < WAKE_LIMIT)
        cs->to_wake[cs->n_to_wake++] = w->fd;
    else
        wake(w->fd);
}

void waiter_wake(struct waiter *w)
{
    if (w == NULL)
        return;
    w->woken = true;
    waiter_interrupt_sleep(w);
}

struct waiter *waiter_new(struct rpcs *cs)
{
    struct waiter *w = calloc(1, sizeof *w);

    if (w == NULL)
        return NULL;
    w->rpcs = cs;
    standard_fds_reserve();
    w->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (w->fd < 0) {
        free(w);
        return NULL;
    }
    return w;
}

void waiter_free(struct waiter *w)
{
    if (w != NULL)
        close(w->fd);
    free(w);
}

struct waiter *rpcs_waiter_take(struct rpcs *cs)
{
    int cancel_state = thread_block_cancel();
    struct waiter *w;

    rpcs_lock(cs);
    w = TAILQ_FIRST(&cs->idle);
    if (w != NULL)
        TAILQ_REMOVE(&cs->idle, w, link);
    rpcs_unlock(cs);
    w = w != NULL ? w : waiter_new(cs);
    if (w != NULL)
        w->cancel_state = cancel_state;
    else
        thread_restore_cancel(cancel_state);
    return w;
}

void rpcs_waiter_give(struct rpcs *cs, struct waiter *w)
{
    int cancel_state;

    if (w == NULL)
        return;
    cancel_state = w->cancel_state;
    rpcs_lock(cs);
    w->woken = false;
    (void)commit_delay_remove(&w->committer);
    TAILQ_INSERT_HEAD(&cs->idle, w, link);
    rpcs_unlock(cs);
    thread_restore_cancel(cancel_state);
}

void waiter_poll_again(struct rpcs *cs)
{
    if (cs->poller != NULL)
        waiter_interrupt_sleep(cs->poller);
}

void waiters_free(struct waiters *idle)
{
    struct waiter *w;

    while ((w = TAILQ_FIRST(idle)) != NULL) {
        TAILQ_REMOVE(idle, w, link);
        waiter_free(w);
    }
}
