/* call_inside: what call.c (requests), call_many.c (those that go together), call_peer.c (whom they go to) and
 * call_wait.c (sleeping) share, and nobody else sees. One mutex guards all of it, and every open call's fields.
 */
#ifndef LIBTX_CALL_INSIDE_H
#define LIBTX_CALL_INSIDE_H

#include <pthread.h>

#include "libtx/calls/call.h"
#include "libtx/shared/line/believed.h"

enum { CALL_BUCKETS = 256, ROUSED_MOST = 64 };

enum peer_kind {
    PEER_COORDINATOR,
    PEER_AGENT,
    PEER_FORGOTTEN, /* was a coordinator; is freed when no call is there any more */
};

TAILQ_HEAD(call_list, call);

struct peer {
    char address[ADDRESS_LIMIT + 1];
    struct channel channel;
    int fd;
    enum peer_kind kind;
    bool configured;      /* never forgotten */
    unsigned outstanding; /* calls that hold one of its places */
    const char *why;      /* last reason for not getting an answer, once the line was open; a literal */
    bool answers;         /* that reason is its own answer */
    bool garbled;         /* has answered what cannot be read */
    bool leaderless;      /* has said last that it knows of no leader */
    uint64_t silent_ms;   /* since when a request waits for its answer, and nothing came; 0: it answers */
    uint64_t unheard_ms;  /* the same, also when it is asked again as if nothing were wrong */
    uint64_t dialled_ms;
    bool redial; /* before it is polled again */
    uint64_t
        refused_ms; /* since when one of the two has not believed the other; 0: nothing speaks against it */
    bool open;      /* as channel_state() was last, and so is the next */
    unsigned lost;
    unsigned line; /* goes up when what was sent on the line before will not be answered */
    /* Of an agent: the only key that is believed, and whether somebody with another has answered. */
    uint8_t key[KEY_SIZE];
    bool stranger;
    struct channel_security security;
    struct call_list queue;
    struct call_list gathered; /* go together as soon as … */
    uint32_t under_way;        /* … this message of joint calls has its first answer; 0: there is none */
    uint64_t under_way_ms;     /* since when; not for ever, for it may be lost */
};

struct waiter {
    struct calls *calls;
    int fd;     /* eventfd: readable when it is to look again */
    bool woken; /* one of its calls has changed */
    bool asleep;
    bool roused;              /* since it fell asleep */
    TAILQ_ENTRY(waiter) link; /* of the idle, or of those asleep without polling for all */
};

TAILQ_HEAD(waiters, waiter);

struct calls {
    pthread_mutex_t mutex;
    struct peer *peers[PEER_LIMIT];
    size_t n_peers, n_coordinators, n_forgotten;
    struct peer *leader;             /* whom to ask first */
    struct peer *turn;               /* who was asked last what any of them may know */
    const struct security *security; /* NULL: clear text */
    struct believed believed;
    bool admitted; /* a coordinator has let this program in before */
    struct waiter *poller;
    struct waiters asleep, idle;
    int roused[ROUSED_MOST]; /* descriptors of those to be woken as soon as the mutex is free */
    size_t n_roused;
    uint32_t last_id;
    LIST_HEAD(, call) pending[CALL_BUCKETS];
    struct wire_scratch scratch;
    struct buf many; /* being put together */
};

/* call_wait.c */

void calls_lock(struct calls *cs);
/* Wakes whom waiter_wake() was called for: not before, for whoever wakes wants the mutex at once. */
void calls_unlock(struct calls *cs);

/* call_wait.c: the mutex is held */

/* Something has changed for it: calls_wait() returns. NULL is allowed. */
void waiter_wake(struct waiter *w);
/* A descriptor was added: whoever polls begins anew. */
void waiter_look_again(struct calls *cs);
void waiters_free(struct waiters *idle);

/* call_peer.c: the mutex is held, or nobody else knows of cs yet */

/* Dials the coordinators of a list «address[,…]», which are never forgotten. */
int calls_dial(struct calls *cs, const char *coordinators, struct tx_error *e);
/* The peer at this address, dialled at the first time. TX_EINVAL, TX_EBUSY, TX_ENOMEM, TX_EIO. */
int peer_find_or_add(struct calls *cs, const char *address, enum peer_kind kind, struct peer **out,
                     struct tx_error *e);
/* Does what is due of its handshakes; how long poll() may last before there is more of it. Nobody polls. */
int calls_keep(struct calls *cs, uint64_t now);
/* Takes in how its line is; true: it has just been opened. */
bool peer_look(struct calls *cs, struct peer *p, uint64_t now);
/* No line to it will come of waiting longer: it refuses, or is not believed. */
bool peer_denies(const struct calls *cs, const struct peer *p, uint64_t now);
/* Why it is of no help. Borrowed until the next call on its channel. */
const char *peer_why(const struct peer *p);
/* It stands still, or its connection is gone: there is better to ask. */
bool peer_doubtful(const struct peer *p, uint64_t now);
/* The next coordinator in the list, round and round. */
struct peer *peer_after(struct calls *cs, const struct peer *p);
/* The next one that is not in doubt; where all are, simply the next. */
struct peer *peer_next(struct calls *cs, const struct peer *p, uint64_t now);
/* Whom to ask what any coordinator may know: each in turn. */
struct peer *calls_turn(struct calls *cs, uint64_t now);
/* It cannot be reached, or gave no answer in time; one that stays so is dialled anew. */
void peer_unheard(struct calls *cs, struct peer *p, uint64_t now);
/* Makes the connections anew that are to be. Nobody polls. */
void calls_redial(struct calls *cs);
/* The group's coordinators, as its leader tells: whoever else is not configured is none any more. Empties the
 * list, which is gone with the next message. */
void calls_learn(struct calls *cs, struct wire_nodes *nodes);
/* Frees those that are forgotten. Nobody polls. */
void calls_sweep(struct calls *cs);

/* call_many.c: the mutex is held */

/* Whether the request is one that may go together with others: answered as soon as the log has it. */
bool call_is_joint(const struct wire_message *m);
/* Keeps it until the message under way is answered. False: nothing speaks against sending it now. */
bool call_gather(struct call *c, struct peer *p, uint64_t now);
/* Sends those that have gathered. */
void peer_send_gathered(struct calls *cs, struct peer *p, uint64_t now);
/* Answers to many. Releases the message. */
void calls_take_many(struct calls *cs, struct peer *p, struct channel_message *m, uint64_t now);

/* call.c: the mutex is held */

/* Sends to p or, where that is not connected, to the first coordinator that is. */
void call_place(struct call *c, struct peer *p, uint64_t now);
/* It has just been sent there, in the message `id`. */
void call_sent(struct call *c, struct peer *p, uint32_t id, uint64_t now);
/* Of the next message; never 0. */
uint32_t calls_number(struct calls *cs);
/* An answer to the call of this number, if there still is one: released, or given to it. What does not decode
 * counts as lost, and the call asks again. */
void calls_take(struct calls *cs, struct peer *p, struct channel_message *m, uint32_t id, uint64_t now);
/* Takes in what has come from this peer and wakes those whom it concerns. */
void calls_receive(struct calls *cs, struct peer *p, uint64_t now);
/* Likewise what has become of its line. */
void calls_look(struct calls *cs, struct peer *p, uint64_t now);

#endif
