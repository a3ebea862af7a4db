/* owed: verdicts that the client must still deliver to the group, although the transaction is over for its
 * application. There are three kinds:
 * - the COMMIT of a staged transaction that has committed,
 * - the ABORT of a staged transaction that was rolled back,
 * - the COMMIT of a transaction in doubt, because perhaps no coordinator has heard of it.
 *
 * The application already has its result, and keeps using the same connections. If a staged record stays in
 * the ledger too long, the group inspects it, and agents end the database sessions that it lists, whatever
 * those do by then. So the client keeps each request until a coordinator has answered it. Usually the answer
 * comes at once, and any thread that polls takes it: no thread waits or wakes up for it. The session's keeper
 * resends requests without an answer.
 */
#ifndef LIBTX_OWED_H
#define LIBTX_OWED_H

#include <pthread.h>

#include "libtx/calls/call.h"

enum {
    OWED_LIMIT = 1024,    /* the most requests that are kept; beyond that, the oldest are dropped */
    OWED_BYTES = 1 << 20, /* the same limit for their total size */
    OWED_MS = 250,        /* the time between two resends */
};

struct debt;
TAILQ_HEAD(debts, debt);

/* Only resends.c may use the fields. */
struct owed {
    struct calls *calls;
    pthread_mutex_t mutex;
    struct debts debts; /* oldest first */
    size_t n, bytes;
    uint64_t asked_ms; /* when unanswered requests were last resent */
};

void owed_open(struct owed *o, struct calls *calls);
/* Drops the remaining requests. */
void owed_close(struct owed *o);

/* Sends a WIRE_DECIDE without acknowledgements, and keeps it. If this fails, agents find the outcome without
 * it. Also takes a WIRE_LOCK that gives up a lock; if that fails, the next acknowledgements release the lock.
 */
void owed_add(struct owed *o, const struct wire_message *m);

/* Returns the verdict that is kept for this transaction, answered or not; NONE: none is kept (any more). */
enum verdict owed_verdict(struct owed *o, const struct txid *id);

/* Returns when owed_ask() is due; far in the future if nothing is kept. */
uint64_t owed_due_ms(struct owed *o);
/* Takes the answers that are there or come within a moment, and resends the other requests. */
void owed_ask(struct owed *o);
/* Resends and waits until every request is answered. Returns at until_ms at the latest. */
void owed_settle(struct owed *o, uint64_t until_ms);

#endif
