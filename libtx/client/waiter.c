/* waiter: the clock, the mutex, and how one thread wakes another; see servers_internal.h. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include "libtx/client/servers_internal.h"

uint64_t call_now_ms(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

/* the mutex */

void calls_lock(struct calls *cs)
{
    pthread_mutex_lock(&cs->mutex);
}

static void rouse(int fd)
{
    uint64_t one = 1;

    if (write(fd, &one, sizeof one) < 0)
        assert(errno == EAGAIN); /* the counter is full, so the descriptor is readable anyway */
}

void calls_unlock(struct calls *cs)
{
    int fds[ROUSED_MOST];
    size_t n = cs->n_roused;

    memcpy(fds, cs->roused, n * sizeof *fds);
    cs->n_roused = 0;
    pthread_mutex_unlock(&cs->mutex);
    for (size_t i = 0; i < n; i++)
        rouse(fds[i]);
}

/* waiters */

/* The thread may wake up by itself before this notification arrives. That costs one needless wake-up. */
void waiter_interrupt_sleep(struct waiter *w)
{
    struct calls *cs = w->calls;

    if (!w->asleep || w->roused)
        return;
    w->roused = true;
    if (cs->n_roused < ROUSED_MOST)
        cs->roused[cs->n_roused++] = w->fd;
    else
        rouse(w->fd);
}

void waiter_wake(struct waiter *w)
{
    if (w == NULL)
        return;
    w->woken = true;
    waiter_interrupt_sleep(w);
}

struct waiter *calls_waiter_take(struct calls *cs)
{
    struct waiter *w;

    calls_lock(cs);
    w = TAILQ_FIRST(&cs->idle);
    if (w != NULL)
        TAILQ_REMOVE(&cs->idle, w, link);
    calls_unlock(cs);
    if (w != NULL)
        return w;
    w = calloc(1, sizeof *w);
    if (w == NULL)
        return NULL;
    w->calls = cs;
    w->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (w->fd < 0) {
        free(w);
        return NULL;
    }
    return w;
}

void calls_waiter_give(struct calls *cs, struct waiter *w)
{
    if (w == NULL)
        return;
    calls_lock(cs);
    w->woken = false;
    (void)commit_delay_remove(&w->committer);
    TAILQ_INSERT_HEAD(&cs->idle, w, link);
    calls_unlock(cs);
}

void waiter_poll_again(struct calls *cs)
{
    if (cs->poller != NULL)
        waiter_interrupt_sleep(cs->poller);
}

void waiters_free(struct waiters *idle)
{
    struct waiter *w;

    while ((w = TAILQ_FIRST(idle)) != NULL) {
        TAILQ_REMOVE(idle, w, link);
        close(w->fd);
        free(w);
    }
}
