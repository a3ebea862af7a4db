/* view/state: maps the states that operators see to their names. */
#include "coordinator/leader/view/state.h"

const char *view_txn_state_name(enum view_txn_state state)
{
    static const char *const names[] = {
        [VIEW_TXN_OPEN] = "open",
        [VIEW_TXN_IN_DOUBT] = "in doubt",
        [VIEW_TXN_COMMITTING] = "committing",
        [VIEW_TXN_ABORTING] = "aborting",
        [VIEW_TXN_FINISHED] = "finished",
        [VIEW_TXN_HEURISTIC] = "heuristic",
        [VIEW_TXN_NEW] = "new",
        [VIEW_TXN_PREPARING] = "preparing",
        [VIEW_TXN_STAGING] = "staging",
        [VIEW_TXN_STAGED] = "staged",
        [VIEW_TXN_INSPECTING] = "inspecting",
        [VIEW_TXN_DECIDING] = "deciding",
        [VIEW_TXN_RESOLVING] = "resolving",
        [VIEW_TXN_ENDING] = "ending",
        [VIEW_TXN_OVER] = "over",
    };

    return names[state];
}

const char *view_branch_state_name(enum view_branch_state state)
{
    static const char *const names[] = {
        [VIEW_BRANCH_OPEN] = "open",
        [VIEW_BRANCH_UNKNOWN] = "unknown",
        [VIEW_BRANCH_PREPARING] = "preparing",
        [VIEW_BRANCH_VOTED_YES] = "voted yes",
        [VIEW_BRANCH_READ_ONLY] = "read-only",
        [VIEW_BRANCH_PREPARED] = "prepared",
        [VIEW_BRANCH_COMMITTING] = "committing",
        [VIEW_BRANCH_COMMITTED] = "committed",
        [VIEW_BRANCH_ROLLING_BACK] = "rolling back",
        [VIEW_BRANCH_ROLLED_BACK] = "rolled back",
        [VIEW_BRANCH_HEURISTIC_COMMIT] = "heuristic commit",
        [VIEW_BRANCH_HEURISTIC_ROLLBACK] = "heuristic rollback",
        [VIEW_BRANCH_HEURISTIC_HAZARD] = "heuristic hazard",
    };

    return names[state];
}

bool view_branch_is_finishing(enum view_branch_state state)
{
    return state == VIEW_BRANCH_COMMITTING || state == VIEW_BRANCH_ROLLING_BACK;
}
