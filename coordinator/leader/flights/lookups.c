/* lookups: see lookups.h. */
#include "coordinator/leader/flights/lookups.h"

#include <stdlib.h>

void lookups_add(struct leader *d, const struct reply_to *from, const struct txid *id)
{
    struct lookup *l;

    if (d->n_lookups >= LOOKUP_LIMIT) {
        leader_reply_error(d, from, TX_EBUSY, "%d questions for outcomes are under way, and that is the limit",
                           LOOKUP_LIMIT);
        return;
    }
    l = leader_alloc(1, sizeof *l);
    l->to = *from;
    l->id = *id;
    l->ticket = leader_barrier(d);
    DL_APPEND(d->lookups, l);
    d->n_lookups++;
}

static void lookup_free(struct leader *d, struct lookup *l)
{
    DL_DELETE(d->lookups, l);
    d->n_lookups--;
    free(l);
}

void lookups_proposed(struct leader *d, uint64_t ticket, bool committed, lookups_answer_cb answer)
{
    struct lookup *l, *next;

    DL_FOREACH_SAFE(d->lookups, l, next)
    {
        if (l->ticket != ticket)
            continue;
        if (committed)
            answer(d, &l->to, &l->id);
        else
            leader_reply_unknown(d, &l->to);
        lookup_free(d, l);
    }
}

void lookups_clear(struct leader *d, bool tell)
{
    struct lookup *l, *next;

    DL_FOREACH_SAFE(d->lookups, l, next)
    {
        if (tell)
            leader_reply_error(d, &l->to, TX_ENOTLEADER, "this coordinator has lost the lead");
        lookup_free(d, l);
    }
}
