/* replies: limits the memory of the replies that the agent keeps, in case a statement arrives twice.
 *
 * A client never acknowledges the reply to its last statement, so that reply stays for minutes after its branch
 * has ended. Above REPLIES_BYTES, the resource that holds the most loses its oldest replies. So one resource
 * cannot push out those of another.
 */
#ifndef ASSENT_REPLIES_H
#define ASSENT_REPLIES_H

#include <stddef.h>
#include <stdint.h>

enum { REPLIES_BYTES = 128 << 20 };

struct kept_reply {
    uint8_t *data; /* the encoded reply, owned; NULL if none is kept */
    size_t len;
    struct reply_share *share; /* NULL if the reply does not count toward REPLIES_BYTES */
    struct kept_reply *prev, *next;
};

/* The counted replies of one resource. A zeroed struct is empty. */
struct reply_share {
    struct kept_reply *oldest;
    size_t bytes;
    struct reply_share *prev, *next; /* links in replies.shares; `prev` is NULL before the first reply */
};

/* The kept replies of all resources. A zeroed struct is empty. */
struct replies {
    struct reply_share *shares;
    size_t bytes;
};

/* Stores a copy of `data` in `reply`, and may drop other replies to make room. If `share` is NULL, the reply
 * does not count toward the limit and is never evicted. Keeps nothing if memory runs out. */
void replies_keep(struct replies *all, struct reply_share *share, struct kept_reply *reply, const void *data,
                  size_t len);
void replies_drop(struct replies *all, struct kept_reply *reply);

#endif
