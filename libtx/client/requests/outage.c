/* outage: adds up the unanswered waits, and resets them at an answer. */
#include "libtx/client/requests/outage.h"

void outage_note_request(struct outage *o, uint64_t now)
{
    if (o->asked_ms == 0)
        o->asked_ms = now;
}

void outage_note_answer(struct outage *o, uint64_t now)
{
    o->answered_ms = now;
    o->waited_ms = 0;
    o->asked_ms = 0;
    if (o->state != OUTAGE_NONE) /* spares each commit an atomic store */
        o->state = OUTAGE_NONE;
}

void outage_note_unanswered(struct outage *o, uint32_t waited_ms, uint64_t now)
{
    if (o->answered_ms + waited_ms > now)
        return;
    o->waited_ms += waited_ms;
    o->state = o->patience_ms != 0 && o->waited_ms >= o->patience_ms ? OUTAGE_FAILING : OUTAGE_SUSPECTED;
}
