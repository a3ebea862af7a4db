/* lock_request: a request about a named lock, as messages and log records carry it. The encoding and the
 * numbers of both enums are stored on disk, so they must never change. */
#ifndef ASSENT_PROTOCOL_LOCK_REQUEST_H
#define ASSENT_PROTOCOL_LOCK_REQUEST_H

#include "libtx/shared/protocol/protocol.h"
#include "libtx/shared/util/buf.h"
#include "libtx/shared/util/err.h"

enum { LOCK_WATCH_MS = 1000 /* the leader answers LOCK_AWAIT_* after this time at the latest */ };

enum lock_op {
    LOCK_ACQUIRE = 1,
    LOCK_TRY,      /* like ACQUIRE, but never joins the queue */
    LOCK_REQUIRE,  /* a transaction shares the lock of a handle */
    LOCK_WITHDRAW, /* undoes the request with the same number, even if it was granted */
    /* The following operations appear only in messages, never in the log. */
    LOCK_CHECK,       /* asks for the request's lock_state */
    LOCK_AWAIT_GRANT, /* the leader delays its answer while the state is QUEUED */
    LOCK_AWAIT_LOSS,  /* the leader delays its answer while the state is GRANTED */
    /* Releases the locks of a transaction or handle by acknowledging its sequence number; needs no other
     * field. */
    LOCK_RELEASE,
    LOCK_FINISHED, /* like RELEASE, and the client has finished the direct branches */
};

enum lock_state {
    LOCK_GONE, /* withdrawn, released or unknown */
    LOCK_QUEUED,
    LOCK_GRANTED,
    LOCK_TAKEN, /* others hold the lock, so LOCK_TRY failed */
    LOCK_DEADLOCK,
    LOCK_BROKEN, /* an operator has broken a lock of this transaction or handle */
    LOCK_FULL,   /* only in messages: a limit is reached */
};

struct lock_request {
    uint8_t op; /* enum lock_op */
    uint8_t is_shared;
    uint64_t number; /* counts the requests of one transaction or handle, from 1 */
    uint64_t thread; /* identifies the calling thread within the session; not 0 */
    uint64_t handle; /* sequence number of the tx_lock that asks, or that REQUIRE refers to; otherwise 0 */
    const char *name;
};

/* Returns whether the operation goes into the log as a RECORD_LOCK. */
static inline bool lock_op_is_record(enum lock_op op)
{
    return op == LOCK_ACQUIRE || op == LOCK_TRY || op == LOCK_REQUIRE || op == LOCK_WITHDRAW;
}

/* Returns whether the operation releases all locks of its transaction or handle. */
static inline bool lock_op_releases(enum lock_op op)
{
    return op == LOCK_RELEASE || op == LOCK_FINISHED;
}

/* Returns whether the leader may delay its answer, for up to LOCK_WATCH_MS. */
static inline bool lock_request_awaits(const struct lock_request *r)
{
    return r->op == LOCK_AWAIT_GRANT || r->op == LOCK_AWAIT_LOSS;
}

bool lock_request_valid(const struct lock_request *r);
void lock_request_put(struct buf *b, const struct lock_request *r);
/* Decodes a request, which borrows its name from the input. Check it with lock_request_valid(). */
void lock_request_get(struct cur *c, struct lock_request *r);

/* Accepts 1 to LOCK_NAME_LIMIT bytes of UTF-8 without control characters. `name` may be NULL. TX_EINVAL. */
int lock_name_check(const char *name, struct tx_error *e);

#endif
