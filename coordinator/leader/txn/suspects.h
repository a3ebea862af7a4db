/* suspects: distinguishes the heuristic outcomes that an operator must look into from those that did no harm.
 * It reads nothing but the ledger, so every node gives the same answer. */
#ifndef ASSENT_LEADER_TXN_SUSPECTS_H
#define ASSENT_LEADER_TXN_SUSPECTS_H

#include "coordinator/ledger/ledger.h"

enum suspicion {
    SUSPICION_NONE,
    SUSPICION_BRANCH,        /* a branch ended against the decision, or may have */
    SUSPICION_FORCED_COMMIT, /* an operator committed it, and a branch may never have been prepared */
    SUSPICION_FORCED_ABORT,  /* an operator aborted it, and it may have counted as committed before */
};

/* Returns why the transaction's databases may disagree with each other, or with its application. */
enum suspicion suspects_judge(const struct decision *decision);
/* Counts the transactions with a suspicion. Walks through the decisions only if one has a heuristic outcome. */
size_t suspects_count(const struct ledger *l);

#endif
