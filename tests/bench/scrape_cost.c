/*
 * scrape_cost: measures what /metrics costs a leader and its agent with 64 resources and 10,000 transactions in
 * flight. The load's two resources have no agent, so their transactions stay unfinished. The two daemons are
 * scraped in turn.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/histogram.h"
#include "libtx/txbench/bench.h"
#include "tests/lib/decisions.h"
#include "tests/lib/monitored.h"

enum { RESOURCES = 64, IN_FLIGHT = 10000, ROUNDS = 300, PAUSE_MS = 10 };

struct scraped {
    struct monitored daemon;
    struct bench_samples loop, request;
};

static void start_wide_agent(struct monitored *m)
{
    struct world_server *server = world_server_new(
        m->world, "server", &(struct world_server_options){.settings = WORLD_ARGS("max_connections=400")});
    char path[WORLD_LINE_SIZE], conninfo[WORLD_PATH_SIZE];
    FILE *f;

    snprintf(path, sizeof path, "%s/agent.conf", world_dir(m->world));
    f = fopen(path, "we");
    if (f == NULL)
        world_fail(m->world, "cannot write %s", path);
    for (int i = 1; i <= RESOURCES; i++)
        fprintf(f, "resource.shard_%d = postgresql %s\n", i,
                world_server_conninfo(server, "assent_agent", conninfo));
    fclose(f);
    m->process = world_agent_new(m->world, "txagentd", NULL, 0,
                                 WORLD_ARGS(MONITORED_FLAGS(m), "--config", path, "--connections=4"));
    world_process_start_ready(m->process, NULL);
    for (int i = 1; i <= RESOURCES; i++) {
        snprintf(path, sizeof path, "\nassent_prepared_max_slots{resource=\"shard_%d\"}", i);
        monitored_await(m, "/metrics", path);
    }
}

static void start_loaded_leader(struct monitored *m)
{
    struct decisions_options load = {.outstanding = 64, .count = IN_FLIGHT, .unfinished = true};
    struct tx_error e;
    uint64_t done;

    m->process = world_coordinator_new(m->world, "txcoordd", WORLD_ARGS(MONITORED_FLAGS(m)));
    world_process_start_ready(m->process, NULL);
    load.coordinators = world_coordinators(m->world);
    if (decisions_register(m->world, &e) != TX_OK || decisions_run(&load, &done, &e) != TX_OK)
        world_fail(m->world, "%s", e.msg);
}

static void scrape_once(struct scraped *s)
{
    uint64_t began_us = clock_now_us();
    double loop_s = monitored_value(&s->daemon, "assent_scrape_seconds");
    double request_s = (double)(clock_now_us() - began_us) / 1e6;

    if (!(loop_s >= 0) || !bench_sample(&s->loop, loop_s) || !bench_sample(&s->request, request_s))
        world_fail(s->daemon.world, "a scrape failed");
    world_sleep_ms(PAUSE_MS);
}

static void print_cost(struct scraped *s)
{
    struct bench_figures loop = bench_figures_of(&s->loop, 1), request = bench_figures_of(&s->request, 1);

    printf("| %s | %zu | %.2f | %.2f | %.2f | %.2f |\n", world_process_name(s->daemon.process),
           strlen(monitored_get(&s->daemon, "/metrics")) >> 10, loop.p50_ms, loop.p99_ms, request.p50_ms,
           request.p99_ms);
    free(s->loop.items);
    free(s->request.items);
}

int main(void)
{
    struct world *w = world_new(&(struct world_options){.name = "scrape", .no_fsync = true});
    struct scraped leader = {0}, agent = {0};

    monitored_init(&leader.daemon, w);
    monitored_init(&agent.daemon, w);
    start_loaded_leader(&leader.daemon);
    start_wide_agent(&agent.daemon);
    for (int i = 0; i < ROUNDS; i++) {
        scrape_once(&leader);
        scrape_once(&agent);
    }
    printf("%u resources up, %.0f transactions in flight, %d scrapes each. Times in ms.\n\n",
           world_resources_up(w, NULL), monitored_value(&leader.daemon, "assent_transactions_in_flight"),
           ROUNDS);
    puts("| daemon | KiB | on its loop, p50 | p99 | whole request, p50 | p99 |\n|---|--:|--:|--:|--:|--:|");
    print_cost(&leader);
    print_cost(&agent);
    return world_free(w, false) ? 0 : 1;
}
