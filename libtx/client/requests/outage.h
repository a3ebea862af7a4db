/* outage: counts how long the group has left a client's requests unanswered. Pure.
 *
 * Only heartbeats and attempts to open a session count, because a healthy leader may delay any other answer.
 * Each adds the time that it has waited, so idle time adds nothing. Any answer of a leader resets the count.
 *
 * A transaction's timeout can be shorter than the pause between heartbeats. To explain such a timeout, this
 * also records when the client first sent a request that a healthy leader would have answered at once.
 */
#ifndef ASSENT_LIBTX_CLIENT_OUTAGE_H
#define ASSENT_LIBTX_CLIENT_OUTAGE_H

#include <stdint.h>

enum outage_state {
    OUTAGE_NONE,
    OUTAGE_SUSPECTED, /* the last request went unanswered */
    OUTAGE_FAILING,   /* the patience is used up, so calls that need the group fail at once */
};

/* It starts zeroed. The owner's mutex guards it, but any thread may read the atomic fields. */
struct outage {
    _Atomic enum outage_state state;
    uint32_t patience_ms;      /* 0: unlimited */
    uint64_t waited_ms;        /* since the last answer */
    uint64_t answered_ms;      /* when the last answer arrived */
    _Atomic uint64_t asked_ms; /* when the first request since that answer was sent; 0: there is none */
};

void outage_note_request(struct outage *o, uint64_t now);
void outage_note_answer(struct outage *o, uint64_t now);
/* Notes a request that has waited in vain until `now`. Ignores it if another one was answered meanwhile. */
void outage_note_unanswered(struct outage *o, uint32_t waited_ms, uint64_t now);

#endif
