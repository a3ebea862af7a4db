/* call_inside: what the files of `call` share. Each calls only those below it, and peers/:
 *
 *     call.c          starts, steps and ends one call
 *     call_wait.c     sleeps, and polls for all threads
 *     call_answer.c   takes answers, and follows redirects
 *     call_send.c     queues, gathers, sends and resends
 *     call_parts.c    splits a large statement, and joins a large reply
 *
 * The caller must hold the mutex, unless no other thread knows the call yet.
 */
#ifndef LIBTX_CALL_INSIDE_H
#define LIBTX_CALL_INSIDE_H

#include "libtx/calls/call.h"
#include "libtx/calls/peers/peers_inside.h"

enum {
    CALL_FIRST_PAUSE_MS = 250, /* resend after so long without an answer; doubled up to the next value */
    CALL_LAST_PAUSE_MS = 1000,
    CALL_LARGE = 1 << 18,       /* a request of so many bytes is not resent so soon, … */
    CALL_LARGE_PAUSE_MS = 4000, /* … but after this: it arrives unless the connection breaks */
    CALL_LOOK_MS = 50,          /* how often a waiting call checks its connection */
    CALL_SHORT_MS = 5,          /* no leader, or the leader is too busy: ask again after this time, … */
    CALL_ELECTION_MS = 40,      /* … doubled up to this */
    CALL_UNREACHABLE_MS = 25,   /* no peer is connected: try again after this time */
    CALL_DENIED_MS = 1200,      /* a client that was accepted before gives up only after so long a rejection */
    CALL_STRANGER_MS = 50,      /* time between two questions whether an agent has a new key */
    CALL_GATHER_MS = 20,        /* gathered calls wait at most so long for the message under way */
    REDIRECT_LIMIT = 4,         /* redirects followed at once; after more, the call waits for the election */
    RECEIVE_LIMIT = 256,        /* messages taken from one socket before the others get their turn */
};

/* call_answer.c */

/* Takes the messages that have arrived from this peer, and wakes the threads that they concern. */
void calls_receive(struct calls *cs, struct peer *p, uint64_t now);
/* Does the same for changes of its connection. */
void calls_look(struct calls *cs, struct peer *p, uint64_t now);
/* Makes the call CALL_DONE, and wakes its thread. */
void call_finish(struct call *c, uint64_t now);

/* call_send.c */

/* Returns the number for the next message; never 0. */
uint32_t calls_number(struct calls *cs);
/* Returns how long to wait for an answer before the first resend. */
unsigned call_first_pause_ms(const struct call *c);
/* Sends a call that has no peer to p. If p is not connected, sends it to the first coordinator that is. */
void call_place(struct call *c, struct peer *p, uint64_t now);
/* Takes the call from its peer, if it has one, and sends the calls that waited for its place. */
void call_leave(struct call *c, uint64_t now);
/* No useful answer came in time: resends the request, to the next coordinator unless it is for an agent. */
void call_again(struct call *c, uint64_t now);
/* A connection to this peer has opened. Sends the call if it waited for a connection. If the call was sent on
 * the previous connection, and will get no answer there, resends it. */
void call_opened(struct call *c, struct peer *p, uint64_t now);
/* Sends the calls that have gathered. */
void peer_send_gathered(struct calls *cs, struct peer *p, uint64_t now);

/* call_parts.c */

/* Decides whether the request, which is `m` encoded, is sent in parts. */
void call_begin_parts(struct call *c, const struct wire_message *m);
/* Returns whether the call's next message, or the answer to it, is a part with content. */
bool call_carries_part(const struct call *c);
/* Sends the request, or the present step of its parts. Errors are those of channel_send(), and TX_ENOMEM. */
int call_transmit(const struct call *c, struct peer *p);
/* Returns whether the answer takes the call to another step. */
bool call_awaits_part(const struct call *c, const struct wire_part *answer);
/* Goes to that step. False: out of memory. */
bool call_apply_part(struct call *c, const struct wire_part *answer);
/* Lets the agent free what it holds for this call. If this message is lost, the agent does so after a while. */
void call_drop_parts(const struct call *c);

#endif
