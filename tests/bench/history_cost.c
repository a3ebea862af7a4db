/* history_cost: measures what the history costs the coordinators, and how fast txadmin reads it.
 *
 *   history_cost rates     prints the decisions per second with and without a history, as input for `ratios`
 *   history_cost search    times txadmin on a million decisions, while further ones go on
 *
 * No database is involved (tests/lib/load/decisions.h). */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/json.h"
#include "libtx/txbench/bench.h"
#include "tests/lib/load/decisions.h"

enum { NODES = 3, ROUNDS = 11, LOADS = 3, STORED = 1000000, TRIES = 5 };

/* Each count takes about a second. */
static const struct {
    unsigned outstanding, count;
} loads[LOADS] = {{1, 2000}, {32, 30000}, {256, 80000}};

static struct world *world;

static void open_group(unsigned n, const char *history)
{
    struct tx_error e;

    world = world_new(&(struct world_options){.name = "history"});
    for (unsigned id = 1; id <= n; id++) {
        struct world_process *node = world_node_new(world, id, true, WORLD_ARGS("--history", history));

        (id == 1 ? world_node_begin : world_node_add)(world, node, id);
    }
    if (decisions_register(world, &e) != TX_OK)
        world_fail(world, "%s", e.msg);
}

static void close_group(void)
{
    if (!world_free(world, false))
        exit(1);
}

/* Returns the decisions per second. */
static double decide(unsigned outstanding, uint64_t count, const int *stop)
{
    const struct decisions_options options = {
        .coordinators = world_coordinators(world), .outstanding = outstanding, .count = count, .stop = stop};
    double began = bench_now();
    struct tx_error e;
    uint64_t done;

    if (decisions_run(&options, &done, &e) != TX_OK)
        world_fail(world, "%s", e.msg);
    return (double)done / (bench_now() - began);
}

static void print_rates(unsigned nodes, unsigned round)
{
    double rates[2][LOADS];

    for (unsigned turn = 0; turn < 2; turn++) {
        unsigned is_off = (turn + round) % 2;

        open_group(nodes, is_off ? "0s" : "7d");
        for (size_t i = 0; i < LOADS; i++)
            rates[is_off][i] = decide(loads[i].outstanding, loads[i].count, NULL);
        close_group();
    }
    for (size_t i = 0; i < LOADS; i++) {
        for (unsigned is_off = 0; is_off < 2; is_off++)
            printf("decisions/s, nodes: %u, outstanding: %u\t%.0f%c", nodes, loads[i].outstanding,
                   rates[is_off][i], is_off ? '\n' : '\t');
    }
}

static void *decide_until(void *stop)
{
    (void)decide(1, 0, stop);
    return NULL;
}

static int compare_doubles(const void *a, const void *b)
{
    return (*(const double *)a > *(const double *)b) - (*(const double *)a < *(const double *)b);
}

static void time_command(const char *title, const char *const *args, int code)
{
    double seconds[TRIES];

    for (size_t i = 0; i < TRIES; i++) {
        double began = bench_now();
        struct world_output o = world_admin(world, args);

        seconds[i] = bench_now() - began;
        if (o.code != code)
            world_fail(world, "%s: exit status %d: %s", title, o.code, o.error);
        world_output_release(&o);
    }
    qsort(seconds, TRIES, sizeof *seconds, compare_doubles);
    printf("%-44s %8.2f s\n", title, seconds[TRIES / 2]);
}

static void print_searches(void)
{
    char id[TXID_TEXT_SIZE];
    struct world_output o;
    pthread_t load;
    cJSON *oldest;
    int stop = 0;

    open_group(NODES, "7d");
    (void)decide(1, 1, NULL);
    o = world_admin(world, WORLD_ARGS("history", "--json"));
    oldest = json_parse(strtok(o.text, "\n"));
    snprintf(id, sizeof id, "%s", json_text(oldest, "id"));
    cJSON_Delete(oldest);
    world_output_release(&o);
    (void)decide(loads[LOADS - 1].outstanding, STORED, NULL);

    if (pthread_create(&load, NULL, decide_until, &stop) != 0)
        world_fail(world, "cannot start a thread");
    time_command("show the oldest of a million by its id", WORLD_ARGS("show", id), 0);
    time_command("the same by the end of its id", WORLD_ARGS("show", id + strlen(id) - 8), 0);
    time_command("show a name that none has", WORLD_ARGS("show", "order 7"), 1);
    time_command("list the newest 100,000 as JSON", WORLD_ARGS("history", "--json", "--limit", "100000"), 0);
    __atomic_store_n(&stop, 1, __ATOMIC_RELAXED);
    pthread_join(load, NULL);
    close_group();
}

int main(int argc, char **argv)
{
    if (argc == 2 && strcmp(argv[1], "search") == 0) {
        print_searches();
    } else if (argc == 2 && strcmp(argv[1], "rates") == 0) {
        for (unsigned round = 0; round < ROUNDS; round++) {
            print_rates(1, round);
            print_rates(NODES, round);
        }
    } else {
        fputs("usage: history_cost rates|search\n", stderr);
        return 2;
    }
    return 0;
}
