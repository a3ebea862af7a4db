/* sim_cover_judge: compares the rows that a run has reached with the listed exceptions. */
#include "tests/sim/sim_cover_judge.h"

#include <string.h>

static bool fits(const struct cover_never *never, const struct cover_row *row)
{
    return strcmp(never->state, row->state) == 0 && strcmp(never->event, row->event) == 0 &&
           (never->reason == NULL || strcmp(never->reason, row->reason) == 0);
}

static const struct cover_never *find_never(const struct cover_table *t, const struct cover_row *row)
{
    for (size_t i = 0; i < t->n_never; i++) {
        if (fits(&t->never[i], row))
            return &t->never[i];
    }
    return NULL;
}

/* Prints and counts the exceptions that match no row of the table. */
static unsigned judge_never(FILE *out, const struct cover_table *t, const struct cover_row *rows, size_t n)
{
    unsigned wrong = 0;

    for (size_t i = 0; i < t->n_never; i++) {
        bool found = false;

        for (size_t k = 0; k < n; k++)
            found = found || fits(&t->never[i], &rows[k]);
        wrong += !found;
        if (!found)
            fprintf(out, "  no such row  %s: %s, %s\n", t->name, t->never[i].state, t->never[i].event);
    }
    return wrong;
}

static void print_row(FILE *out, const struct cover_table *t, const struct cover_row *row,
                      const struct cover_never *never)
{
    fprintf(out, "  %s  %s: %s, %s: %s%s%s%s\n",
            row->reached    ? "reached    "
            : never != NULL ? "rare       "
                            : "not reached",
            t->name, row->state, row->event, row->reason, never != NULL ? " (" : "",
            never != NULL ? never->because : "", never != NULL ? ")" : "");
}

/* Returns true if the row fails the coverage check. */
static bool judge_row(FILE *out, const struct cover_table *t, const struct cover_row *row, bool all)
{
    const struct cover_never *never = find_never(t, row);
    bool rare = never != NULL && never->rare, expected = never == NULL || rare;

    if (row->reached != expected)
        print_row(out, t, row, never);
    return !rare && row->reached != expected && (all || row->reached);
}

unsigned cover_judge(FILE *out, const struct cover_table *t, const struct cover_row *rows, size_t n, bool all)
{
    unsigned wrong = judge_never(out, t, rows, n);
    size_t reached = 0, out_of_reach = 0;

    for (size_t i = 0; i < n; i++) {
        const struct cover_never *never = find_never(t, &rows[i]);

        reached += rows[i].reached;
        out_of_reach += never != NULL && !never->rare;
        wrong += judge_row(out, t, &rows[i], all);
    }
    fprintf(out, "%-17s %zu of %zu rows reached, %zu are out of reach\n", t->name, reached, n, out_of_reach);
    return wrong;
}
