/* queue: joins a PUSH socket to a PULL socket, and appends each message's stamp to its content. */
#include "libtx/shared/net/server/queue.h"

#include <errno.h>
#include <nanomsg/nn.h>
#include <nanomsg/pipeline.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Each connection has a far lower limit of its own (link.c). This one bounds the sum. */
enum { QUEUE_BYTES = 1 << 30 };

/* Returns false in a child that was forked after nanomsg was used. nanomsg's threads do not exist there, so its
 * first call would never return. */
static bool nanomsg_is_usable(void)
{
    static pid_t first;
    pid_t here = getpid(), none = 0;

    return __atomic_compare_exchange_n(&first, &none, here, false, __ATOMIC_RELAXED, __ATOMIC_RELAXED) ||
           none == here;
}

int queue_open(struct queue *q, struct tx_error *e)
{
    char address[32];

    q->in = q->out = -1;
    if (!nanomsg_is_usable())
        return err_set(e, TX_EIO,
                       "this process was forked from one that listens. Fork first, or leave `listen` out");
    q->out = nn_socket(AF_SP, NN_PULL);
    q->in = q->out >= 0 ? nn_socket(AF_SP, NN_PUSH) : -1;
    snprintf(address, sizeof address, "inproc://assent-%d", q->out);
    if (q->in < 0 || nn_setsockopt(q->out, NN_SOL_SOCKET, NN_RCVBUF, &(int){QUEUE_BYTES}, sizeof(int)) < 0 ||
        nn_bind(q->out, address) < 0 || nn_connect(q->in, address) < 0)
        return err_set(e, TX_EIO, "cannot open a message socket: %s", nn_strerror(nn_errno()));
    return TX_OK;
}

void queue_close(struct queue *q)
{
    if (q->in >= 0)
        nn_close(q->in);
    if (q->out >= 0)
        nn_close(q->out);
    q->in = q->out = -1;
}

int queue_fd(const struct queue *q)
{
    int fd = -1;
    size_t size = sizeof fd;

    return nn_getsockopt(q->out, NN_SOL_SOCKET, NN_RCVFD, &fd, &size) < 0 ? -1 : fd;
}

bool queue_put(struct queue *q, const struct stamp *stamp, const void *data, size_t len)
{
    uint8_t *message = nn_allocmsg(len + sizeof *stamp, 0);

    if (message == NULL)
        return false;
    if (len > 0)
        memcpy(message, data, len);
    memcpy(message + len, stamp, sizeof *stamp);
    if (nn_send(q->in, &message, NN_MSG, NN_DONTWAIT) >= 0)
        return true;
    nn_freemsg(message);
    return false;
}

int queue_take(struct queue *q, struct stamp *stamp, void **data, size_t *len)
{
    int n = nn_recv(q->out, data, NN_MSG, NN_DONTWAIT);

    if (n < 0)
        return nn_errno() == EAGAIN || nn_errno() == EINTR ? 0 : TX_EIO;
    *len = (size_t)n - sizeof *stamp;
    memcpy(stamp, (const uint8_t *)*data + *len, sizeof *stamp);
    return 1;
}

void queue_free(void *data)
{
    nn_freemsg(data);
}
