/* txn_events: describes how each transaction ends, for the callback `transaction` of struct leader_ops. No
 * decision depends on it. Without that callback, these functions do nothing. */
#ifndef ASSENT_LEADER_TXN_TXN_EVENTS_H
#define ASSENT_LEADER_TXN_TXN_EVENTS_H

#include "coordinator/leader/core/interface.h"

/* The texts are valid during the callback. All but `outcome` may be NULL. */
struct txn_event {
    struct txid id;
    const char *outcome; /* "committed", "rolled_back", or "local" if the client needed no decision */
    const char *resources, *application, *label, *reason;
};

/* Call it before the ledger applies this RECORD_ACKNOWLEDGE, which may drop decisions. */
void txn_events_note_acknowledged(const struct leader *ld, const struct record *r);
/* Call it after the ledger has applied a RECORD_DECIDE that set the verdict. */
void txn_events_note_decided(const struct leader *ld, const struct record *r);
/* An agent has finished a branch that only its scan had reported. */
void txn_events_note_recovered(const struct leader *ld, const struct wire_report *r, enum verdict verdict);

#endif
