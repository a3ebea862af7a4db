/* fleet_agents: what this version's agents cost 60 databases, beside the agents of another version. README.md
 * has the method. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/bench/fleet_load.h"

enum { THIS, OTHER, VERSIONS };
enum { IDLE, BUSY, LOADS };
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

static void print_row(const struct kind *kind, int load, double percents[VERSIONS][ROUND_LIMIT],
                      unsigned rounds)
{
    double ratios[ROUND_LIMIT];

    for (unsigned i = 0; i < rounds; i++)
        ratios[i] = percents[THIS][i] / percents[OTHER][i];
    printf("| %s, %s | %.1f | %.1f | **%.2f** |\n", kind->name,
           load == IDLE ? "idle" : "one commit a second in each", bench_median(percents[OTHER], rounds),
           bench_median(percents[THIS], rounds), bench_median(ratios, rounds));
    fflush(stdout);
}

static bool compare(const struct plan *plan, const struct kind *kind, const char *other)
{
    struct fleet f = {.n_databases = plan->databases, .dialect = kind->dialect};
    struct load l = {.fleet = &f};
    double percents[LOADS][VERSIONS][ROUND_LIMIT];
    char own[WORLD_PATH_SIZE];

    load_open_fleet(&f);
    world_program(f.world, "txagentd", own);
    load_open(&l);
    for (unsigned round = 0; round < plan->rounds; round++) {
        fprintf(stderr, "%s: round %u of %u\n", kind->name, round + 1, plan->rounds);
        for (unsigned turn = 0; turn < VERSIONS; turn++) {
            unsigned version = (round + turn) % VERSIONS;

            for (unsigned a = 0; a < f.n_agents; a++)
                world_process_set_program(f.agents[a], version == THIS ? own : other);
            fleet_start_agents(&f, "");
            percents[IDLE][version][round] = 100 * load_measure_idle(plan->period).ms[BENCH_SERVERS];
            percents[BUSY][version][round] = 100 * load_measure_busy(&l, plan->period).ms[BENCH_SERVERS];
        }
    }
    load_close(&l);
    for (int load = 0; load < LOADS; load++)
        print_row(kind, load, percents[load], plan->rounds);
    return world_free(f.world, false);
}

int main(int argc, char **argv)
{
    const struct plan *plan = argc == 3 && strcmp(argv[2], "--smoke") == 0 ? &smoke : &full;

    if (argc != (plan == &smoke ? 3 : 2) || access(argv[1], X_OK) != 0) {
        fputs("usage: fleet_agents TXAGENTD [--smoke]\n  TXAGENTD  the absolute path of the other version's "
              "agent\n"
              "  --smoke   only tests that the benchmark runs\n",
              stderr);
        return 2;
    }
    printf("| %u databases, %% of a core | other version | this version | ratio |\n|---|--:|--:|--:|\n",
           plan->databases);
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        if (!compare(plan, &kinds[i], argv[1]))
            return 1;
    }
    return 0;
}
