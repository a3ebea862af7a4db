/* references: keeps the commits sorted by time, and thins them out. */
#include "coordinator/leader/recovery/references.h"

#include <string.h>

static uint64_t slice_of(const struct reference_commit *commit)
{
    return commit->at_ms / REFERENCE_SLICE_MS;
}

/* Returns the index that the dropped commit had. */
static size_t drop_one(struct references *set)
{
    struct reference_commit *items = set->items;
    size_t at = 0;

    for (size_t i = 1; i + 1 < set->n; i++) {
        if (items[i + 1].at_ms - items[i].at_ms <= items[at + 1].at_ms - items[at].at_ms)
            at = i;
    }
    set->n--;
    memmove(&items[at], &items[at + 1], (set->n - at) * sizeof *items);
    return at;
}

void references_add(struct references *set, const struct reference_commit *commit)
{
    struct reference_commit *items = set->items;
    size_t at = set->n;

    while (at > 0 && slice_of(&items[at - 1]) > slice_of(commit))
        at--;
    if (at > 0 && slice_of(&items[at - 1]) == slice_of(commit)) {
        if (commit->at_ms >= items[at - 1].at_ms)
            items[at - 1] = *commit;
        return;
    }
    if (set->n == REFERENCE_LIMIT && drop_one(set) < at)
        at--;
    memmove(&items[at + 1], &items[at], (set->n - at) * sizeof *items);
    items[at] = *commit;
    set->n++;
}

void references_move(struct references *to, struct references *from)
{
    for (size_t i = 0; i < from->n; i++)
        references_add(to, &from->items[i]);
    from->n = 0;
}

const struct reference_commit *references_get_newest(const struct references *set)
{
    return set->n > 0 ? &set->items[set->n - 1] : NULL;
}
