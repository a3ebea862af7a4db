/* fleet_cost: what 10, 100 and 300 PostgreSQL databases cost while idle, and what a commit costs among them.
 * README.md has the method. */
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "libtx/shared/util/clock.h"
#include "tests/bench/fleet_load.h"

enum { SIZES = 3, ROUND_LIMIT = 9 };

struct plan {
    unsigned databases[SIZES];
    struct load_period period;
    unsigned rounds, transfers; /* each round has this many transfers of each variant */
};

static const struct plan full = {{10, 100, LOAD_DATABASE_LIMIT}, {5000, 10000}, ROUND_LIMIT, 300};
static const struct plan smoke = {{2, 10, 65}, {0, 200}, 1, 65};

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

/* Returns the CPU time of one transfer, without the idle cost. Visits the databases in turn, which is the worst
 * case for a cache. */
static struct bench_cpu run_transfers(struct load *l, const struct bench_cpu *idle, unsigned n,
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
        cpu.ms[i] -= idle->ms[i] * (double)(clock_now_ms() - began_ms) / n;
    /* Use this process's clock, because bench_cpu leaves out the calling thread. */
    cpu.ms[BENCH_APPLICATION] = (double)own * 1e3 / CLOCKS_PER_SEC / n;
    return cpu;
}

/* Returns how many cores the witness counts use, and drops their tables. A count is written a second or two
 * after a commit, so it could otherwise fall into a round of separate commits and distort the ratio. */
static double measure_witnesses(struct load *l, const struct plan *plan)
{
    struct bench_cpu with_counts = load_measure_busy(l, plan->period), without;

    fleet_drop_witnesses(l->fleet);
    without = load_measure_busy(l, plan->period);
    return bench_cpu_sum_ms(&with_counts) - bench_cpu_sum_ms(&without);
}

static void measure_commits(struct load *l, const struct plan *plan, const struct bench_cpu *idle,
                            double figures[ROWS])
{
    double rounds[ROWS][ROUND_LIMIT];

    run_transfers(l, idle, plan->transfers, load_transfer_atomically); /* warms up */
    for (unsigned i = 0; i < plan->rounds; i++) {
        struct bench_cpu separate = run_transfers(l, idle, plan->transfers, load_transfer_separately);
        struct bench_cpu atomic = run_transfers(l, idle, plan->transfers, load_transfer_atomically);

        rounds[COMMIT_SERVERS][i] = atomic.ms[BENCH_SERVERS];
        rounds[COMMIT_APPLICATION][i] = atomic.ms[BENCH_APPLICATION];
        rounds[COMMIT_DAEMONS][i] = atomic.ms[BENCH_COORDINATORS] + atomic.ms[BENCH_AGENTS];
        rounds[COMMIT_RATIO][i] = bench_cpu_sum_ms(&atomic) / bench_cpu_sum_ms(&separate);
    }
    for (int row = COMMIT_SERVERS; row < ROWS; row++)
        figures[row] = bench_median(rounds[row], plan->rounds);
}

static bool measure_fleet(const struct plan *plan, unsigned n_databases, double figures[ROWS])
{
    struct fleet f = {.n_databases = n_databases};
    struct load l = {.fleet = &f};
    struct bench_cpu idle;

    fprintf(stderr, "%u databases: creating them\n", n_databases);
    load_open_fleet(&f);
    fprintf(stderr, "%u databases: measuring\n", n_databases);
    fleet_start_agents(&f, "scan_interval = 10s");
    figures[IDLE_SERVERS_RARE_SCANS] = 100 * load_measure_idle(plan->period).ms[BENCH_SERVERS];
    fleet_start_agents(&f, "");
    idle = load_measure_idle(plan->period);
    figures[AGENTS] = f.n_agents;
    figures[CONNECTIONS] = (double)fleet_count_agent_connections(&f);
    figures[IDLE_SERVERS] = 100 * idle.ms[BENCH_SERVERS];
    figures[IDLE_AGENTS] = 100 * idle.ms[BENCH_AGENTS];
    figures[IDLE_COORDINATORS] = 100 * idle.ms[BENCH_COORDINATORS];
    load_open(&l);
    figures[BUSY_WITNESSES] = 100 * measure_witnesses(&l, plan);
    measure_commits(&l, plan, &idle, figures);
    load_close(&l);
    return world_free(f.world, false);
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
