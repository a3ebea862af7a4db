/* fleet_agents: what the agents cost 60 databases. README.md has the method. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/bench/fleet_load.h"

enum { ROUND_LIMIT = 3 };

struct plan {
    unsigned databases, rounds;
    struct load_period period;
};

static const struct plan full = {60, ROUND_LIMIT, {3000, 10000}}, smoke = {4, 1, {0, 200}};

static const struct kind {
    const char *name;
    const struct mariadb_dialect *dialect;
} kinds[] = {{"PostgreSQL", NULL}, {"MariaDB", &dialect_mariadb}, {"MySQL", &dialect_mysql}};

static bool measure(const struct plan *plan, const struct kind *kind)
{
    struct fleet f = {.n_databases = plan->databases, .dialect = kind->dialect};
    struct load l = {.fleet = &f};
    double idle[ROUND_LIMIT], busy[ROUND_LIMIT];

    load_open_fleet(&f);
    load_open(&l);
    for (unsigned round = 0; round < plan->rounds; round++) {
        fprintf(stderr, "%s: round %u of %u\n", kind->name, round + 1, plan->rounds);
        fleet_start_agents(&f, "");
        idle[round] = 100 * load_measure_idle(plan->period).ms[BENCH_SERVERS];
        busy[round] = 100 * load_measure_busy(&l, plan->period).ms[BENCH_SERVERS];
    }
    load_close(&l);
    printf("| %s | %.1f | %.1f |\n", kind->name, bench_median(idle, plan->rounds),
           bench_median(busy, plan->rounds));
    fflush(stdout);
    return world_free(f.world, false);
}

int main(int argc, char **argv)
{
    const struct plan *plan = argc == 2 && strcmp(argv[1], "--smoke") == 0 ? &smoke : &full;

    if (argc != (plan == &smoke ? 2 : 1)) {
        fputs("usage: fleet_agents [--smoke]\n  --smoke   only tests that the benchmark runs\n", stderr);
        return 2;
    }
    printf("| %u databases, %% of a core | idle | one commit a second in each |\n|---|--:|--:|\n",
           plan->databases);
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        if (!measure(plan, &kinds[i]))
            return 1;
    }
    return 0;
}
