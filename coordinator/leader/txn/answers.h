/* answers: sends clients the verdicts that they wait for. No function here frees a transaction. */
#ifndef ASSENT_LEADER_TXN_ANSWERS_H
#define ASSENT_LEADER_TXN_ANSWERS_H

#include "coordinator/leader/txn/leader_txn.h"

/* Returns whether the decided transaction has got as far as this enum wire_wait asks. */
bool answers_is_due(const struct leader_txn *t, uint8_t wait);
/* Answers with the final verdict. `t` may be NULL. */
void answers_send(struct leader *ld, const struct txid *id, const struct leader_txn *t,
                  const struct reply_to *to);
/* Answers the waiting requests that can be answered now. */
void answers_send_due(struct leader *ld, struct leader_txn *t);
/* Asks the waiting senders to repeat their requests. */
void answers_ask_again(struct leader *ld, struct leader_txn *t);

#endif
