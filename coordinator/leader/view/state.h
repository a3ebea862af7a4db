/* view/state: the states in which operators see transactions and branches, and their names in JSON. */
#ifndef ASSENT_LEADER_VIEW_STATE_H
#define ASSENT_LEADER_VIEW_STATE_H

#include <stdbool.h>

enum view_txn_state {
    VIEW_TXN_OPEN,     /* its client or an agent reports it as old */
    VIEW_TXN_IN_DOUBT, /* it has prepared branches, and nobody has asked for a decision */
    VIEW_TXN_COMMITTING,
    VIEW_TXN_ABORTING,
    VIEW_TXN_FINISHED,
    VIEW_TXN_HEURISTIC,
    /* A transaction without a decision shows its enum commit_state. */
    VIEW_TXN_NEW,
    VIEW_TXN_PREPARING,
    VIEW_TXN_STAGING,
    VIEW_TXN_STAGED,
    VIEW_TXN_INSPECTING,
    VIEW_TXN_DECIDING,
    VIEW_TXN_RESOLVING,
    VIEW_TXN_ENDING,
    VIEW_TXN_OVER,
};

enum view_branch_state {
    VIEW_BRANCH_OPEN,
    VIEW_BRANCH_UNKNOWN, /* it was open, and may be prepared or lost */
    VIEW_BRANCH_PREPARING,
    VIEW_BRANCH_VOTED_YES,
    VIEW_BRANCH_READ_ONLY,
    VIEW_BRANCH_PREPARED, /* by its client, or seen by a scan */
    VIEW_BRANCH_COMMITTING,
    VIEW_BRANCH_COMMITTED,
    VIEW_BRANCH_ROLLING_BACK,
    VIEW_BRANCH_ROLLED_BACK,
    VIEW_BRANCH_HEURISTIC_COMMIT,
    VIEW_BRANCH_HEURISTIC_ROLLBACK,
    VIEW_BRANCH_HEURISTIC_HAZARD,
};

const char *view_txn_state_name(enum view_txn_state state);
const char *view_branch_state_name(enum view_branch_state state);

/* Whether the branch is being committed or rolled back. */
bool view_branch_is_finishing(enum view_branch_state state);

#endif
