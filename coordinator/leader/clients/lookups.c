/* lookups: answers look-ups from the ledger, after a log entry has confirmed the lead if necessary. */
#include "coordinator/leader/clients/lookups.h"

#include <stdlib.h>

#include "coordinator/leader/recovery/recovery.h"
#include "coordinator/leader/recovery/restore_xid.h"

enum {
    LOOKUP_LIMIT = 1024, /* limit of look-ups that wait for the log */
};

/* A look-up of an outcome. It is answered when the entry `proposal_id` is committed. */
struct lookup {
    uint64_t proposal_id;
    struct txid id;
    struct reply_to to;
    struct lookup *prev, *next;
};

struct lookups {
    struct lookup *waiting;
    size_t n;
};

/* Answers with the outcome that the ledger has now. */
static void answer_outcome(struct leader *ld, const struct reply_to *to, const struct txid *id)
{
    static const enum tx_outcome outcomes[] = {
        [STATUS_COMMIT] = TX_OUTCOME_COMMITTED,    [STATUS_ABORT] = TX_OUTCOME_ABORTED,
        [STATUS_OPEN] = TX_OUTCOME_PENDING,        [STATUS_LOST] = TX_OUTCOME_FORGOTTEN,
        [STATUS_FORGOTTEN] = TX_OUTCOME_FORGOTTEN, [STATUS_STAGED] = TX_OUTCOME_PENDING,
    };
    struct wire_message answer = {.type = WIRE_OUTCOME_IS};
    enum ledger_status status = ledger_outcome(ld->ledger, id);

    if (status == STATUS_ABORT && recovery_explain_doubt(ld, id) != NULL)
        status = STATUS_OPEN;
    if (status == STATUS_FORGOTTEN && restore_xid_has_aborted(ld, id))
        status = STATUS_ABORT;
    if (!leader_check_group(ld, id) || status == STATUS_FOREIGN) {
        leader_reply_error(ld, to, TX_ENOTFOUND, "no such transaction was ever begun in this group");
        return;
    }
    answer.outcome_is.outcome = (uint8_t)outcomes[status];
    ld->counters.lookups++;
    leader_reply(ld, to, &answer);
}

static void lookups_add(struct leader *ld, const struct reply_to *from, const struct txid *id)
{
    struct lookup *l;

    if (ld->lookups->n >= LOOKUP_LIMIT) {
        leader_reply_error(ld, from, TX_EBUSY, "%d look-ups of outcomes are under way, and that is the limit",
                           LOOKUP_LIMIT);
        return;
    }
    l = leader_alloc(1, sizeof *l);
    l->to = *from;
    l->id = *id;
    l->proposal_id = leader_barrier(ld);
    DL_APPEND(ld->lookups->waiting, l);
    ld->lookups->n++;
}

static void lookup_free(struct leader *ld, struct lookup *l)
{
    DL_DELETE(ld->lookups->waiting, l);
    ld->lookups->n--;
    free(l);
}

/* Answers each look-up that waited for the entry `proposal_id`. If the entry is not known to be committed, asks
 * the senders to retry instead. */
static void lookups_proposed(struct leader *ld, uint64_t proposal_id, bool committed)
{
    struct lookup *l, *next;

    DL_FOREACH_SAFE(ld->lookups->waiting, l, next)
    {
        if (l->proposal_id != proposal_id)
            continue;
        if (committed)
            answer_outcome(ld, &l->to, &l->id);
        else
            leader_reply_unknown(ld, &l->to);
        lookup_free(ld, l);
    }
}

static void lookups_clear(struct leader *ld, bool notify)
{
    struct lookup *l, *next;

    DL_FOREACH_SAFE(ld->lookups->waiting, l, next)
    {
        if (notify)
            leader_reply_deposed(ld, &l->to);
        lookup_free(ld, l);
    }
}

bool lookups_answer_if_final(struct leader *ld, const struct reply_to *from, const struct wire_outcome *m)
{
    enum ledger_status status = ledger_outcome(ld->ledger, &m->id);

    if (status != STATUS_COMMIT && (status != STATUS_ABORT || recovery_explain_doubt(ld, &m->id) != NULL))
        return false;
    answer_outcome(ld, from, &m->id);
    return true;
}

void lookups_request(struct leader *ld, const struct reply_to *from, const struct wire_outcome *m)
{
    if (ld->n_members < 2)
        answer_outcome(ld, from, &m->id); /* there is no other node that could have decided */
    else if (!lookups_answer_if_final(ld, from, m))
        lookups_add(ld, from, &m->id);
}

const struct leader_part lookups_part = {
    PART_STATE(lookups),
    .proposed = lookups_proposed,
    .clear = lookups_clear,
};
