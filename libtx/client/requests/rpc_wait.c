/* rpc_wait: lets threads sleep until their RPCs are over. One of them polls for all (see rpc.h). */
#include <assert.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "libtx/client/requests/reader.h"
#include "libtx/client/requests/rpc_internal.h"
#include "libtx/shared/util/invariant.h"

/* The descriptors of one poll(): the waiter's own, the caller's, and all channels if this thread polls for all.
 */
struct poll_set {
    struct pollfd fds[1 + BRANCH_LIMIT + SERVER_LIMIT];
    struct rpc_server *servers[SERVER_LIMIT];
    size_t n_own, n;
};

/* Adds the channels to `watch`, except those that a step-wise caller reads itself for now (reader.h). Returns
 * how long poll() may sleep until it must watch one of those again, at most `ms`. */
static int watch_channels(struct poll_set *watch, const struct rpcs *cs, uint64_t now, int ms)
{
    for (size_t i = 0; i < cs->n_servers; i++) {
        struct rpc_server *server = cs->servers[i];

        server->is_left_out = cs->poller == cs->background && now < server->lent_until_ms;
        if (server->is_left_out && server->lent_until_ms - now < (uint64_t)ms)
            ms = (int)(server->lent_until_ms - now);
        watch->servers[i] = server;
        watch->fds[watch->n++] = (struct pollfd){server->is_left_out ? -1 : server->fd, POLLIN, 0};
    }
    return ms;
}

static void watch_receive(struct poll_set *watch, struct rpcs *cs)
{
    uint64_t now = clock_now_ms();

    for (size_t i = watch->n_own; i < watch->n; i++) {
        if (watch->fds[i].revents != 0)
            rpcs_receive(cs, watch->servers[i - watch->n_own], now);
    }
}

int rpcs_poll_ms(uint64_t until_ms)
{
    uint64_t now = clock_now_ms();

    if (until_ms <= now)
        return 0;
    return until_ms - now > 3600000 ? 3600000 : (int)(until_ms - now);
}

/* Continues the handshakes of all servers. Returns how long poll() may sleep until the next step, at most `ms`.
 * No thread may be polling. */
static int rpcs_keep(struct rpcs *cs, uint64_t now, int ms)
{
    for (size_t i = 0; i < cs->n_servers; i++) {
        struct rpc_server *server = cs->servers[i];
        int its;

        channel_keep(&server->channel);
        rpcs_poll(cs, server, now);
        its = server_keep_ms(server, now);
        ms = its < ms ? its : ms;
    }
    return ms;
}

/* Does one poll(). The caller holds the mutex; it is released during the poll. This thread polls the channels
 * too if no other thread does. Returns false when the time is over. */
static bool wait_once(struct rpcs *cs, struct waiter *w, struct poll_set *watch, uint64_t until_ms)
{
    bool polls = cs->poller == NULL;
    int ready, left_ms = rpcs_poll_ms(until_ms), ms = left_ms, keep_ms;
    uint64_t count;

    watch->n = watch->n_own;
    if (polls) {
        uint64_t now;

        rpcs_redial(cs);
        now = clock_now_ms();
        keep_ms = rpcs_keep(cs, now, left_ms);
        cs->poller = w;
        ms = watch_channels(watch, cs, now, w->woken ? 0 : keep_ms);
    } else {
        reader_recall(cs);
        TAILQ_INSERT_TAIL(&cs->asleep, w, link);
    }
    w->asleep = true;
    w->to_wake = false;
    rpcs_unlock(cs);
    ready = poll(watch->fds, (nfds_t)watch->n, ms);
    if (ready > 0 && watch->fds[0].revents != 0 && read(w->fd, &count, sizeof count) < 0)
        assert(errno == EAGAIN);
    rpcs_lock(cs);
    w->asleep = false;
    if (!polls) {
        TAILQ_REMOVE(&cs->asleep, w, link);
        return ready != 0;
    }
    cs->poller = NULL;
    if (ready > 0)
        watch_receive(watch, cs);
    rpcs_sweep(cs);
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

void rpcs_wait(struct rpcs *cs, struct waiter *w, struct pollfd *fds, size_t n, uint64_t until_ms)
{
    struct poll_set watch;
    bool timeout = false;

    if (!INVARIANT(n <= BRANCH_LIMIT))
        n = BRANCH_LIMIT;
    watch.fds[0] = (struct pollfd){w->fd, POLLIN, 0};
    if (n > 0)
        memcpy(&watch.fds[1], fds, n * sizeof *fds);
    watch.n_own = 1 + n;
    rpcs_lock(cs);
    while (!w->woken && !timeout && (watch.n_own == 1 || !fds_ready(&watch)))
        timeout = !wait_once(cs, w, &watch, until_ms);
    w->woken = false;
    if (cs->poller == NULL && !TAILQ_EMPTY(&cs->asleep))
        waiter_interrupt_sleep(TAILQ_FIRST(&cs->asleep)); /* another thread takes over the polling */
    rpcs_unlock(cs);
    if (n > 0)
        memcpy(fds, &watch.fds[1], n * sizeof *fds);
}
