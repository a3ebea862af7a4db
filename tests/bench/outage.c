/*
 * outage: measures how an agent catches up after a long outage. `make bench NAME=outage`.
 *
 * While the agent is stopped, applications commit across all databases and leave their branches to it
 * (TXN_DECISION_LOGGED). Then the agent restarts. The program prints how long recovery takes and what it costs
 * the daemons and the databases, compared with the floor (floor.h). During recovery another application runs
 * remote statements through the agent, and its slowest transaction is reported.
 */
#include <cjson/cJSON.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/util/conf.h"
#include "libtx/txbench/bench_cpu.h"
#include "tests/bench/floor.h"
#include "tests/lib/load/transfer.h"

enum {
    PROBED_BANKS = 2,
    THREADS_MAX = 64,
    LOOK_MS = 50,
    LOOK_TIMES = 20,
    PROBE_MS = 100,
    STILL_MS = 120000,
    UP_MS = 60000
};

static struct settings {
    unsigned transactions, servers, threads, connections;
    bool json, remote, floor;
} set;

static const struct conf_key keys[] = {
    {"transactions", CONF_UINT, &set.transactions, "10000", "N",
     "committed during the outage, with a branch on each server", 1, 1000000, NULL},
    {"servers", CONF_UINT, &set.servers, "2", "N", "PostgreSQL servers", PROBED_BANKS, BANKS_MAX, NULL},
    {"threads", CONF_UINT, &set.threads, "16", "N", "of the application that commits them", 1, THREADS_MAX,
     NULL},
    {"connections", CONF_UINT, &set.connections, "16", "N", "of the agent, to each database", 4, 256, NULL},
    {"remote", CONF_BOOL, &set.remote, "true", "BOOL", "execute remote statements meanwhile", 0, 0, NULL},
    {"floor", CONF_BOOL, &set.floor, "true", "BOOL", "measure before what the databases need alone", 0, 0,
     NULL},
    {"json", CONF_BOOL, &set.json, "false", "BOOL", "print JSON", 0, 0, NULL},
    {NULL, CONF_STRING, NULL, NULL, NULL, NULL, 0, 0, NULL},
};

static struct deployment d;

/* Avoids checkpoints, because they block PREPARE TRANSACTION while they write a file for each branch. */
static void set_up(void)
{
    char connections[32], transactions[48];
    const struct deployment_options options = {
        .name = "outage",
        .servers = set.servers,
        .server = {.max_prepared_transactions = set.transactions + 500,
                   .settings = WORLD_ARGS("max_wal_size=8GB", "checkpoint_timeout=1d")},
        .one_agent = true,
        .coordinator_flags = WORLD_ARGS(transactions),
        .agent_flags = WORLD_ARGS(connections),
    };

    snprintf(connections, sizeof connections, "--connections=%u", set.connections);
    /* One application may use only half of max_transactions. */
    snprintf(transactions, sizeof transactions, "--max_transactions=%u", 2 * set.transactions + 1000);
    deployment_open(&d, &options);
    for (unsigned i = 0; i < set.servers; i++) {
        world_sql(d.bank[i], "CREATE TABLE payments (id bigint); ALTER TABLE payments OWNER TO app");
        world_sql(d.bank[i], "GRANT SELECT, INSERT ON payments TO assent_agent");
    }
    world_process_stop(d.agent[0]); /* it has registered the resources */
}

/* The application */

struct payer {
    pthread_t thread;
    tx_client *client;
    unsigned first;
    char error[320]; /* empty if there was no error */
};

static int pay(tx_client *client, PGconn *const conn[BANKS_MAX], unsigned id, struct tx_error *e)
{
    struct transfer t = {.n_branches = set.servers, .when = TXN_DECISION_LOGGED};

    for (unsigned i = 0; i < set.servers; i++) {
        t.branch[i].conn = conn[i];
        snprintf(t.branch[i].sql, TRANSFER_SQL_SIZE, "INSERT INTO payments VALUES (%u)", id);
    }
    return transfer_run(client, &t, e);
}

static void *payer_run(void *arg)
{
    struct payer *p = arg;
    struct tx_error e = {0};
    PGconn *conn[BANKS_MAX];

    for (unsigned i = 0; i < set.servers; i++)
        conn[i] = world_server_connect(d.bank[i], "app");
    for (unsigned id = p->first; id <= set.transactions && p->error[0] == '\0'; id += set.threads)
        if (pay(p->client, conn, id, &e) != TX_OK)
            snprintf(p->error, sizeof p->error, "payment %u: %s", id, e.msg);
    for (unsigned i = 0; i < set.servers; i++)
        PQfinish(conn[i]);
    return NULL;
}

static void pay_all(tx_client *client)
{
    static struct payer payers[THREADS_MAX];

    for (unsigned i = 0; i < set.threads; i++) {
        payers[i] = (struct payer){.client = client, .first = i + 1};
        if (pthread_create(&payers[i].thread, NULL, payer_run, &payers[i]) != 0)
            world_fail(d.world, "cannot start a thread");
    }
    for (unsigned i = 0; i < set.threads; i++)
        pthread_join(payers[i].thread, NULL);
    for (unsigned i = 0; i < set.threads; i++)
        if (payers[i].error[0] != '\0')
            world_fail(d.world, "%s", payers[i].error);
}

/* Remote statements during recovery */

struct prober {
    pthread_t thread;
    tx_client *client;
    pthread_mutex_t lock;
    bool over;
    unsigned committed, failed;
    uint64_t longest_ms;
    char error[256]; /* the latest error */
};

static int probe(struct prober *p, struct tx_error *e)
{
    struct transfer t = {.n_branches = PROBED_BANKS, .when = TXN_COMPLETED};

    for (int i = 0; i < PROBED_BANKS; i++)
        t.branch[i] = (struct transfer_branch){.is_remote = true, .sql = "INSERT INTO payments VALUES (0)"};
    return transfer_run(p->client, &t, e);
}

static bool prober_is_over(struct prober *p)
{
    bool over;

    pthread_mutex_lock(&p->lock);
    over = p->over;
    pthread_mutex_unlock(&p->lock);
    return over;
}

static void *prober_run(void *arg)
{
    struct prober *p = arg;

    while (!prober_is_over(p)) {
        uint64_t start = world_now_ms(), ms;
        struct tx_error e = {0};

        if (probe(p, &e) == TX_OK)
            p->committed++;
        else {
            p->failed++;
            snprintf(p->error, sizeof p->error, "%s", e.msg);
        }
        ms = world_now_ms() - start;
        p->longest_ms = ms > p->longest_ms ? ms : p->longest_ms;
        world_sleep_ms(PROBE_MS);
    }
    return NULL;
}

static bool resources_are_up(void *arg)
{
    (void)arg;
    return world_resources_up(d.world, NULL) == set.servers;
}

static void prober_start(struct prober *p, tx_client *client)
{
    if (!world_wait(UP_MS, resources_are_up, NULL))
        world_fail(d.world, "the agent does not reach the databases");
    p->client = client;
    pthread_mutex_init(&p->lock, NULL);
    if (pthread_create(&p->thread, NULL, prober_run, p) != 0)
        world_fail(d.world, "cannot start a thread");
}

static void prober_stop(struct prober *p)
{
    pthread_mutex_lock(&p->lock);
    p->over = true;
    pthread_mutex_unlock(&p->lock);
    pthread_join(p->thread, NULL);
}

/* Figures */

struct result {
    double seconds, agent_cpu, coordinator_cpu, servers_cpu;
    double floor_seconds, floor_cpu;
    long agent_kib, coordinator_kib; /* peak memory */
};

/* Returns the processor time that these processes have used so far, in seconds. */
static double cpu_of(enum bench_process kind)
{
    return bench_cpu_read(getpid()).ms[kind] / 1000;
}

/* Ends the database sessions first, because one that exits during the reading could be missed. */
static double cpu_of_servers(void)
{
    for (unsigned i = 0; i < set.servers; i++)
        world_server_end_sessions(d.bank[i], "usename IN ('app', 'assent_agent')");
    return cpu_of(BENCH_SERVERS);
}

/* Avoids the view pg_prepared_xacts, whose joins are slow with many prepared transactions. */
static long long prepared(PGconn *conn)
{
    PGresult *r =
        PQexec(conn, "SELECT count(*) FROM pg_prepared_xact() WHERE now() - prepared > '1 s'::interval");
    long long n = PQntuples(r) == 1 ? atoll(PQgetvalue(r, 0, 0)) : -1;

    PQclear(r);
    return n;
}

static void await_recovery(void)
{
    uint64_t moved = world_now_ms(), printed = moved, looked;
    long long left = -1, before = -1;
    PGconn *conn[BANKS_MAX];

    for (unsigned i = 0; i < set.servers; i++)
        conn[i] = world_server_connect(d.bank[i], "postgres");
    while (left != 0) {
        looked = world_now_ms();
        left = 0;
        for (unsigned i = 0; i < set.servers; i++)
            left += prepared(conn[i]);
        looked = world_now_ms() - looked;
        if (left != before)
            moved = world_now_ms();
        before = left;
        if (!set.json && world_now_ms() - printed >= 5000) {
            printed = world_now_ms();
            fprintf(stderr, "%lld branches are left\n", left);
        }
        if (world_now_ms() - moved > STILL_MS)
            world_fail(d.world, "%lld branches are left, and nothing moves", left);
        /* Sleep longer after a slow query, so that polling does not load the servers. */
        world_sleep_ms(left == 0 ? 0 : LOOK_MS + LOOK_TIMES * (unsigned)looked);
    }
    for (unsigned i = 0; i < set.servers; i++)
        PQfinish(conn[i]);
}

static void measure_floor(struct result *r)
{
    double cpu;
    uint64_t start;

    floor_prepare(d.world, d.bank, (int)set.servers, set.transactions);
    cpu = cpu_of_servers();
    start = world_now_ms();
    floor_commit(d.world, d.bank, (int)set.servers, set.transactions);
    r->floor_seconds = (double)(world_now_ms() - start) / 1000;
    r->floor_cpu = cpu_of_servers() - cpu;
}

static void recover(struct result *r, struct prober *prober, tx_client *client)
{
    double cpu = cpu_of(BENCH_COORDINATORS), servers_cpu = cpu_of_servers();
    uint64_t start = world_now_ms();

    world_process_start(d.agent[0], NULL);
    if (set.remote)
        prober_start(prober, client);
    await_recovery();
    r->seconds = (double)(world_now_ms() - start) / 1000;
    if (set.remote)
        prober_stop(prober);
    r->agent_cpu = cpu_of(BENCH_AGENTS);
    r->coordinator_cpu = cpu_of(BENCH_COORDINATORS) - cpu;
    r->agent_kib = world_process_peak_kib(d.agent[0]);
    r->coordinator_kib = world_process_peak_kib(d.coordinator);
    world_process_stop(d.agent[0]);
    r->servers_cpu = cpu_of_servers() - servers_cpu;
}

static void check_books(void)
{
    for (unsigned i = 0; i < set.servers; i++)
        if (world_sql_number(d.bank[i], "SELECT count(DISTINCT id) FROM payments WHERE id > 0") !=
            (long long)set.transactions)
            world_fail(d.world, "payments are missing in %s", world_server_name(d.bank[i]));
}

/* Converts a total in seconds to microseconds per branch. */
static double us(double seconds)
{
    return seconds * 1e6 / (set.servers * set.transactions);
}

static void print_rate(const char *mode, double seconds, double floor_seconds)
{
    unsigned branches = set.servers * set.transactions;

    printf("%-12s %10u %8.1f %12.0f", mode, branches, seconds, branches / seconds);
    if (set.floor)
        printf(" %8.2f", floor_seconds / seconds);
    putchar('\n');
}

static void print_text(const struct result *r, const struct prober *p)
{
    printf("%-12s %10s %8s %12s%s\n", "", "branches", "seconds", "branches/s", set.floor ? "  : floor" : "");
    if (set.floor)
        print_rate("floor", r->floor_seconds, r->floor_seconds);
    print_rate("recovery", r->seconds, r->floor_seconds);
    printf("\n%-12s %15s %9s\n", "", "CPU us a branch", "peak MiB");
    if (set.floor)
        printf("%-12s %15.0f\n", "floor", us(r->floor_cpu));
    printf("%-12s %15.0f\n", "databases", us(r->servers_cpu));
    printf("%-12s %15.0f %9.0f\n", "agent", us(r->agent_cpu), (double)r->agent_kib / 1024);
    printf("%-12s %15.0f %9.0f\n", "coordinator", us(r->coordinator_cpu), (double)r->coordinator_kib / 1024);
    if (set.remote)
        printf("\nremote transactions meanwhile: %u committed, %u failed%s%s, the slowest took %llu ms\n",
               p->committed, p->failed, p->failed > 0 ? ": " : "", p->error, (unsigned long long)p->longest_ms);
}

static void print_json(const struct result *r, const struct prober *p)
{
    cJSON *o = cJSON_CreateObject();
    char *text;

    cJSON_AddNumberToObject(o, "transactions", set.transactions);
    cJSON_AddNumberToObject(o, "branches", set.servers * set.transactions);
    cJSON_AddNumberToObject(o, "seconds", r->seconds);
    cJSON_AddNumberToObject(o, "agent_cpu_seconds", r->agent_cpu);
    cJSON_AddNumberToObject(o, "agent_kib", (double)r->agent_kib);
    cJSON_AddNumberToObject(o, "coordinator_cpu_seconds", r->coordinator_cpu);
    cJSON_AddNumberToObject(o, "coordinator_kib", (double)r->coordinator_kib);
    cJSON_AddNumberToObject(o, "databases_cpu_seconds", r->servers_cpu);
    cJSON_AddNumberToObject(o, "floor_seconds", r->floor_seconds);
    cJSON_AddNumberToObject(o, "floor_cpu_seconds", r->floor_cpu);
    cJSON_AddNumberToObject(o, "rate_to_floor", r->floor_seconds / r->seconds);
    cJSON_AddNumberToObject(o, "remote_committed", p->committed);
    cJSON_AddNumberToObject(o, "remote_failed", p->failed);
    cJSON_AddNumberToObject(o, "remote_longest_ms", (double)p->longest_ms);
    text = cJSON_Print(o);
    puts(text);
    cJSON_free(text);
    cJSON_Delete(o);
}

int main(int argc, char **argv)
{
    static struct prober prober;
    struct result r = {0};
    struct tx_error e;
    tx_client *client;

    if (conf_load(keys, "outage", "Measures how an agent catches up after a long outage.", NULL, argc, argv,
                  &e) != TX_OK) {
        fprintf(stderr, "outage: %s\n", e.msg);
        return 2;
    }
    set_up();
    if (set.floor)
        measure_floor(&r);
    client = deployment_client(&d, "outage");
    pay_all(client);
    if (!set.json)
        fprintf(stderr, "%u transactions are committed; the agent starts\n", set.transactions);
    recover(&r, &prober, client);
    check_books();
    tx_client_close(client);
    if (set.json)
        print_json(&r, &prober);
    else
        print_text(&r, &prober);
    world_free(d.world, false);
    conf_release(keys);
    return 0;
}
