/* invariants: reports a broken invariant, and limits the cost of the checks. */
#include "tests/invariants/invariants.h"

#include <stdio.h>
#include <stdlib.h>

enum {
    SMALL_ITEMS = 64,    /* a state up to this size is checked after every event */
    ITEMS_PER_EVENT = 4, /* the average cost of checking a larger state */
};

static void print_and_abort(const char *file, int line, const char *condition)
{
    fprintf(stderr, "%s:%d: broken invariant: %s\n", file, line, condition);
    abort();
}

void (*invariants_on_broken)(const char *file, int line, const char *condition) = print_and_abort;

bool invariants_are_due(size_t *n_skipped, size_t n_items)
{
    if (n_items <= SMALL_ITEMS)
        return true;
    if (++*n_skipped < n_items / ITEMS_PER_EVENT)
        return false;
    *n_skipped = 0;
    return true;
}
