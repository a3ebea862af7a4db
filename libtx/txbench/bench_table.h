/* bench_table: condenses the rounds of each mode into one row, and prints the rows. */
#ifndef ASSENT_BENCH_TABLE_H
#define ASSENT_BENCH_TABLE_H

#include "libtx/txbench/bench.h"

enum { BENCH_ROUNDS = 99 };

struct bench_row {
    unsigned clients, branches;
    enum bench_mode mode;
    const char *name;
    struct bench_figures figures; /* the medians */
    struct bench_figures rounds[BENCH_ROUNDS];
    size_t n_rounds;
    /* Each round is compared with the same round of the base mode, because a disturbance hits both. These are
     * the medians of the comparisons, or 0 without a base. */
    double ratio_throughput, ratio_p50, ratio_p99, added_cpu_ms;
};

/* Fills in n rounds and their medians. `base` has the rounds of the base mode, or is NULL. */
void bench_row_condense(struct bench_row *row, const struct bench_figures *rounds,
                        const struct bench_figures *base, size_t n);

void bench_table_print(const struct bench_row *rows, size_t n, const char *base);
void bench_table_print_json(const struct bench_row *rows, size_t n, const char *base);

#endif
