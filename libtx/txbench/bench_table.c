/* bench_table: takes the medians of the rounds, and prints txbench's result table. */
#include "libtx/txbench/bench_table.h"

#include <cjson/cJSON.h>
#include <stdio.h>
#include <string.h>

static struct bench_cpu median_cpu(const struct bench_figures *rounds, size_t n)
{
    struct bench_cpu cpu;
    double v[BENCH_ROUNDS];

    for (int p = 0; p < BENCH_PROCESSES; p++) {
        for (size_t i = 0; i < n; i++)
            v[i] = rounds[i].cpu.ms[p];
        cpu.ms[p] = bench_median(v, n);
    }
    for (size_t i = 0; i < n; i++)
        v[i] = rounds[i].cpu.switches;
    cpu.switches = bench_median(v, n);
    return cpu;
}

static struct bench_figures median_figures(const struct bench_figures *rounds, size_t n)
{
    double v[3][BENCH_ROUNDS];

    for (size_t i = 0; i < n; i++) {
        v[0][i] = rounds[i].per_second;
        v[1][i] = rounds[i].p50_ms;
        v[2][i] = rounds[i].p99_ms;
    }
    return (struct bench_figures){bench_median(v[0], n), bench_median(v[1], n), bench_median(v[2], n),
                                  median_cpu(rounds, n)};
}

void bench_row_condense(struct bench_row *row, const struct bench_figures *rounds,
                        const struct bench_figures *base, size_t n)
{
    double throughput[BENCH_ROUNDS], p50[BENCH_ROUNDS], p99[BENCH_ROUNDS], added[BENCH_ROUNDS];

    row->figures = median_figures(rounds, n);
    memcpy(row->rounds, rounds, n * sizeof *rounds);
    row->n_rounds = n;
    if (base == NULL)
        return;
    for (size_t r = 0; r < n; r++) {
        throughput[r] = rounds[r].per_second / base[r].per_second;
        p50[r] = rounds[r].p50_ms / base[r].p50_ms;
        p99[r] = rounds[r].p99_ms / base[r].p99_ms;
        added[r] = bench_cpu_sum_ms(&rounds[r].cpu) - bench_cpu_sum_ms(&base[r].cpu);
    }
    row->ratio_throughput = bench_median(throughput, n);
    row->ratio_p50 = bench_median(p50, n);
    row->ratio_p99 = bench_median(p99, n);
    row->added_cpu_ms = bench_median(added, n);
}

static bool has_base(const struct bench_row *row)
{
    return row->ratio_throughput > 0;
}

static bool has_cpu(const struct bench_row *row)
{
    return bench_cpu_sum_ms(&row->figures.cpu) > 0;
}

/* Text */

/* Columns that only some runs need. */
struct optional_columns {
    bool branches, ratio_p99;
};

static void print_run_heading(struct optional_columns with)
{
    printf("%7s  %s%-8s", "clients", with.branches ? "branches " : "", "mode");
}

static void print_run(const struct bench_row *row, struct optional_columns with)
{
    printf("\n%7u  ", row->clients);
    if (with.branches)
        printf("%8u ", row->branches);
    printf("%-8s", row->name);
}

static void print_speed(const struct bench_row *rows, size_t n, const char *base, struct optional_columns with)
{
    print_run_heading(with);
    printf(" %10s %9s %9s %6s:%6s %6s:%6s", "tx/s", "p50 ms", "p99 ms", "tx/s ", base, "p50 ", base);
    if (with.ratio_p99)
        printf(" %6s:%6s", "p99 ", base);
    for (const struct bench_row *r = rows; r < rows + n; r++) {
        print_run(r, with);
        printf(" %10.0f %9.3f %9.3f", r->figures.per_second, r->figures.p50_ms, r->figures.p99_ms);
        if (has_base(r))
            printf(" %13.2f %13.2f", r->ratio_throughput, r->ratio_p50);
        if (has_base(r) && with.ratio_p99)
            printf(" %13.2f", r->ratio_p99);
    }
    printf("\n");
}

static void print_cpu(const struct bench_row *rows, size_t n, const char *base, struct optional_columns with)
{
    printf("\nPer transaction: context switches of the machine, and milliseconds of processor time\n");
    print_run_heading(with);
    printf(" %10s", "switches");
    for (int p = 0; p < BENCH_PROCESSES; p++)
        printf(" %12s", bench_process_names[p]);
    printf(" %7s   sum - %s", "sum", base);
    for (const struct bench_row *r = rows; r < rows + n; r++) {
        print_run(r, with);
        printf(" %10.1f", r->figures.cpu.switches);
        for (int p = 0; p < BENCH_PROCESSES; p++)
            printf(" %12.3f", r->figures.cpu.ms[p]);
        printf(" %7.3f", bench_cpu_sum_ms(&r->figures.cpu));
        if (has_base(r))
            printf(" %13.3f", r->added_cpu_ms);
    }
    printf("\n");
}

void bench_table_print(const struct bench_row *rows, size_t n, const char *base)
{
    struct optional_columns with = {false, false};

    for (size_t i = 0; i < n; i++) {
        with.branches |= rows[i].branches != 2;
        with.ratio_p99 |= rows[i].mode == BENCH_LARGE;
    }
    print_speed(rows, n, base, with);
    if (n > 0 && has_cpu(rows))
        print_cpu(rows, n, base, with);
}

/* JSON */

static void add_figures(cJSON *o, const struct bench_figures *f, bool with_cpu)
{
    cJSON *ms;

    cJSON_AddNumberToObject(o, "transactions_per_second", f->per_second);
    cJSON_AddNumberToObject(o, "p50_ms", f->p50_ms);
    cJSON_AddNumberToObject(o, "p99_ms", f->p99_ms);
    if (!with_cpu)
        return;
    ms = cJSON_AddObjectToObject(o, "cpu_ms");
    for (int p = 0; p < BENCH_PROCESSES; p++)
        cJSON_AddNumberToObject(ms, bench_process_names[p], f->cpu.ms[p]);
    cJSON_AddNumberToObject(o, "context_switches", f->cpu.switches);
}

static void add_rounds(cJSON *list, const struct bench_row *row)
{
    for (size_t i = 0; i < row->n_rounds; i++) {
        cJSON *o = cJSON_CreateObject();

        add_figures(o, &row->rounds[i], has_cpu(row));
        cJSON_AddItemToArray(list, o);
    }
}

static cJSON *row_json(const struct bench_row *row, const char *base)
{
    cJSON *o = cJSON_CreateObject();

    cJSON_AddNumberToObject(o, "clients", row->clients);
    cJSON_AddNumberToObject(o, "branches", row->branches);
    cJSON_AddStringToObject(o, "mode", row->name);
    add_figures(o, &row->figures, has_cpu(row));
    if (has_base(row)) {
        cJSON_AddStringToObject(o, "base", base);
        cJSON_AddNumberToObject(o, "throughput_to_base", row->ratio_throughput);
        cJSON_AddNumberToObject(o, "p50_to_base", row->ratio_p50);
        cJSON_AddNumberToObject(o, "p99_to_base", row->ratio_p99);
    }
    if (has_base(row) && has_cpu(row))
        cJSON_AddNumberToObject(o, "cpu_ms_above_base", row->added_cpu_ms);
    add_rounds(cJSON_AddArrayToObject(o, "rounds"), row);
    return o;
}

void bench_table_print_json(const struct bench_row *rows, size_t n, const char *base)
{
    cJSON *list = cJSON_CreateArray();
    char *text;

    for (size_t i = 0; i < n; i++)
        cJSON_AddItemToArray(list, row_json(&rows[i], base));
    text = cJSON_Print(list);
    puts(text);
    cJSON_free(text);
    cJSON_Delete(list);
}
