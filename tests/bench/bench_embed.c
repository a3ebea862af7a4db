/* bench_embed [ROUNDS [MS]]: the throughput of a stock in SQLite, with libtx's journal and with its own
 * prepare. Each transaction takes one bolt. Each round measures all four cells, and a ratio is the median of
 * the rounds' ratios. It runs under distance/run. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "libtx/txbench/bench.h"
#include "tests/bench/preparing_stock.h"
#include "tests/lib/world/sqlite_stock.h"

enum { MANY = 16, ROUND_LIMIT = 99, READY_MS = 30000 };
enum { JOURNAL_ONE, PREPARING_ONE, JOURNAL_MANY, PREPARING_MANY, CELLS };

static struct cell {
    const char *resource;
    int clients;
    atomic_llong commits;
    double rates[ROUND_LIMIT];
} cells[CELLS] = {{.resource = "stock", .clients = 1},
                  {.resource = "preparing", .clients = 1},
                  {.resource = "stock", .clients = MANY},
                  {.resource = "preparing", .clients = MANY}};

static struct world *world;
static tx_client *client;
static uint64_t end_ms;

static int take_bolt(txn *t, void *arg, struct tx_error *e)
{
    const struct cell *c = arg;

    return txn_exec(t, c->resource, "take", 2, WORLD_ARGS("bolt", "1"), NULL, e);
}

static void *run_client(void *arg)
{
    struct cell *c = arg;
    struct tx_error e;

    for (; world_now_ms() < end_ms; c->commits++) {
        if (txn_run(client, take_bolt, c, 0, NULL, &e) != TX_OK)
            world_fail(world, "%s: %s", c->resource, e.msg);
    }
    return NULL;
}

static double measure(struct cell *c, unsigned ms)
{
    const uint64_t start_ms = world_now_ms();
    const long long before = c->commits;
    const int n = c->clients;
    pthread_t threads[MANY];

    end_ms = start_ms + ms;
    for (int i = 0; i < n; i++) {
        if (pthread_create(&threads[i], NULL, run_client, c) != 0)
            world_fail(world, "cannot start a thread");
    }
    for (int i = 0; i < n; i++)
        pthread_join(threads[i], NULL);
    return 1000.0 * (double)(c->commits - before) / (double)(world_now_ms() - start_ms);
}

/* `base` may be NULL. */
static double median(const struct cell *c, const struct cell *base, size_t rounds)
{
    double values[ROUND_LIMIT];

    for (size_t i = 0; i < rounds; i++)
        values[i] = c->rates[i] / (base != NULL ? base->rates[i] : 1);
    return bench_median(values, rounds);
}

static bool both_are_up(void *arg)
{
    return world_resources_up(arg, WORLD_ARGS("stock", "preparing")) == 2;
}

static void open_world(void)
{
    char address[64], key[WORLD_PATH_SIZE];
    struct tx_error e = {.msg = "the services are not up"};

    world = world_new(&(struct world_options){.name = "embed"});
    world_process_start_ready(world_coordinator_new(world, "coordinator", NULL), NULL);
    sqlite_stock_open(world);
    snprintf(address, sizeof address, "tcp://127.0.0.1:%u", world_port(world));
    world_client_start(world, "preparing", NULL,
                       WORLD_ARGS("preparing", address, world_identity(world, "service", key)));
    if (!world_wait(READY_MS, both_are_up, world) ||
        tx_client_open(&client, &(struct tx_client_options){.coordinators = world_coordinators(world)}, &e) !=
            TX_OK)
        world_fail(world, "%s", e.msg);
}

int main(int argc, char **argv)
{
    const size_t rounds = argc > 1 ? (size_t)atoi(argv[1]) : 7;
    const unsigned ms = argc > 2 ? (unsigned)atoi(argv[2]) : 1500;
    long long commits = 0;

    world_client_main(argc, argv,
                      (const struct world_client[]){{"preparing", preparing_stock_main}, {NULL, NULL}});
    if (rounds < 1 || rounds > ROUND_LIMIT || ms < 100) {
        fputs("usage: bench_embed [ROUNDS [MS]], with 1 to 99 rounds and at least 100 ms for a cell\n", stderr);
        return 2;
    }
    open_world();
    for (size_t i = 0; i < CELLS; i++)
        measure(&cells[i], ms / 4);
    for (size_t round = 0; round < rounds; round++) {
        for (size_t i = round; i < round + CELLS; i++)
            cells[i % CELLS].rates[round] = measure(&cells[i % CELLS], ms);
    }
    for (size_t i = 0; i < CELLS; i++)
        commits += cells[i].commits;
    if (sqlite_stock_sql(world, "ATTACH 'preparing.db' AS p; SELECT sum((1 << 62) - n) FROM "
                                "(SELECT n FROM main.stock UNION ALL SELECT n FROM p.stock)") != commits)
        world_fail(world, "the stores do not have the %lld counted commits", commits);
    puts("| transactions/s | 1 client | 16 clients | 16 : 1 |\n|---|--:|--:|--:|");
    for (size_t i = JOURNAL_ONE; i <= PREPARING_ONE; i++) {
        const struct cell *one = &cells[i], *many = &cells[JOURNAL_MANY + i];

        printf("| %s | %.0f | %.0f | %.2f |\n", i == JOURNAL_ONE ? "libtx's journal" : "its own prepare",
               median(one, NULL, rounds), median(many, NULL, rounds), median(many, one, rounds));
    }
    printf("| ratio | %.2f | %.2f | |\n", median(&cells[JOURNAL_ONE], &cells[PREPARING_ONE], rounds),
           median(&cells[JOURNAL_MANY], &cells[PREPARING_MANY], rounds));
    tx_client_close(client);
    return !world_free(world, false);
}
