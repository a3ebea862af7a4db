/* resends: requests that the client must still deliver to the group, although its application no longer waits
 * for them:
 * - the COMMIT of a staged transaction that has committed,
 * - the COMMIT of a transaction in doubt, because perhaps no coordinator has heard of it,
 * - an ABORT that got no answer in time,
 * - the release of named locks, and the withdrawal of a request for one.
 *
 * The application already has its result, and keeps using the same connections. If a staged record stays in the
 * ledger too long, the group inspects it, and agents end the database sessions that it lists, whatever those do
 * by then. So the client keeps each request until a coordinator has answered it. Usually the answer comes at
 * once, and any thread that polls takes it: no thread waits or wakes up for it. The session's background thread
 * resends unanswered requests.
 */
#ifndef ASSENT_LIBTX_CLIENT_RESENDS_H
#define ASSENT_LIBTX_CLIENT_RESENDS_H

#include <pthread.h>

#include "libtx/client/requests/rpc.h"
#include "libtx/shared/protocol/txid.h"

enum {
    RESENDS_LIMIT = 1024,    /* the most requests that are kept; beyond that, the oldest are dropped */
    RESENDS_BYTES = 1 << 20, /* limit for the total size of the kept requests */
    RESENDS_MS = 250,        /* the time between two resends */
};

struct resend;
TAILQ_HEAD(resend_list, resend);

/* Only resends.c may use the fields. */
struct resends {
    struct rpcs *rpcs;
    pthread_mutex_t mutex;
    struct resend_list requests; /* oldest first */
    size_t n, bytes;
    uint64_t n_added;
    uint64_t asked_ms; /* when unanswered requests were last resent */
};

void resends_open(struct resends *all, struct rpcs *rpcs);
/* Drops the remaining requests. */
void resends_close(struct resends *all);

/* Sends and keeps a WIRE_DECIDE without acknowledgements, or a WIRE_LOCK that gives up a lock. If that fails,
 * agents find the outcome by themselves, and the next acknowledgements release the lock.
 */
void resends_add(struct resends *all, const struct wire_message *m);

/* Returns the verdict that is kept for this transaction, answered or not; NONE: none is kept (any more). */
enum verdict resends_verdict(struct resends *all, const struct txid *id);

/* Returns when resends_ask() is due; far in the future if nothing is kept. */
uint64_t resends_due_ms(struct resends *all);
/* Waits a moment for answers, and resends the requests that still have none. */
void resends_ask(struct resends *all);
/* Returns whether the requests that were kept at the first call are answered; with `only_undos`, just those
 * that undo a lock request. *last must be UINT64_MAX at the first call. Later calls also resend what is due. An
 * answer wakes nobody, so the caller must try again soon. */
bool resends_are_answered(struct resends *all, bool only_undos, uint64_t *last);
/* Resends and waits until every request is answered. Returns at until_ms at the latest. */
void resends_drain(struct resends *all, uint64_t until_ms);

#endif
