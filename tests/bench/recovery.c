/*
 * recovery: measures how fast an agent resolves in-doubt branches. `make bench NAME=recovery`.
 *
 * Each round prepares the same number of transactions twice on one server. The first batch gives the floor: it
 * is finished directly with COMMIT PREPARED and ROLLBACK PREPARED, on as many connections as an agent has. An
 * agent resolves the second batch, half of which has decisions in the ledger and half expired sessions.
 */
#include <cjson/cJSON.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/conf.h"
#include "libtx/txbench/bench.h"
#include "tests/lib/load/doubts.h"
#include "tests/lib/world/deployment.h"

enum { ROUNDS_MAX = 99, CONNECTIONS_MAX = 128, RESOLVE_MS = 600000, LOOK_MS = 20 };

static struct settings {
    unsigned branches, connections, rounds;
    bool json;
} set;

static const struct conf_key keys[] = {
    {"branches", CONF_UINT, &set.branches, "10000", "N", "branches in doubt in each round", 2, 100000, NULL},
    {"connections", CONF_UINT, &set.connections, "16", "N", "of the agent, and of the floor", 4,
     CONNECTIONS_MAX, NULL},
    {"rounds", CONF_UINT, &set.rounds, "5", "N", "the median is printed", 1, ROUNDS_MAX, NULL},
    {"json", CONF_BOOL, &set.json, "false", "BOOL", "print JSON", 0, 0, NULL},
    {NULL, CONF_STRING, NULL, NULL, NULL, NULL, 0, 0, NULL},
};

static void set_up(struct deployment *s)
{
    char connections[32];

    snprintf(connections, sizeof connections, "--connections=%u", set.connections);
    deployment_open(s, &(struct deployment_options){.name = "recovery",
                                                    .servers = 1,
                                                    .server.max_prepared_transactions = set.branches + 100,
                                                    .agent_flags = WORLD_ARGS(connections)});
    world_process_stop(s->agent[0]); /* it has registered the resource */
}

/*
 * The floor uses the same form of gid and the same order as the agent. That matters because the server finds a
 * gid by comparing it with all that were prepared before it.
 */

#define FLOOR_PREFIX "assent-00000000000000ff-1-"

struct finisher {
    pthread_t thread;
    PGconn *conn;
    unsigned first;
    bool failed;
};

static void *finisher_run(void *arg)
{
    struct finisher *f = arg;
    unsigned aborts = set.branches - set.branches / 2;
    char sql[96];

    for (unsigned i = f->first; i <= set.branches && !f->failed; i += set.connections) {
        bool commit = i <= set.branches / 2;
        PGresult *r;

        snprintf(sql, sizeof sql, "%s PREPARED '" FLOOR_PREFIX "%u'", commit ? "COMMIT" : "ROLLBACK",
                 commit ? aborts + i : i - set.branches / 2);
        r = PQexec(f->conn, sql);
        f->failed = PQresultStatus(r) != PGRES_COMMAND_OK;
        PQclear(r);
    }
    return NULL;
}

/* Returns the floor's duration in seconds. It includes connecting, as the agent's does. */
static double floor_run(struct deployment *s)
{
    static struct finisher finishers[CONNECTIONS_MAX];
    uint64_t start;

    doubts_prepare(s->world, s->bank[0], FLOOR_PREFIX, set.branches);
    world_sql(s->bank[0], "CHECKPOINT");
    start = world_now_ms();
    for (unsigned i = 0; i < set.connections; i++) {
        finishers[i] = (struct finisher){.conn = world_server_connect(s->bank[0], "app"), .first = i + 1};
        if (finishers[i].conn == NULL ||
            pthread_create(&finishers[i].thread, NULL, finisher_run, &finishers[i]) != 0)
            world_fail(s->world, "cannot connect or start a thread");
    }
    for (unsigned i = 0; i < set.connections; i++) {
        pthread_join(finishers[i].thread, NULL);
        if (finishers[i].failed)
            world_fail(s->world, "floor: %s", PQerrorMessage(finishers[i].conn));
        PQfinish(finishers[i].conn);
    }
    return (double)(world_now_ms() - start) / 1000;
}

/* The agent */

/* Avoids the view pg_prepared_xacts, whose joins are slow with many prepared transactions. */
static void await_nothing_prepared(struct deployment *s)
{
    PGconn *conn = world_server_connect(s->bank[0], "postgres");
    uint64_t end = world_now_ms() + RESOLVE_MS;
    bool none = false;

    while (!none && conn != NULL && world_now_ms() < end) {
        PGresult *r = PQexec(conn, "SELECT FROM pg_prepared_xact() LIMIT 1");

        none = PQresultStatus(r) == PGRES_TUPLES_OK && PQntuples(r) == 0;
        PQclear(r);
        world_sleep_ms(none ? 0 : LOOK_MS);
    }
    PQfinish(conn);
    if (!none)
        world_fail(s->world, "not everything is resolved");
}

static double agent_run(struct deployment *s)
{
    const struct doubts d = {.commits = set.branches / 2, .aborts = set.branches - set.branches / 2};
    uint64_t start;
    double seconds;

    doubts_make(s->world, s->bank[0], &d);
    world_sql(s->bank[0], "CHECKPOINT");
    start = world_now_ms();
    world_process_start(s->agent[0], NULL);
    await_nothing_prepared(s);
    seconds = (double)(world_now_ms() - start) / 1000;
    if (!doubts_are_resolved(s->bank[0], &d))
        world_fail(s->world, "branches were not resolved as decided");
    world_process_stop(s->agent[0]);
    return seconds;
}

/* Figures */

struct result {
    double floor, agent, ratio; /* two durations in seconds, and the median ratio of the rates */
};

static struct result measure(struct deployment *s)
{
    double floor[ROUNDS_MAX], agent[ROUNDS_MAX], ratio[ROUNDS_MAX];

    for (unsigned i = 0; i < set.rounds; i++) {
        floor[i] = floor_run(s);
        agent[i] = agent_run(s);
        ratio[i] = floor[i] / agent[i];
        if (!set.json)
            fprintf(stderr, "round %u of %u: floor %.2f s, agent %.2f s, ratio %.2f\n", i + 1, set.rounds,
                    floor[i], agent[i], ratio[i]);
    }
    return (struct result){bench_median(floor, set.rounds), bench_median(agent, set.rounds),
                           bench_median(ratio, set.rounds)};
}

static void print_text(const struct result *r)
{
    printf("%-7s %10s %12s %8s\n", "mode", "seconds", "branches/s", ": floor");
    printf("%-7s %10.2f %12.0f %8.2f\n", "floor", r->floor, set.branches / r->floor, 1.0);
    printf("%-7s %10.2f %12.0f %8.2f\n", "agent", r->agent, set.branches / r->agent, r->ratio);
}

static void print_json(const struct result *r)
{
    cJSON *o = cJSON_CreateObject();
    char *text;

    cJSON_AddNumberToObject(o, "branches", set.branches);
    cJSON_AddNumberToObject(o, "connections", set.connections);
    cJSON_AddNumberToObject(o, "floor_seconds", r->floor);
    cJSON_AddNumberToObject(o, "agent_seconds", r->agent);
    cJSON_AddNumberToObject(o, "rate_to_floor", r->ratio);
    text = cJSON_Print(o);
    puts(text);
    cJSON_free(text);
    cJSON_Delete(o);
}

int main(int argc, char **argv)
{
    struct result r;
    struct deployment s;
    struct tx_error e;

    if (conf_load(keys, "recovery", "Measures how fast an agent resolves branches in doubt.", NULL, argc, argv,
                  &e) != TX_OK) {
        fprintf(stderr, "recovery: %s\n", e.msg);
        return 2;
    }
    set_up(&s);
    r = measure(&s);
    if (set.json)
        print_json(&r);
    else
        print_text(&r);
    world_free(s.world, false);
    conf_release(keys);
    return 0;
}
