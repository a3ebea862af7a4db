/* lookups: see lookups.h. */
#include "coordinator/leader/lookups.h"

#include <stdlib.h>

enum {
    LOOKUP_LIMIT = 1024, /* limit of look-ups that wait for the log */
};

/* A look-up of an outcome. It is answered when the entry `ticket` is committed. */
struct lookup {
    uint64_t ticket;
    struct txid id;
    struct reply_to to;
    struct lookup *prev, *next;
};

void lookups_add(struct leader *ld, const struct reply_to *from, const struct txid *id)
{
    struct lookup *l;

    if (ld->lookups.n >= LOOKUP_LIMIT) {
        leader_reply_error(ld, from, TX_EBUSY, "%d look-ups of outcomes are under way, and that is the limit",
                           LOOKUP_LIMIT);
        return;
    }
    l = leader_alloc(1, sizeof *l);
    l->to = *from;
    l->id = *id;
    l->ticket = leader_barrier(ld);
    DL_APPEND(ld->lookups.waiting, l);
    ld->lookups.n++;
}

static void lookup_free(struct leader *ld, struct lookup *l)
{
    DL_DELETE(ld->lookups.waiting, l);
    ld->lookups.n--;
    free(l);
}

void lookups_proposed(struct leader *ld, uint64_t ticket, bool committed, lookups_answer_cb answer)
{
    struct lookup *l, *next;

    DL_FOREACH_SAFE(ld->lookups.waiting, l, next)
    {
        if (l->ticket != ticket)
            continue;
        if (committed)
            answer(ld, &l->to, &l->id);
        else
            leader_reply_unknown(ld, &l->to);
        lookup_free(ld, l);
    }
}

void lookups_clear(struct leader *ld, bool notify)
{
    struct lookup *l, *next;

    DL_FOREACH_SAFE(ld->lookups.waiting, l, next)
    {
        if (notify)
            leader_reply_deposed(ld, &l->to);
        lookup_free(ld, l);
    }
}
