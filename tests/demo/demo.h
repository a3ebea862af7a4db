/* demo: the demonstration's servers and application. Some benchmarks use the servers too. */
#ifndef ASSENT_DEMO_H
#define ASSENT_DEMO_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "tests/lib/keys.h"
#include "tests/lib/world.h"

enum { DEMO_ACCOUNTS = 10000, DEMO_BALANCE = 1000, DEMO_APPLICATIONS = 4 };

enum { DEMO_DATABASES = 16 };

struct stage_options {
    const char *name;
    const char *const *agent_flags; /* extra flags for the agents, or NULL */
    unsigned databases;             /* 2 to DEMO_DATABASES, spread over the servers; 0: 2 */
    unsigned nodes;                 /* the number of coordinators; 0 means a standalone one */
};

/* The servers and daemons of a demonstration, all running. */
struct stage {
    struct world *world;
    struct world_server *bank[2];
    struct world_process *coordinator, *agent[2]; /* `coordinator` is the first node */
    unsigned databases, nodes;
};

void stage_open(struct stage *s, const struct stage_options *options);

/*
 * These write the resource name or the conninfo of database `i` to `out` and return it. Databases 0 and 1 are
 * bank_a and bank_b. The others are bank_3 and so on, and alternate between the two servers.
 */
const char *stage_resource(unsigned i, char out[WORLD_LINE_SIZE]);
const char *stage_conninfo(const struct stage *s, unsigned i, const char *user, char out[WORLD_PATH_SIZE]);

/*
 * The application. It transfers money from bank_a to bank_b until it is stopped, and prints "committed KEY",
 * "aborted KEY" or "in-doubt KEY" for each transfer. argv: name, number, conninfo a, conninfo b.
 */
int transfer_job(int argc, char **argv);

/* Prints the round trips of a commit on each network path. Returns the exit code. */
int distance_bench(void);

#endif
