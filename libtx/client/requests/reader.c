/* reader: lends connections to the only step-wise caller, and returns them to the polling thread. */
#include "libtx/client/requests/reader.h"

#include <sys/epoll.h>
#include <unistd.h>

enum { LOAN_MS = 50 };

static bool reader_control(const struct rpcs *cs, int operation, int fd, uint32_t events)
{
    struct epoll_event event = {.events = events};

    return epoll_ctl(cs->reader_fd, operation, fd, &event) == 0;
}

struct waiter *reader_get(struct rpcs *cs)
{
    if (cs->reader != NULL || (cs->reader = waiter_new(cs)) == NULL)
        return cs->reader;
    cs->reader_fd = epoll_create1(EPOLL_CLOEXEC);
    if (cs->reader_fd >= 0 && reader_control(cs, EPOLL_CTL_ADD, cs->reader->fd, EPOLLIN))
        cs->reader->is_external = cs->reader->is_reader = true;
    else
        reader_free(cs);
    return cs->reader;
}

void reader_free(struct rpcs *cs)
{
    if (cs->reader != NULL && cs->reader_fd >= 0)
        close(cs->reader_fd);
    waiter_free(cs->reader);
    cs->reader = NULL;
}

void reader_watch(struct rpcs *cs, uint64_t now)
{
    if (cs->n_external > 1 || !TAILQ_EMPTY(&cs->asleep))
        return;
    for (size_t i = 0; i < cs->n_servers; i++) {
        struct rpc_server *server = cs->servers[i];
        int operation = server->reading == READING_UNLISTED ? EPOLL_CTL_ADD : EPOLL_CTL_MOD;

        if (server->n_rpcs == 0)
            continue;
        if (!server->known.seen.open || !reader_control(cs, operation, server->fd, EPOLLIN)) {
            reader_recall(cs);
            return;
        }
        server->reading = READING_WATCHED;
        /* The thread must wake up to leave the connection out. That pays only if the caller waits often. */
        if (!server->is_left_out && now < server->lent_until_ms)
            waiter_poll_again(cs);
        server->lent_until_ms = now + LOAN_MS;
    }
}

bool reader_unwatch(struct rpcs *cs, struct rpc_server *server)
{
    if (server->reading != READING_WATCHED)
        return false;
    (void)reader_control(cs, EPOLL_CTL_MOD, server->fd, 0);
    server->reading = READING_LISTED;
    return true;
}

void reader_recall(struct rpcs *cs)
{
    for (size_t i = 0; cs->reader != NULL && i < cs->n_servers; i++) {
        cs->servers[i]->lent_until_ms = 0;
        if (cs->servers[i]->is_left_out)
            waiter_poll_again(cs);
    }
}

/* close() alone would leave the entry if a forked child has the descriptor too. */
void reader_forget(struct rpcs *cs, struct rpc_server *server)
{
    if (server->reading != READING_UNLISTED)
        (void)reader_control(cs, EPOLL_CTL_DEL, server->fd, 0);
    server->reading = READING_UNLISTED;
    server->lent_until_ms = 0;
}
