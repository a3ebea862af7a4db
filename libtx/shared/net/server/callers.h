/* callers: the table of a front's connections: by state, by number, and by key.
 *
 * Only the front's thread changes the table. The loop reaches a caller through the last two functions. */
#ifndef ASSENT_NET_CALLERS_H
#define ASSENT_NET_CALLERS_H

/* Makes uthash set hh.tbl to NULL instead of calling exit() if memory runs out. */
#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#include "libtx/shared/net/address.h"
#include "libtx/shared/net/admission.h"
#include "libtx/shared/net/server/link.h"

enum caller_state {
    CALLER_NEW,      /* has sent nothing, or only a part of a plain greeting */
    CALLER_SECURING, /* in the handshake */
    CALLER_KNOCKING, /* waits for the loop's verdict */
    CALLER_PUT_OFF,  /* the verdict was ADMISSION_LATER */
    CALLER_GREETED,  /* plain, and has sent only its greeting */
    CALLER_OPEN,
    CALLER_CLOSED, /* is freed at the end of the turn, because further events may point to it */
    N_CALLER_STATES,
};

struct caller {
    struct link link; /* comes first, because epoll's events point to it */
    /* The link's lock guards these three. */
    bool has_verdict, is_dropped;
    uint8_t verdict[ADMISSION_SIZE];

    uint64_t number; /* 0 until callers_publish() */
    uint8_t key[KEY_SIZE];
    union socket_address from;
    enum caller_state state;
    uint64_t since_ms;  /* when it entered its state, or last sent something in it */
    uint64_t proved_ms; /* when its handshake ended */
    uint8_t n_greeted;  /* bytes of a plain greeting so far */
    bool was_silent;    /* it is closed to make room */
    struct key_holder *holder;
    struct caller *prev, *next, *same_key_prev, *same_key_next;
    UT_hash_handle hh;
};

/* Starts as zeros, with an initialized lock. */
struct callers {
    struct caller *in[N_CALLER_STATES]; /* each list is in the order of since_ms */
    unsigned n_in[N_CALLER_STATES];
    struct key_holder *holders;
    pthread_mutex_t lock; /* guards by_number; take it before a link's lock */
    struct caller *by_number;
    uint64_t last_number;
};

/* Takes over a caller from malloc() whose link is initialized, as CALLER_NEW. */
void callers_add(struct callers *t, struct caller *c);
/* Sets the caller's state, which may be its present one, and its since_ms. */
void callers_move(struct callers *t, struct caller *c, enum caller_state state);
/* Gives the caller a number by which the loop finds it. Do not hold its lock. Returns false if memory runs out.
 */
bool callers_publish(struct callers *t, struct caller *c);
/* Counts the caller for its key. If that key then has more than `limit`, closes its caller that was silent
 * longest. Returns false if memory runs out. */
bool callers_count_key(struct callers *t, struct caller *c, unsigned limit);
/* Ends the connections in CALLER_CLOSED, and frees them. */
void callers_free_closed(struct callers *t);

/* Returns the caller with its link locked; NULL if it is gone. */
struct caller *callers_lock(struct callers *t, uint64_t number);
/* Calls `visit` for each caller that has a number, with its link locked. */
void callers_visit(struct callers *t, void (*visit)(struct caller *c, void *arg), void *arg);

#endif
