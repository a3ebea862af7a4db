/* link: one connection to a server or a Sentinel. It sends commands, and passes on the replies in order. */
#ifndef ASSENT_PARTICIPANT_REDIS_LINK_H
#define ASSENT_PARTICIPANT_REDIS_LINK_H

#include "participant/redis/driver.h"

#define REDIS_SILENT_TEXT "the server does not answer"

/* The callbacks never come from inside a call, and they may close the link. */
struct redis_link_owner {
    unsigned silence_ms; /* the link fails if a reply takes this long */
    /* The owner frees the reply with freeReplyObject(). */
    void (*replied)(void *arg, redisReply *reply);
    /* The owner must close the link now. */
    void (*failed)(void *arg, const char *cause);
};

/* Begins to connect, with the resource's TLS settings. If it has a unix_socket, `address` is ignored.
 *
 * Until the first reply, a failure makes the link try the host's next address and send the commands again. So
 * the first commands must be safe to repeat. */
struct redis_link *redis_link_open(struct redis_rm *rm, const struct redis_address *address,
                                   const struct redis_link_owner *owner, void *arg);
/* Queues one command from redis_pack(), and leaves `command` empty. */
void redis_link_send(struct redis_link *link, struct buf *command);
/* Like redis_link_send(), but redis_link_flush() must follow. That writes without waiting for the loop. */
void redis_link_queue(struct redis_link *link, struct buf *command);
void redis_link_flush(struct redis_link *link);
/* Returns whether the host's name has moved away from this connection, according to the last look-up. Also
 * begins the next look-up. */
bool redis_link_check_name(struct redis_link *link);
/* No callback follows. `link` may be NULL. */
void redis_link_close(struct redis_link *link);

#endif
