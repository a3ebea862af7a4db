/* link: reads requests while the loop keeps up, and writes replies while the initiator does. */
#include "libtx/shared/net/server/link.h"

#include <errno.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    /* A connection waits when this much of it is queued for the loop, so it cannot crowd out the others. */
    LINK_QUEUED_REQUESTS = 16,
    LINK_QUEUED_BYTES = 256 << 10,
    LINK_UNSENT_BYTES = 4 << 20, /* further replies are dropped */
    LINK_READS = 16,             /* in one link_receive(); each brings at most one record of TLS */
};

static bool link_watch(struct link *l, int operation, uint32_t events)
{
    l->events = events;
    return epoll_ctl(l->epoll, operation, l->socket, &(struct epoll_event){events, {.ptr = l}}) == 0;
}

bool link_init(struct link *l, int socket, int epoll, size_t max_bytes)
{
    *l = (struct link){
        .lock = PTHREAD_MUTEX_INITIALIZER, .socket = socket, .epoll = epoll, .reader.max_bytes = max_bytes};
    return link_watch(l, EPOLL_CTL_ADD, EPOLLIN);
}

/* close() alone would neither leave epoll nor end the connection if a forked child also holds the socket. */
void link_release(struct link *l)
{
    (void)link_watch(l, EPOLL_CTL_DEL, 0);
    (void)shutdown(l->socket, SHUT_RDWR);
    close(l->socket);
    tls_free(l->tls);
    frame_reader_reset(&l->reader);
    buf_release(&l->out);
    pthread_mutex_destroy(&l->lock);
}

/* Requests */

bool link_may_receive(const struct link *l)
{
    return !l->is_deaf && l->n_queued < LINK_QUEUED_REQUESTS && l->queued_bytes < LINK_QUEUED_BYTES;
}

/* Returns 0 if nothing has arrived, -1 at the end. */
static ssize_t link_read(struct link *l, struct iovec room)
{
    ssize_t n;

    if (l->tls != NULL)
        return tls_read(l->tls, room.iov_base, room.iov_len);
    n = recv(l->socket, room.iov_base, room.iov_len, MSG_DONTWAIT);
    if (n < 0 && (errno == EAGAIN || errno == EINTR))
        return 0;
    return n > 0 ? n : -1;
}

enum frame_progress link_receive(struct link *l, struct frame *out)
{
    enum frame_progress progress = FRAME_PARTIAL;

    for (int i = 0; i < LINK_READS && progress == FRAME_PARTIAL; i++) {
        ssize_t n = link_read(l, frame_reader_get_room(&l->reader));

        if (n <= 0)
            return n == 0 ? FRAME_PARTIAL : FRAME_FAILED;
        progress = frame_reader_advance(&l->reader, (size_t)n, out);
    }
    if (progress == FRAME_COMPLETE) {
        l->n_queued++;
        l->queued_bytes += out->len;
    }
    return progress;
}

void link_note_taken(struct link *l, size_t len)
{
    const bool was_held = !link_may_receive(l);

    l->n_queued--;
    l->queued_bytes -= len;
    if (was_held)
        link_flush(l);
}

/* Replies */

static bool send_queued(struct link *l)
{
    ssize_t n;

    if (l->out.failed || l->out.len == 0)
        return !l->out.failed;
    n = send(l->socket, l->out.data + l->out_at, l->out.len - l->out_at, MSG_NOSIGNAL | MSG_DONTWAIT);
    if (n < 0)
        return errno == EAGAIN || errno == EINTR;
    l->out_at += (size_t)n;
    if (l->out_at == l->out.len) {
        buf_release(&l->out);
        l->out_at = 0;
    } else if (l->out_at >= l->out.len - l->out_at) { /* or a buffer that is never empty would only grow */
        l->out.len -= l->out_at;
        memcpy(l->out.data, l->out.data + l->out_at, l->out.len);
        l->out_at = 0;
    }
    return true;
}

/* A socket is almost always writable, so watching for that wakes the front at once. This also shows records
 * that TLS has already taken from the socket. */
static uint32_t choose_events(const struct link *l)
{
    const bool reads = link_may_receive(l);
    uint32_t events = reads ? EPOLLIN : 0;

    if (l->is_deaf)
        events |= EPOLLRDHUP;
    if (l->out.len > 0 || l->wants_turn || (reads && tls_has_pending(l->tls)))
        events |= EPOLLOUT;
    return events;
}

void link_flush(struct link *l)
{
    if (!send_queued(l) || (choose_events(l) != l->events && !link_watch(l, EPOLL_CTL_MOD, choose_events(l))))
        (void)shutdown(l->socket, SHUT_RDWR);
}

int link_send(struct link *l, uint32_t request, const void *data, size_t len)
{
    uint8_t head[FRAME_HEAD_MAX];
    const struct iovec parts[] = {{head, frame_write_head(head, l->reader.has_type, request, len)},
                                  {(void *)(uintptr_t)data, len}};

    if (l->out.failed || l->out.len - l->out_at >= LINK_UNSENT_BYTES)
        return TX_EBUSY;
    if (l->tls == NULL) {
        buf_put_bytes(&l->out, head, parts[0].iov_len);
        buf_put_bytes(&l->out, data, len);
    } else if (!tls_write(l->tls, parts, 2)) {
        l->out.failed = true;
    }
    link_flush(l);
    return l->out.failed ? TX_EBUSY : TX_OK;
}
