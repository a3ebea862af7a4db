/* lookups: serves WIRE_OUTCOME, the look-up of a transaction's outcome.
 *
 * If the outcome may still change, the leader answers when an entry that it proposed after the question is
 * committed. Otherwise a node that has lost the lead without knowing it could answer "pending" although another
 * leader has decided (linearizable reads; Ongaro 2014, 6.4).
 */
#ifndef ASSENT_LEADER_CLIENTS_LOOKUPS_H
#define ASSENT_LEADER_CLIENTS_LOOKUPS_H

#include "coordinator/leader/core/state.h"

extern const struct leader_part lookups_part;

void lookups_request(struct leader *ld, const struct reply_to *from, const struct wire_outcome *m);

/* Answers if the applied log contains the decision, which never changes; any node may do so. Otherwise it
 * sends nothing and returns false. */
bool lookups_answer_if_final(struct leader *ld, const struct reply_to *from, const struct wire_outcome *m);

#endif
