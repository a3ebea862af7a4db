/* left_branches: an array of the branches that delay an acknowledgement. */
#include "libtx/client/session/left_branches.h"

#include <stdlib.h>
#include <string.h>

enum { LEFT_BRANCHES_LIMIT = 4096 };

bool left_branches_add(struct left_branches *all, const struct left_branch *branches, size_t n)
{
    struct left_branch *items;

    if (all->n + n > LEFT_BRANCHES_LIMIT)
        return false;
    items = realloc(all->items, (all->n + n) * sizeof *items);
    if (items == NULL)
        return false;
    memcpy(items + all->n, branches, n * sizeof *items);
    all->items = items;
    all->n += n;
    return true;
}

void left_branches_sweep(struct left_branches *all, uint64_t scan_ms, left_branch_test is_gone, void *test_arg,
                         void (*on_finished)(void *arg, const struct txid *id), void *arg)
{
    size_t n_kept = 0;

    for (size_t i = 0; i < all->n; i++) {
        const struct left_branch b = all->items[i];
        bool has_earlier = n_kept > 0 && txid_equal(&all->items[n_kept - 1].id, &b.id);
        bool has_later = i + 1 < all->n && txid_equal(&all->items[i + 1].id, &b.id);

        if (scan_ms <= b.due_ms || !is_gone(test_arg, &b))
            all->items[n_kept++] = b;
        else if (!has_earlier && !has_later)
            on_finished(arg, &b.id);
    }
    all->n = n_kept;
}

void left_branches_release(struct left_branches *all)
{
    free(all->items);
    *all = (struct left_branches){0};
}
