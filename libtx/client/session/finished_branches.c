/* finished_branches: keeps committed branches in an array until they are reported. */
#include "libtx/client/session/finished_branches.h"

#include <stdlib.h>
#include <sys/param.h>

void finished_branches_release(struct finished_branches *all)
{
    free(all->entries);
    *all = (struct finished_branches){0};
}

void finished_branches_add(struct finished_branches *all, struct finished_branch branch, uint64_t due_ms)
{
    if (all->n == all->capacity) {
        size_t capacity = MAX(2 * all->capacity, 16);
        struct finished_entry *grown =
            capacity <= FINISHED_BRANCHES_LIMIT ? realloc(all->entries, capacity * sizeof *grown) : NULL;

        if (grown == NULL)
            return;
        all->entries = grown;
        all->capacity = capacity;
    }
    all->entries[all->n++] = (struct finished_entry){branch, due_ms};
}

void finished_branches_remove(struct finished_branches *all, struct finished_branch branch)
{
    size_t n_kept = 0;

    for (size_t i = 0; i < all->n; i++) {
        const struct finished_branch *b = &all->entries[i].branch;

        if (b->sequence != branch.sequence || (branch.number != 0 && b->number != branch.number))
            all->entries[n_kept++] = all->entries[i];
    }
    all->n = n_kept;
}

uint64_t finished_branches_due_ms(const struct finished_branches *all)
{
    return all->n > 0 ? all->entries[0].due_ms : UINT64_MAX;
}

size_t finished_branches_copy(const struct finished_branches *all, struct finished_branch out[BRANCH_LIMIT])
{
    size_t n = MIN(all->n, BRANCH_LIMIT);

    for (size_t i = 0; i < n; i++)
        out[i] = all->entries[i].branch;
    return n;
}
