/* left_branches: an array of the branches that delay an acknowledgement. */
#include "libtx/client/session/left_branches.h"

#include <stdlib.h>
#include <string.h>

/* Returns false if every transaction has a branch that may still be prepared. */
static bool drop_oldest_missing(struct left_branches *all, left_branches_callback on_dropped, void *arg)
{
    for (size_t first = 0, end = 0; first < all->n; first = end) {
        const struct txid id = all->items[first].id;
        bool are_missing = true;

        for (; end < all->n && txid_equal(&all->items[end].id, &id); end++)
            are_missing &= all->items[end].missing_ms != 0;
        if (!are_missing)
            continue;
        memmove(all->items + first, all->items + end, (all->n - end) * sizeof *all->items);
        all->n -= end - first;
        on_dropped(arg, &id);
        return true;
    }
    return false;
}

bool left_branches_add(struct left_branches *all, const struct left_branch *branches, size_t n,
                       left_branches_callback on_dropped, void *arg)
{
    struct left_branch *items;

    while (all->n + n > LEFT_BRANCHES_LIMIT) {
        if (!drop_oldest_missing(all, on_dropped, arg))
            return false;
    }
    items = realloc(all->items, (all->n + n) * sizeof *items);
    if (items == NULL)
        return false;
    memcpy(items + all->n, branches, n * sizeof *items);
    all->items = items;
    all->n += n;
    return true;
}

/* Notes whether the scan lacks the branch, and returns whether the branch may leave the list. */
static bool take_scan(struct left_branch *b, const struct left_scan *scan)
{
    if (scan->requested_ms <= b->due_ms || strcmp(b->resource, scan->resource) != 0)
        return false;
    if (!scan->lacks(scan->arg, b))
        b->missing_ms = 0;
    else if (b->missing_ms == 0)
        b->missing_ms = scan->requested_ms;
    return b->missing_ms != 0 && scan->requested_ms - b->missing_ms >= LEFT_BRANCH_HOLD_MS;
}

void left_branches_sweep(struct left_branches *all, const struct left_scan *scan,
                         left_branches_callback on_dropped, void *arg)
{
    size_t n_kept = 0;

    for (size_t i = 0; i < all->n; i++) {
        struct left_branch b = all->items[i];
        bool has_earlier = n_kept > 0 && txid_equal(&all->items[n_kept - 1].id, &b.id);
        bool has_later = i + 1 < all->n && txid_equal(&all->items[i + 1].id, &b.id);

        if (!take_scan(&b, scan))
            all->items[n_kept++] = b;
        else if (!has_earlier && !has_later)
            on_dropped(arg, &b.id);
    }
    all->n = n_kept;
}

void left_branches_release(struct left_branches *all)
{
    free(all->items);
    *all = (struct left_branches){0};
}
