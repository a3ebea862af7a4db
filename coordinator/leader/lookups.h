/* lookups: serves WIRE_OUTCOME, the look-up of a transaction's outcome.
 *
 * If the outcome may still change, the leader answers when an entry that it proposed after the question is
 * committed. Otherwise a node that has lost the lead without knowing it could answer "pending" although another
 * leader has decided (linearizable reads; Ongaro 2014, 6.4).
 */
#ifndef ASSENT_LEADER_LOOKUPS_H
#define ASSENT_LEADER_LOOKUPS_H

#include "coordinator/leader/leader_internal.h"

struct lookups *lookups_new(void);

void lookups_request(struct leader *ld, const struct reply_to *from, const struct wire_outcome *m);

/* Answers if the applied log contains the decision, which never changes; any node may do so. Otherwise it
 * sends nothing and returns false. */
bool lookups_answer_if_final(struct leader *ld, const struct reply_to *from, const struct wire_outcome *m);

/* Answers each look-up that waited for the entry `proposal_id`. If the entry is not known to be committed, asks
 * the senders to retry instead. */
void lookups_proposed(struct leader *ld, uint64_t proposal_id, bool committed);
void lookups_clear(struct leader *ld, bool notify);

#endif
