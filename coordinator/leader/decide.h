/* decide: requests about one transaction: DECIDE and OUTCOME. */
#ifndef ASSENT_DECIDE_H
#define ASSENT_DECIDE_H

#include "coordinator/leader/leader_internal.h"

void decide_request(struct leader *ld, const struct reply_to *from, const struct wire_decide *m);
/* Answers if the applied log contains the decision, which never changes; any node may do so. Otherwise it
 * sends nothing and returns false. */
bool decide_answer_if_final(struct leader *ld, const struct reply_to *from, const struct wire_outcome *m);
/* Answers with the outcome that the ledger has now. */
void decide_answer_outcome(struct leader *ld, const struct reply_to *to, const struct txid *id);
void decide_outcome(struct leader *ld, const struct reply_to *from, const struct wire_outcome *m);

#endif
