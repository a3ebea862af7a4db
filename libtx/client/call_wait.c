/* call_wait: lets threads sleep until their calls are over. One of them polls for all (see call.h). */
#include <assert.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "libtx/client/call_inside.h"

/* The descriptors of one poll(): the waiter's own, the caller's, and all channels if this thread polls for all.
 */
struct poll_set {
    struct pollfd fds[1 + BRANCH_LIMIT + PEER_LIMIT];
    struct peer *peers[PEER_LIMIT];
    size_t n_own, n;
};

static void watch_channels(struct poll_set *watch, const struct calls *cs)
{
    for (size_t i = 0; i < cs->n_peers; i++) {
        watch->peers[i] = cs->peers[i];
        watch->fds[watch->n++] = (struct pollfd){cs->peers[i]->fd, POLLIN, 0};
    }
}

static void watch_receive(struct poll_set *watch, struct calls *cs)
{
    uint64_t now = call_now_ms();

    for (size_t i = watch->n_own; i < watch->n; i++) {
        if (watch->fds[i].revents != 0)
            calls_receive(cs, watch->peers[i - watch->n_own], now);
    }
}

int calls_poll_ms(uint64_t until_ms)
{
    uint64_t now = call_now_ms();

    if (until_ms <= now)
        return 0;
    return until_ms - now > 3600000 ? 3600000 : (int)(until_ms - now);
}

/* Continues the handshakes of all peers. Returns how long poll() may sleep until the next step, at most `ms`.
 * No thread may be polling. */
static int calls_keep(struct calls *cs, uint64_t now, int ms)
{
    for (size_t i = 0; i < cs->n_peers; i++) {
        struct peer *p = cs->peers[i];
        int its;

        channel_keep(&p->channel);
        calls_look(cs, p, now);
        its = peer_keep_ms(p, now);
        ms = its < ms ? its : ms;
    }
    return ms;
}

/* Does one poll(). The caller holds the mutex; it is released during the poll. This thread polls the channels
 * too if no other thread does. Returns false when the time is over. */
static bool wait_once(struct calls *cs, struct waiter *w, struct poll_set *watch, uint64_t until_ms)
{
    bool polls = cs->poller == NULL;
    int ready, left_ms = calls_poll_ms(until_ms), ms = left_ms, keep_ms;
    uint64_t count;

    watch->n = watch->n_own;
    if (polls) {
        calls_redial(cs);
        keep_ms = calls_keep(cs, call_now_ms(), left_ms);
        ms = w->woken ? 0 : keep_ms;
        cs->poller = w;
        watch_channels(watch, cs);
    } else {
        TAILQ_INSERT_TAIL(&cs->asleep, w, link);
    }
    w->asleep = true;
    w->roused = false;
    calls_unlock(cs);
    ready = poll(watch->fds, (nfds_t)watch->n, ms);
    if (ready > 0 && watch->fds[0].revents != 0 && read(w->fd, &count, sizeof count) < 0)
        assert(errno == EAGAIN);
    calls_lock(cs);
    w->asleep = false;
    if (!polls) {
        TAILQ_REMOVE(&cs->asleep, w, link);
        return ready != 0;
    }
    cs->poller = NULL;
    if (ready > 0)
        watch_receive(watch, cs);
    calls_sweep(cs);
    return ready != 0 || ms < left_ms;
}

static bool fds_ready(const struct poll_set *watch)
{
    for (size_t i = 1; i < watch->n_own; i++) {
        if (watch->fds[i].revents != 0)
            return true;
    }
    return false;
}

void calls_wait(struct calls *cs, struct waiter *w, struct pollfd *fds, size_t n, uint64_t until_ms)
{
    struct poll_set watch;
    bool timeout = false;

    assert(n <= BRANCH_LIMIT);
    watch.fds[0] = (struct pollfd){w->fd, POLLIN, 0};
    if (n > 0)
        memcpy(&watch.fds[1], fds, n * sizeof *fds);
    watch.n_own = 1 + n;
    calls_lock(cs);
    while (!w->woken && !timeout && (watch.n_own == 1 || !fds_ready(&watch)))
        timeout = !wait_once(cs, w, &watch, until_ms);
    w->woken = false;
    if (cs->poller == NULL && !TAILQ_EMPTY(&cs->asleep))
        waiter_interrupt_sleep(TAILQ_FIRST(&cs->asleep)); /* another thread takes over the polling */
    calls_unlock(cs);
    if (n > 0)
        memcpy(fds, &watch.fds[1], n * sizeof *fds);
}
