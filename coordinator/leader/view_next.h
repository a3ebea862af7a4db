/* view_next: what will happen next to a transaction, and who does it, in a sentence for its view. Called by
 * driver_view; reads what it has put together, driver's tables and the ledger.
 */
#ifndef ASSENT_VIEW_NEXT_H
#define ASSENT_VIEW_NEXT_H

#include "coordinator/leader/base/driver_internal.h"

/* One transaction as it is put together. */
struct view {
    struct driver *d;
    uint64_t now, wall;
    const struct flight *flight;
    const struct decision *decision;
    const struct session *session;
    enum standing standing;
    struct driver_transaction t;
    struct driver_branch branches[BRANCH_LIMIT];
    char next[512];
};

/* Sets t.next, from everything else. */
void view_next(struct view *v);

#endif
