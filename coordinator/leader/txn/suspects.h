/* suspects: distinguishes the heuristic outcomes that an operator must look into from those that did no harm.
 * It reads nothing but the ledger, so every node gives the same answer. */
#ifndef ASSENT_LEADER_TXN_SUSPECTS_H
#define ASSENT_LEADER_TXN_SUSPECTS_H

#include "coordinator/ledger/ledger.h"

/* The reason of an operator's ABORT in an open session, with nothing staged. Ledgers store this text, so it
 * must never change. People get another one from suspects_reword(). */
#define REASON_SAFE_ABORT "decided by the operator while nobody could have committed it"

enum suspicion {
    SUSPICION_NONE,
    SUSPICION_BRANCH,        /* a branch ended against the decision, or may have */
    SUSPICION_FORCED_COMMIT, /* an operator committed it, and a branch may never have been prepared */
    SUSPICION_FORCED_ABORT,  /* an operator aborted it, and it may have counted as committed before */
};

/* Returns why the transaction's databases may disagree with each other, or with its application. */
enum suspicion suspects_judge(const struct decision *decision);
/* Returns a stored reason as applications and operators read it. `reason` may be NULL. */
const char *suspects_reword(const char *reason);
/* Counts the transactions with a suspicion. Walks through the decisions only if one has a heuristic outcome. */
size_t suspects_count(const struct ledger *l);

#endif
