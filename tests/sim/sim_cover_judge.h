/*
 * sim_cover_judge: checks the coverage of the transition tables. A long run must reach every row, except those
 * that are listed with a reason. Reaching a row that is listed as unreachable is a failure too.
 */
#ifndef ASSENT_SIM_COVER_JUDGE_H
#define ASSENT_SIM_COVER_JUDGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

struct cover_row {
    const char *state, *event, *reason;
    bool reached;
};

/*
 * An exception for the rows with this state, event and reason (NULL matches any reason). They are unreachable
 * or, with `rare`, so unlikely that a nightly run may miss them. `because` explains why.
 */
struct cover_never {
    const char *state, *event, *reason, *because;
    bool rare;
};

struct cover_table {
    const char *name;
    const struct cover_never *never;
    size_t n_never;
};

/*
 * Prints the rows whose coverage is unexpected, and returns the number of failures. A row that was not reached
 * is a failure only with `all`.
 */
unsigned cover_judge(FILE *out, const struct cover_table *t, const struct cover_row *rows, size_t n, bool all);

#endif
