/* victims: chooses a victim for each cycle of waits, and keeps the latest deadlocks for operators. */
#ifndef ASSENT_VICTIMS_H
#define ASSENT_VICTIMS_H

#include "coordinator/leader/lock_round.h"

enum {
    DEADLOCKS_KEPT = 100,
    DEADLOCK_WAITS_KEPT = 32, /* limit of recorded waits for one cycle */
    DEADLOCK_QUERY_SIZE = 256,
};

struct deadlock_wait {
    char transaction[TXID_TEXT_SIZE]; /* "": the session belongs to no reported transaction */
    char application[NAME_LIMIT + 1], name[NAME_LIMIT + 1], resource[NAME_LIMIT + 1];
    char lock[LOCK_NAME_LIMIT + 1]; /* the named lock that it waits for; "": it waits in `resource` */
    uint64_t backend;
    char query[DEADLOCK_QUERY_SIZE];
};

struct deadlock {
    uint64_t number; /* counts this node's deadlocks, from 1 */
    uint64_t at_ms;  /* wall clock */
    size_t length, n_waits;
    /* The cycle, starting at the victim; each waits for the next. */
    struct deadlock_wait waits[DEADLOCK_WAITS_KEPT];
    struct deadlock *prev, *next;
};

/* Chooses a victim for each cycle in the round. Its client finds out from the answer to its next report. */
void victims_choose(struct leader *ld, struct lock_round *round);
/* Returns the list of the deadlocks that this leader keeps, the newest first. */
const struct deadlock *victims_history(const struct leader *ld);
/* Forgets all deadlocks but the latest n. */
void victims_keep(struct leader *ld, size_t n);

#endif
