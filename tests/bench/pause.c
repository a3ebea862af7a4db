/* pause: measures how long txadmin restore-point and txadmin snapshot pause commits, as applications see it.
 *
 * Clients transfer money between two PostgreSQL servers as fast as they can. The figure for one command is the
 * longest txn_commit() that ended during it or just after it. That includes the commit's own work, so it is an
 * upper bound. txadmin status, which holds nothing, takes turns with the two as a control.
 */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "libtx/shared/util/conf.h"
#include "libtx/txbench/bench.h"
#include "tests/lib/load/transfer.h"

enum { CLIENTS_MAX = 64, COMMANDS = 3, REST_MS = 50, WAIT_MS = 30000 };

static unsigned n_clients, rounds;
static const struct conf_key keys[] = {
    {"clients", CONF_UINT, &n_clients, "8", "N", "threads that transfer money", 1, CLIENTS_MAX, NULL},
    {"rounds", CONF_UINT, &rounds, "100", "N", "runs of each command", 1, 100000, NULL},
    {NULL, CONF_STRING, NULL, NULL, NULL, NULL, 0, 0, NULL},
};

static struct payer {
    pthread_t thread;
    atomic_uint_fast64_t commits, longest_us;
    uint64_t commits_seen;
} payers[CLIENTS_MAX];

static struct deployment d;
static tx_client *client;
static atomic_bool is_over;

static int payer_transfer(struct payer *p, PGconn *conn[2], struct tx_error *e)
{
    struct transfer t = {.n_branches = 2, .when = TXN_COMPLETED};
    int rc;

    for (int i = 0; i < 2; i++) {
        t.branch[i].conn = conn[i];
        snprintf(t.branch[i].sql, TRANSFER_SQL_SIZE,
                 "UPDATE accounts SET balance = balance + %d WHERE id = %td", 2 * i - 1, p - payers + 1);
    }
    rc = transfer_run(client, &t, e);
    if (t.end_us - t.commit_us > p->longest_us)
        p->longest_us = t.end_us - t.commit_us;
    return rc;
}

static void *payer_run(void *arg)
{
    PGconn *conn[2] = {world_server_connect(d.bank[0], "app"), world_server_connect(d.bank[1], "app")};
    struct payer *p = arg;
    struct tx_error e = {0};

    while (!is_over && payer_transfer(p, conn, &e) == TX_OK)
        p->commits++;
    if (!is_over)
        fprintf(stderr, "pause: %s\n", e.msg);
    PQfinish(conn[0]);
    PQfinish(conn[1]);
    return NULL;
}

static bool payer_has_committed(void *arg)
{
    struct payer *p = arg;

    return p->commits > p->commits_seen;
}

/* Waits for the commits that are under way. Returns the longest one since the last call, in seconds. */
static double take_longest(void)
{
    uint64_t longest = 0;

    for (unsigned i = 0; i < n_clients; i++)
        payers[i].commits_seen = payers[i].commits;
    for (unsigned i = 0; i < n_clients; i++) {
        uint64_t us;

        if (!world_wait(WAIT_MS, payer_has_committed, &payers[i]))
            world_fail(d.world, "a client has stopped committing");
        us = atomic_exchange(&payers[i].longest_us, 0);
        longest = us > longest ? us : longest;
    }
    return (double)longest / 1e6;
}

static void measure_command(const char *const *command, struct bench_samples *samples)
{
    struct world_output o;

    world_sleep_ms(REST_MS);
    (void)take_longest();
    o = world_admin(d.world, command);
    if (o.code != 0 || !bench_sample(samples, take_longest()))
        world_fail(d.world, "txadmin %s: %s", command[0], o.error);
    world_output_release(&o);
}

static void measure_commands(void)
{
    const char *const *commands[COMMANDS] = {WORLD_ARGS("status"),
                                             WORLD_ARGS("restore-point", "bench", "--dir", world_dir(d.world)),
                                             WORLD_ARGS("snapshot", "--", "true", "{snapshot}")};
    struct bench_samples samples[COMMANDS] = {0};
    uint64_t begun_ms = world_now_ms(), commits = 0;

    for (unsigned i = 0; i < rounds * COMMANDS; i++)
        measure_command(commands[i % COMMANDS], &samples[i % COMMANDS]);
    for (unsigned i = 0; i < n_clients; i++)
        commits += payers[i].commits;
    printf("%u clients, %.0f commits/s. The longest commit during each of %u runs, in ms:\n%-16s%8s%8s\n",
           n_clients, (double)commits * 1e3 / (double)(world_now_ms() - begun_ms), rounds, "txadmin", "median",
           "p99");
    for (int i = 0; i < COMMANDS; i++) {
        struct bench_figures f = bench_figures_of(&samples[i], 1);

        printf("%-16s%8.1f%8.1f\n", commands[i][0], f.p50_ms, f.p99_ms);
        free(samples[i].items);
    }
}

int main(int argc, char **argv)
{
    struct tx_error e;

    if (conf_load(keys, "pause", "Measures how long restore points and snapshots pause commits.", NULL, argc,
                  argv, &e) != TX_OK) {
        fprintf(stderr, "pause: %s\n", e.msg);
        return 2;
    }
    deployment_open(&d, &(struct deployment_options){
                            .name = "pause", .servers = 2, .accounts = CLIENTS_MAX, .one_agent = true});
    client = deployment_client(&d, NULL);
    for (unsigned i = 0; i < n_clients; i++)
        pthread_create(&payers[i].thread, NULL, payer_run, &payers[i]);
    measure_commands();
    is_over = true;
    for (unsigned i = 0; i < n_clients; i++)
        pthread_join(payers[i].thread, NULL);
    tx_client_close(client);
    if (world_sum_balances(d.world) != 0)
        world_fail(d.world, "the books do not balance");
    return !world_free(d.world, false);
}
