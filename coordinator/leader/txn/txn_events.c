/* txn_events: turns decisions, acknowledgements and recovered branches into events for the daemon's log. */
#include "coordinator/leader/txn/txn_events.h"

#include <string.h>

#include "coordinator/leader/txn/decision_notes.h"
#include "coordinator/leader/txn/labels.h"

/* A client chooses its ranges, so only this many numbers of one record are examined. */
enum { ACKNOWLEDGED_LIMIT = 1000 };
/* A range of this width has numbers that the client has skipped, and no transactions. */
enum { SKIPPED_WIDTH = 1 << 30 };

static void emit_event(const struct leader *ld, struct txn_event event)
{
    const struct session *s = ledger_session(ld->ledger, event.id.session);
    char label[NAME_LIMIT + 1];

    event.application = s != NULL ? s->name : NULL;
    event.label = labels_find(ld, &event.id, label);
    ld->ops.transaction(ld->ops.ctx, &event);
}

static const char *name_outcome(enum verdict verdict)
{
    return verdict == VERDICT_COMMIT ? "committed" : "rolled_back";
}

void txn_events_note_acknowledged(const struct leader *ld, const struct record *r)
{
    const struct session *s = ld->ops.transaction != NULL ? ledger_session(ld->ledger, r->session) : NULL;
    size_t examined = 0;

    for (size_t i = 0; s != NULL && i < r->acknowledge.n_ranges; i++) {
        const struct range *range = &r->acknowledge.ranges[i];
        struct txid id = {ledger_group(ld->ledger), s->id, range->from, s->nonce};

        if (range->to - range->from >= SKIPPED_WIDTH)
            continue;
        for (; id.sequence <= range->to && examined < ACKNOWLEDGED_LIMIT; id.sequence++, examined++) {
            if (ledger_branch_status(ld->ledger, &id) == STATUS_OPEN)
                emit_event(ld, (struct txn_event){.id = id, .outcome = "local"});
        }
    }
}

void txn_events_note_decided(const struct leader *ld, const struct record *r)
{
    const struct decision *d =
        ld->ops.transaction != NULL ? ledger_decision(ld->ledger, r->session, r->sequence) : NULL;
    char resources[BRANCH_LIMIT * (NAME_LIMIT + 1)], *end = resources;
    struct decision_notes notes;

    if (d == NULL || d->verdict == VERDICT_STAGED)
        return;
    decision_notes_parse(d->reason, &notes);
    *end = '\0';
    for (size_t i = 0; i < d->n_branches && i < BRANCH_LIMIT; i++)
        end = stpcpy(stpcpy(end, i > 0 ? "," : ""), d->branches[i].resource);
    emit_event(ld, (struct txn_event){.id = d->id,
                                      .outcome = name_outcome(d->verdict),
                                      .resources = resources,
                                      .reason = notes.reason});
}

void txn_events_note_recovered(const struct leader *ld, const struct wire_report *r, enum verdict verdict)
{
    if (ld->ops.transaction != NULL)
        emit_event(ld, (struct txn_event){.id = r->id,
                                          .outcome = name_outcome(verdict),
                                          .resources = r->resource,
                                          .reason = "the agent has finished an abandoned branch"});
}
