/* replies: see replies.h. */
#include "participant/agent/replies.h"

#include <stdlib.h>
#include <string.h>
#include <utlist.h>

void replies_drop(struct replies *all, struct kept_reply *reply)
{
    if (reply->share != NULL) {
        DL_DELETE(reply->share->oldest, reply);
        reply->share->bytes -= reply->len;
        all->bytes -= reply->len;
    }
    free(reply->data);
    *reply = (struct kept_reply){0};
}

static void replies_count(struct replies *all, struct reply_share *share, struct kept_reply *reply)
{
    if (share->prev == NULL)
        DL_APPEND(all->shares, share);
    DL_APPEND(share->oldest, reply);
    reply->share = share;
    share->bytes += reply->len;
    all->bytes += reply->len;
}

/* Returns the share that holds the most bytes, or `largest` if none holds more than that. */
static struct reply_share *replies_find_largest(const struct replies *all, struct reply_share *largest)
{
    for (struct reply_share *share = all->shares; share != NULL; share = share->next) {
        if (share->bytes > largest->bytes)
            largest = share;
    }
    return largest;
}

void replies_keep(struct replies *all, struct reply_share *share, struct kept_reply *reply, const void *data,
                  size_t len)
{
    replies_drop(all, reply);
    reply->data = len > 0 ? malloc(len) : NULL;
    if (reply->data == NULL)
        return;
    memcpy(reply->data, data, len);
    reply->len = len;
    if (share == NULL)
        return;
    replies_count(all, share, reply);
    while (all->bytes > REPLIES_BYTES)
        replies_drop(all, replies_find_largest(all, share)->oldest);
}
