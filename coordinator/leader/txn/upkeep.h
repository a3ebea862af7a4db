/* upkeep: keeps transactions going when no request or record moves them: after a timeout, a lost proposal or an
 * election. */
#ifndef ASSENT_LEADER_TXN_UPKEEP_H
#define ASSENT_LEADER_TXN_UPKEEP_H

#include "coordinator/leader/core/interface.h"

extern const struct leader_part upkeep_part;

/* Resumes every unfinished decision in the ledger. Call it only while the leader has no transactions. */
void upkeep_adopt_all(struct leader *ld);

#endif
