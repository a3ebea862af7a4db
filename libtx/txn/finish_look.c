/* finish_look: checks that each connection still holds its branch, before anything is prepared, committed or
 * rolled back. An application, its driver or its connection pool may have ended a branch by itself. See
 * finish.h.
 */
#include <stdio.h>

#include "libtx/txn/finish_inside.h"

static bool finish_holds(struct txn_branch *b)
{
    return b->driver->holds == NULL || b->driver->holds(b);
}

static void finish_after_look(struct finish *f)
{
    finish_enter(f, f->commits ? PHASE_VOTE : PHASE_ROLLBACK);
}

void finish_begin(struct finish *f)
{
    for (size_t i = 0; i < f->txn->n_branches; i++) {
        if (!finish_holds(finish_branch(f, i))) {
            finish_enter(f, PHASE_LOOK);
            return;
        }
    }
    finish_after_look(f);
}

void finish_enter_look(struct finish *f)
{
    for (size_t i = 0; i < f->txn->n_branches; i++) {
        if (!finish_holds(finish_branch(f, i)))
            finish_start(f, finish_branch(f, i), OP_LOOK);
    }
}

bool finish_step_look(struct finish *f)
{
    finish_after_look(f);
    return true;
}
