/* link: the server's end of one connection. Nothing blocks.
 *
 * The front's thread reads from it, and the program's loop writes the replies. Both hold `lock` for every
 * function below, except link_init() and link_release(). */
#ifndef ASSENT_NET_LINK_H
#define ASSENT_NET_LINK_H

#include <pthread.h>

#include "libtx/shared/net/frame.h"
#include "libtx/shared/net/tls/session.h"

struct link {
    pthread_mutex_t lock;
    int socket, epoll;
    struct tls *tls; /* owned; NULL: plain */
    struct frame_reader reader;
    struct buf out; /* bytes that the kernel has not taken yet, from out_at on */
    size_t out_at;
    size_t n_queued, queued_bytes; /* the requests that the loop has not taken yet */
    uint32_t events;               /* those that `epoll` watches */
    bool is_deaf;                  /* nothing is read, and the link only notices its end */
    bool wants_turn;               /* the front has something to do here, which the socket does not show */
};

/* Takes over the socket, and adds it to `epoll`, whose events then point to the link. Returns false if that
 * fails. Release the link in any case. */
bool link_init(struct link *l, int socket, int epoll, size_t max_bytes);
/* Closes the connection. */
void link_release(struct link *l);

/* Returns false while the loop is so far behind this connection that it must wait. */
bool link_may_receive(const struct link *l);
/* Continues reading a request, for a limited time. A complete one counts as queued until link_note_taken(). At
 * the end of the connection, returns FRAME_FAILED. */
enum frame_progress link_receive(struct link *l, struct frame *out);
/* Reports that the loop has taken a request of this size. */
void link_note_taken(struct link *l, size_t len);

/* Sends a reply, or queues it. TX_EBUSY: the initiator has left too many unread, or the connection is gone. */
int link_send(struct link *l, uint32_t request, const void *data, size_t len);
/* Sends what is queued, and watches the socket for what may happen next. After a failure it shuts the socket
 * down, so that the front's thread notices. */
void link_flush(struct link *l);

#endif
