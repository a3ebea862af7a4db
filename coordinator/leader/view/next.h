/* view/next: says in one sentence what will happen next to a transaction, and who does it. */
#ifndef ASSENT_LEADER_VIEW_NEXT_H
#define ASSENT_LEADER_VIEW_NEXT_H

#include "coordinator/leader/core/state.h"
#include "coordinator/leader/view/transactions.h"

/* One transaction, as view/transactions.c puts it together for an operator. */
struct view {
    struct leader *ld;
    uint64_t now, wall;
    const struct leader_txn *txn;
    const struct decision *decision;
    const struct session *session;
    enum ledger_status status;
    struct leader_transaction t;
    struct leader_branch branches[BRANCH_LIMIT];
    char next[1024];
    char label[NAME_LIMIT + 1];
};

/* Returns whether the branch may commit only after another one. */
bool view_waits_for_another(const struct view *v, const struct leader_branch *b);

/* Sets t.next. Everything else must be filled in. */
void view_next(struct view *v);

#endif
