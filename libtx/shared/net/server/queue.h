/* queue: carries messages from a front's thread to the program's loop, in order. It is a pair of nanomsg
 * sockets inside the process. Only this file knows nanomsg. Nothing blocks. */
#ifndef ASSENT_NET_QUEUE_H
#define ASSENT_NET_QUEUE_H

#include "libtx/shared/protocol/identity.h"
#include "libtx/shared/util/err.h"

enum stamp_kind {
    STAMP_REQUEST,
    STAMP_KNOCK, /* has no content; the connection has proved its key, and waits for the verdict */
    STAMP_NOTE,  /* a line for the log, from the front itself */
};

/* What the front knows about a message. No initiator can set it. */
struct stamp {
    uint64_t connection;
    uint32_t request;
    enum stamp_kind kind;
    uint8_t key[KEY_SIZE]; /* zeros on a plain connection */
};

struct queue {
    int in, out; /* nanomsg's sockets; -1: closed */
};

/* Close the queue also after an error. TX_EIO: out of descriptors, or this process was forked from one that has
 * opened a queue. */
int queue_open(struct queue *q, struct tx_error *e);
/* No other thread may be using the queue. A forked child must not call this. */
void queue_close(struct queue *q);
/* Returns a descriptor that is readable while a message waits. */
int queue_fd(const struct queue *q);

/* Copies a message into the queue. Returns false if the queue is full, or memory has run out. */
bool queue_put(struct queue *q, const struct stamp *stamp, const void *data, size_t len);
/* Takes the oldest message. Returns 1, 0 if none is waiting, or TX_EIO. Release *data with queue_free(). */
int queue_take(struct queue *q, struct stamp *stamp, void **data, size_t *len);
void queue_free(void *data);

#endif
