/* failover_print: prints the results of the failover measurement as a table or as JSON. */
#include <cjson/cJSON.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/bench/failover.h"

const char *const failover_mode_names[FAILOVER_MODES] = {"direct", "remote", "mixed", "logged"};

struct figures {
    double min, median, p90, max;
};

static int compare(const void *a, const void *b)
{
    double x = *(const double *)a, y = *(const double *)b;

    return (x > y) - (x < y);
}

static struct figures figures_of(const double *values, size_t n)
{
    double sorted[FAILOVER_ROUNDS_MAX];
    struct figures f = {0, 0, 0, 0};

    if (n == 0)
        return f;
    memcpy(sorted, values, n * sizeof *sorted);
    qsort(sorted, n, sizeof *sorted, compare);
    f.min = sorted[0];
    f.median = n % 2 == 1 ? sorted[n / 2] : (sorted[n / 2 - 1] + sorted[n / 2]) / 2;
    f.p90 = sorted[(n * 9 + 9) / 10 - 1];
    f.max = sorted[n - 1];
    return f;
}

void failover_print_head(void)
{
    printf("%-7s %3s | %8s %8s %8s | %8s %11s %8s %6s | %4s %4s %9s | %s\n", "mode", "n", "min, ms", "median",
           "max", "commits", "rolled back", "in doubt", "errors", "lost", "half", "otherwise", "fault");
}

void failover_print_row(const struct cell *c)
{
    struct figures wait = figures_of(c->wait_ms, c->n);

    printf("%-7s %3zu | %8.0f %8.0f %8.0f | %8zu %11zu %8zu %6zu | %4zu %4zu %9zu | %s: %s\n",
           failover_mode_names[c->mode], c->n, wait.min, wait.median, wait.max, c->committed, c->rolled_back,
           c->in_doubt, c->failures, c->lost, c->half, c->otherwise, c->fault->name, c->fault->text);
    fflush(stdout);
}

void failover_print_foot(void)
{
    printf("\nEach round counts the longest time between two commits in any of the bystander's %d threads.\n",
           FAILOVER_THREADS);
}

static cJSON *json_figures(struct figures f)
{
    cJSON *o = cJSON_CreateObject();

    cJSON_AddNumberToObject(o, "min", f.min);
    cJSON_AddNumberToObject(o, "median", f.median);
    cJSON_AddNumberToObject(o, "p90", f.p90);
    cJSON_AddNumberToObject(o, "max", f.max);
    return o;
}

static cJSON *json_cell(const struct cell *c)
{
    cJSON *o = cJSON_CreateObject();

    cJSON_AddStringToObject(o, "mode", failover_mode_names[c->mode]);
    cJSON_AddStringToObject(o, "fault", c->fault->name);
    cJSON_AddStringToObject(o, "text", c->fault->text);
    cJSON_AddNumberToObject(o, "row", (double)(c->fault - failover_faults));
    cJSON_AddNumberToObject(o, "rounds", (double)c->n);
    cJSON_AddItemToObject(o, "wait_ms", json_figures(figures_of(c->wait_ms, c->n)));
    cJSON_AddNumberToObject(o, "committed", (double)c->committed);
    cJSON_AddNumberToObject(o, "asked_again", (double)c->asked_again);
    cJSON_AddNumberToObject(o, "lost", (double)c->lost);
    cJSON_AddNumberToObject(o, "half", (double)c->half);
    cJSON_AddNumberToObject(o, "in_doubt", (double)c->in_doubt);
    cJSON_AddNumberToObject(o, "rolled_back", (double)c->rolled_back);
    cJSON_AddNumberToObject(o, "answered_otherwise", (double)c->otherwise);
    cJSON_AddNumberToObject(o, "other_errors", (double)c->failures);
    return o;
}

void failover_print_json(const struct cell *cells, size_t n)
{
    cJSON *list = cJSON_CreateArray();
    char *text;

    for (size_t i = 0; i < n; i++)
        cJSON_AddItemToArray(list, json_cell(&cells[i]));
    text = cJSON_Print(list);
    puts(text);
    cJSON_free(text);
    cJSON_Delete(list);
}
