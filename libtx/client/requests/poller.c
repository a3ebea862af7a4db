/* poller: the thread that polls for step-wise callers, and the descriptors on which they sleep. */
#include "libtx/client/requests/poller.h"

#include <assert.h>
#include <errno.h>
#include <unistd.h>

#include "libtx/client/requests/reader.h"
#include "libtx/client/requests/rpc_internal.h"
#include "libtx/shared/util/thread.h"

/* The thread is an ordinary waiter without RPCs, so it shares the polling with threads in rpcs_wait(). */
static void *poller_run(void *arg)
{
    struct waiter *w = arg;

    while (!w->rpcs->is_closing)
        rpcs_wait(w->rpcs, w, NULL, 0, UINT64_MAX);
    return NULL;
}

/* The caller must hold the mutex. */
static bool poller_start(struct rpcs *cs)
{
    if (cs->background != NULL)
        return true;
    cs->background = waiter_new(cs);
    if (cs->background != NULL && thread_start(&cs->background_thread, poller_run, cs->background) == 0)
        return true;
    waiter_free(cs->background);
    cs->background = NULL;
    return false;
}

void poller_stop(struct rpcs *cs)
{
    if (cs->background == NULL)
        return;
    cs->is_closing = true;
    poller_wake(cs->background);
    pthread_join(cs->background_thread, NULL);
    waiter_free(cs->background);
    cs->background = NULL;
}

/* The caller must hold the mutex. */
static struct waiter *poller_find_waiter(struct rpcs *cs)
{
    struct waiter *w = cs->n_external == 0 ? reader_get(cs) : NULL;

    if (w != NULL)
        return w;
    reader_recall(cs);
    w = TAILQ_FIRST(&cs->idle_external);
    if (w != NULL)
        TAILQ_REMOVE(&cs->idle_external, w, link);
    else if ((w = waiter_new(cs)) != NULL)
        w->is_external = true;
    return w;
}

struct waiter *poller_take_waiter(struct rpcs *cs)
{
    struct waiter *w;

    rpcs_lock(cs);
    w = poller_start(cs) ? poller_find_waiter(cs) : NULL;
    cs->n_external += w != NULL;
    rpcs_unlock(cs);
    return w;
}

void poller_give_waiter(struct waiter *w)
{
    struct rpcs *cs = w->rpcs;

    poller_resume(w);
    rpcs_lock(cs);
    (void)commit_delay_remove(&w->committer);
    cs->n_external--;
    if (!w->is_reader)
        TAILQ_INSERT_HEAD(&cs->idle_external, w, link);
    rpcs_unlock(cs);
}

int poller_fd(const struct waiter *w)
{
    return w->is_reader ? w->rpcs->reader_fd : w->fd;
}

bool poller_park(struct waiter *w)
{
    bool is_parked;

    rpcs_lock(w->rpcs);
    is_parked = w->asleep = !w->woken;
    if (is_parked && w->is_reader)
        reader_watch(w->rpcs, clock_now_ms());
    rpcs_unlock(w->rpcs);
    return is_parked;
}

/* Takes the reader's messages. The thread repairs a broken connection. The caller must hold the mutex. */
static void poller_read(struct rpcs *cs)
{
    for (size_t i = 0; i < cs->n_servers; i++) {
        struct rpc_server *server = cs->servers[i];

        if (!reader_unwatch(cs, server))
            continue;
        rpcs_receive(cs, server, clock_now_ms());
        if (!channel_connected(&server->channel) || !server->known.seen.open) {
            reader_recall(cs);
            waiter_poll_again(cs);
        }
    }
}

void poller_resume(struct waiter *w)
{
    bool is_readable;
    uint64_t count;

    rpcs_lock(w->rpcs);
    is_readable = w->to_wake;
    w->asleep = false;
    if (w->is_reader)
        poller_read(w->rpcs);
    w->to_wake = w->woken = false;
    rpcs_unlock(w->rpcs);
    if (is_readable && read(w->fd, &count, sizeof count) < 0)
        assert(errno == EAGAIN); /* the caller has read it */
}

void poller_wake(struct waiter *w)
{
    struct rpcs *cs = w->rpcs;

    rpcs_lock(cs);
    waiter_wake(w);
    rpcs_unlock(cs);
}
