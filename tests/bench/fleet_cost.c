/* fleet_cost: what 10, 100 and 300 PostgreSQL databases cost while idle, and what a commit costs among them.
 * README.md has the method. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "libtx/libtx_pg.h"
#include "libtx/shared/util/clock.h"
#include "libtx/txbench/bench.h"
#include "tests/lib/fleet.h"

enum { NODES = 3, SERVERS = 3, SIZES = 3, DATABASE_LIMIT = 300, ROUND_LIMIT = 9, BUSY_PACE_MS = 1000 };

struct plan {
    unsigned databases[SIZES];
    unsigned settle_ms, idle_ms; /* idle_ms must cover whole scan intervals to give a true figure */
    unsigned rounds, transfers;  /* each round has this many transfers of each variant */
};

static const struct plan full = {{10, 100, DATABASE_LIMIT}, 5000, 10000, ROUND_LIMIT, 300};
static const struct plan smoke = {{2, 10, 65}, 0, 200, 1, 65};

enum row {
    AGENTS,
    CONNECTIONS,
    IDLE_SERVERS,
    IDLE_SERVERS_RARE_SCANS,
    IDLE_AGENTS,
    IDLE_COORDINATORS,
    BUSY_WITNESSES,
    COMMIT_SERVERS,
    COMMIT_APPLICATION,
    COMMIT_DAEMONS,
    COMMIT_RATIO,
    ROWS
};

static const struct {
    const char *title;
    int decimals;
} rows[ROWS] = {
    [AGENTS] = {"agents", 0},
    [CONNECTIONS] = {"idle: their connections", 0},
    [IDLE_SERVERS] = {"idle, % of a core: databases", 1},
    [IDLE_SERVERS_RARE_SCANS] = {"idle, % of a core: databases, with `scan_interval = 10s`", 1},
    [IDLE_AGENTS] = {"idle, % of a core: agents", 1},
    [IDLE_COORDINATORS] = {"idle, % of a core: three coordinators", 1},
    [BUSY_WITNESSES] = {"all busy, % of a core: witness counts", 0},
    [COMMIT_SERVERS] = {"a transfer, ms of CPU: databases", 2},
    [COMMIT_APPLICATION] = {"a transfer, ms of CPU: application", 2},
    [COMMIT_DAEMONS] = {"a transfer, ms of CPU: coordinators and agents", 2},
    [COMMIT_RATIO] = {"a transfer's CPU time, divided by that of two separate commits", 1},
};

struct load {
    const struct fleet *fleet;
    tx_client *client;
    PGconn *conns[DATABASE_LIMIT];
    long long balances[DATABASE_LIMIT]; /* what each database must have */
    struct bench_cpu idle;              /* per millisecond */
};

static void run_sql(const struct load *l, unsigned database, const char *sql)
{
    PGresult *r = PQexec(l->conns[database], sql);

    if (PQresultStatus(r) != PGRES_COMMAND_OK)
        world_fail(l->fleet->world, "%s: %s", sql, PQresultErrorMessage(r));
    PQclear(r);
}

/* Only adds, so that lost transfers cannot cancel each other out in check_balances(). */
static void change_balance(struct load *l, unsigned database)
{
    run_sql(l, database, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");
    l->balances[database]++;
}

static void transfer_separately(struct load *l, const unsigned pair[2])
{
    for (int i = 0; i < 2; i++) {
        run_sql(l, pair[i], "BEGIN");
        change_balance(l, pair[i]);
        run_sql(l, pair[i], "COMMIT");
    }
}

static void transfer_atomically(struct load *l, const unsigned pair[2])
{
    char name[FLEET_NAME_SIZE];
    struct tx_error e;
    txn *t;

    if (txn_begin(l->client, &t, &e) != TX_OK)
        world_fail(l->fleet->world, "%s", e.msg);
    for (int i = 0; i < 2; i++) {
        if (txn_enlist_pg(t, fleet_name(pair[i], name), l->conns[pair[i]], &e) != TX_OK)
            world_fail(l->fleet->world, "%s", e.msg);
        change_balance(l, pair[i]);
    }
    if (txn_commit(t, TXN_COMPLETED, &e) != TX_OK)
        world_fail(l->fleet->world, "%s", e.msg);
    txn_free(t);
}

static void check_balances(const struct load *l)
{
    for (unsigned i = 0; i < l->fleet->n_databases; i++) {
        PGresult *r = PQexec(l->conns[i], "SELECT balance FROM accounts");

        if (PQntuples(r) != 1 || strtoll(PQgetvalue(r, 0, 0), NULL, 10) != l->balances[i])
            world_fail(l->fleet->world, "database %u does not have the balance %lld", i, l->balances[i]);
        PQclear(r);
    }
}

/* Returns the CPU time of one transfer, without the idle cost. Visits the databases in turn, which is the worst
 * case for a cache. */
static struct bench_cpu run_transfers(struct load *l, unsigned n,
                                      void (*transfer)(struct load *l, const unsigned pair[2]))
{
    unsigned all = l->fleet->n_databases;
    struct bench_cpu cpu = bench_cpu_read(getpid());
    uint64_t began_ms = clock_now_ms();
    clock_t own = clock();

    for (unsigned i = 0; i < n; i++)
        transfer(l, (const unsigned[]){2 * i % all, (2 * i + 1) % all});
    own = clock() - own;
    cpu = bench_cpu_since(getpid(), &cpu, n);
    for (int i = 0; i < BENCH_PROCESSES; i++)
        cpu.ms[i] -= l->idle.ms[i] * (double)(clock_now_ms() - began_ms) / n;
    /* Use this process's clock, because bench_cpu leaves out the calling thread. */
    cpu.ms[BENCH_APPLICATION] = (double)own * 1e3 / CLOCKS_PER_SEC / n;
    return cpu;
}

static void load_open(struct load *l)
{
    const struct fleet *f = l->fleet;
    const struct tx_client_options options = {.coordinators = world_coordinators(f->world)};
    struct tx_error e;

    if (tx_client_open(&l->client, &options, &e) != TX_OK)
        world_fail(f->world, "%s", e.msg);
    for (unsigned i = 0; i < f->n_databases; i++)
        l->conns[i] = fleet_connect(f, i);
}

static void load_close(struct load *l)
{
    tx_client_close(l->client);
    for (unsigned i = 0; i < l->fleet->n_databases; i++)
        PQfinish(l->conns[i]);
}

/* Commits once a second in each database. */
static void keep_busy(struct load *l, unsigned duration_ms)
{
    unsigned all = l->fleet->n_databases;

    for (unsigned ms = 0; ms < duration_ms; ms += BUSY_PACE_MS) {
        uint64_t began_ms = clock_now_ms(), took_ms;

        for (unsigned i = 0; i < all; i += 2)
            transfer_atomically(l, (const unsigned[]){i, (i + 1) % all});
        took_ms = clock_now_ms() - began_ms;
        if (took_ms < BUSY_PACE_MS)
            world_sleep_ms(BUSY_PACE_MS - (unsigned)took_ms);
    }
}

/* Returns how many cores all processes use together while every database is busy. */
static double measure_busy(struct load *l, const struct plan *plan)
{
    struct bench_cpu cpu;
    uint64_t began_ms;

    keep_busy(l, plan->settle_ms);
    began_ms = clock_now_ms();
    cpu = bench_cpu_read(getpid());
    keep_busy(l, plan->idle_ms);
    cpu = bench_cpu_since(getpid(), &cpu, (double)(clock_now_ms() - began_ms));
    return bench_cpu_sum_ms(&cpu);
}

/* Returns how many cores the witness counts use, and drops their tables. A count is written a second or two
 * after a commit, so it could otherwise fall into a round of separate commits and distort the ratio. */
static double measure_witnesses(struct load *l, const struct plan *plan)
{
    double with_counts = measure_busy(l, plan);

    fleet_drop_witnesses(l->fleet);
    return with_counts - measure_busy(l, plan);
}

static void measure_commits(struct load *l, const struct plan *plan, double figures[ROWS])
{
    double rounds[ROWS][ROUND_LIMIT];

    run_transfers(l, plan->transfers, transfer_atomically); /* warms up */
    for (unsigned i = 0; i < plan->rounds; i++) {
        struct bench_cpu separate = run_transfers(l, plan->transfers, transfer_separately);
        struct bench_cpu atomic = run_transfers(l, plan->transfers, transfer_atomically);

        rounds[COMMIT_SERVERS][i] = atomic.ms[BENCH_SERVERS];
        rounds[COMMIT_APPLICATION][i] = atomic.ms[BENCH_APPLICATION];
        rounds[COMMIT_DAEMONS][i] = atomic.ms[BENCH_COORDINATORS] + atomic.ms[BENCH_AGENTS];
        rounds[COMMIT_RATIO][i] = bench_cpu_sum_ms(&atomic) / bench_cpu_sum_ms(&separate);
    }
    for (int row = COMMIT_SERVERS; row < ROWS; row++)
        figures[row] = bench_median(rounds[row], plan->rounds);
}

/* Returns the CPU time per millisecond. */
static struct bench_cpu measure_idle(const struct plan *plan)
{
    struct bench_cpu before;
    uint64_t began_ms;

    world_sleep_ms(plan->settle_ms);
    began_ms = clock_now_ms();
    before = bench_cpu_read(getpid());
    world_sleep_ms(plan->idle_ms);
    return bench_cpu_since(getpid(), &before, (double)(clock_now_ms() - began_ms));
}

static bool measure_fleet(const struct plan *plan, unsigned n_databases, double figures[ROWS])
{
    struct world *w = world_new(&(struct world_options){.name = "fleet", .no_fsync = true});
    struct fleet f = {.world = w, .n_databases = n_databases, .n_servers = SERVERS, .max_connections = 500};
    struct load l = {.fleet = &f};

    fprintf(stderr, "%u databases: creating them\n", n_databases);
    world_node_begin(w, world_node_new(w, 1, true, NULL), 1);
    for (unsigned id = 2; id <= NODES; id++)
        world_node_add(w, world_node_new(w, id, true, NULL), id);
    fleet_open(&f);
    fprintf(stderr, "%u databases: measuring\n", n_databases);
    fleet_start_agents(&f, "scan_interval = 10s");
    figures[IDLE_SERVERS_RARE_SCANS] = 100 * measure_idle(plan).ms[BENCH_SERVERS];
    fleet_start_agents(&f, "");
    l.idle = measure_idle(plan);
    figures[AGENTS] = f.n_agents;
    figures[CONNECTIONS] = (double)fleet_count_agent_connections(&f);
    figures[IDLE_SERVERS] = 100 * l.idle.ms[BENCH_SERVERS];
    figures[IDLE_AGENTS] = 100 * l.idle.ms[BENCH_AGENTS];
    figures[IDLE_COORDINATORS] = 100 * l.idle.ms[BENCH_COORDINATORS];
    load_open(&l);
    figures[BUSY_WITNESSES] = 100 * measure_witnesses(&l, plan);
    measure_commits(&l, plan, figures);
    check_balances(&l);
    load_close(&l);
    return world_free(w, false);
}

int main(int argc, char **argv)
{
    const struct plan *plan = argc == 2 && strcmp(argv[1], "--smoke") == 0 ? &smoke : &full;
    double figures[SIZES][ROWS];

    if (argc > 1 && plan != &smoke) {
        fputs("usage: fleet_cost [--smoke]\n  --smoke  only tests that the benchmark runs\n", stderr);
        return 2;
    }
    for (int i = 0; i < SIZES; i++) {
        if (!measure_fleet(plan, plan->databases[i], figures[i]))
            return 1;
    }
    printf("| PostgreSQL databases | %u | %u | %u |\n|---|--:|--:|--:|\n", plan->databases[0],
           plan->databases[1], plan->databases[2]);
    for (int row = 0; row < ROWS; row++) {
        printf("| %s |", rows[row].title);
        for (int i = 0; i < SIZES; i++)
            printf(" %.*f |", rows[row].decimals, figures[i][row]);
        putchar('\n');
    }
    return 0;
}
