/* owed: what a client still owes the group about transactions that are over for its application: of those that
 * it had staged, the COMMIT of one that is committed, the ABORT of one that is rolled back; and the COMMIT of
 * one that is in doubt, for it may be that no coordinator has heard of it.
 *
 * The application was told, and works on with the same connections. A staged record that nobody takes away is
 * inspected when its time is over, and then the sessions that stand in it are ended, whatever they do by then.
 * So each request is kept until a coordinator has answered it. As a rule the answer comes at once, and is taken
 * by whoever polls then: nobody waits for it, or wakes for it. What stays without is asked again by the
 * session's keeper.
 *
 * Used by session; uses call.
 */
#ifndef LIBTX_OWED_H
#define LIBTX_OWED_H

#include <pthread.h>

#include "libtx/calls/call.h"

enum {
    OWED_LIMIT = 1024,    /* requests that are kept, and their bytes; the oldest ones go, which were */
    OWED_BYTES = 1 << 20, /* sent at least once */
    OWED_MS = 250,        /* without an answer for so long it is asked for again */
};

struct debt;
TAILQ_HEAD(debts, debt);

/* Its fields are owed.c's. */
struct owed {
    struct calls *calls;
    pthread_mutex_t mutex;
    struct debts debts; /* the oldest one first */
    size_t n, bytes;
    uint64_t asked_ms; /* when it was asked last for what had had no answer */
};

void owed_open(struct owed *o, struct calls *calls);
/* Forgets what is left. */
void owed_close(struct owed *o);

/* Sends a WIRE_DECIDE without news, and keeps it; where that cannot be done, agents find out without it. */
void owed_add(struct owed *o, const struct wire_message *m);

/* What is owed about this transaction, answered or not; NONE: nothing that is known any more. */
enum verdict owed_verdict(struct owed *o, const struct txid *id);

/* When owed_ask() is due; never, where nothing is owed. */
uint64_t owed_due_ms(struct owed *o);
/* Takes the answers that are there, or come in a moment, and asks for the others again. */
void owed_ask(struct owed *o);
/* The same until nothing is owed, or until then. */
void owed_settle(struct owed *o, uint64_t until_ms);

#endif
