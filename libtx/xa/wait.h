/* wait: the state and duration of one kind of call to a broker, whose answer may come late (struct xa_server).
 */
#ifndef ASSENT_LIBTX_XA_WAIT_H
#define ASSENT_LIBTX_XA_WAIT_H

#include <stdint.h>

#include "libtx/shared/util/clock.h"
#include "libtx/xa/xa.h"

/* Starts as zeros. */
struct xa_wait {
    bool is_pending;       /* the latest call has no answer yet */
    bool was_late;         /* the latest call has returned XA_LATE at least once */
    uint64_t requested_ms; /* when the latest call began */
    uint64_t took_ms;      /* the duration of the latest call that has ended; 0 if it has failed */
};

static inline void xa_wait_begin(struct xa_wait *w)
{
    w->requested_ms = clock_now_ms();
    w->was_late = false;
}

/* Notes the code of the call, or of its resume(). Returns whether the call has ended. */
static inline bool xa_wait_take(struct xa_wait *w, int code)
{
    w->is_pending = code == XA_LATE;
    w->was_late |= w->is_pending;
    if (!w->is_pending)
        w->took_ms = code == XAER_RMFAIL ? 0 : clock_now_ms() - w->requested_ms;
    return !w->is_pending;
}

/* Returns whether the broker should count as down. It compares with the previous call, so that a broker that
 * is always slow stays up. */
static inline bool xa_wait_is_overdue(const struct xa_wait *w)
{
    return w->is_pending && clock_now_ms() - w->requested_ms >= 2 * w->took_ms;
}

#endif
