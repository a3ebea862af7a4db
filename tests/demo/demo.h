/* demo: what the parts of the demonstration share. */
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
    const char *const *agent_flags; /* more of them for the agents; NULL: none */
    unsigned databases;             /* 2 to DEMO_DATABASES, spread over the servers; 0: 2 */
    unsigned nodes;                 /* coordinators; 0: one that is alone */
};

/* The servers and daemons of a demonstration, all running. */
struct stage {
    struct world *world;
    struct world_server *bank[2];
    struct world_process *coordinator, *agent[2]; /* the first coordinator */
    unsigned databases, nodes;
};

void stage_open(struct stage *s, const struct stage_options *options);

/* The databases, counted from 0: bank_a, bank_b and, in turn on the servers of these two, bank_3 and so on.
 * Into `out`, which is returned. */
const char *stage_resource(unsigned i, char out[WORLD_LINE_SIZE]);
const char *stage_conninfo(const struct stage *s, unsigned i, const char *user, char out[WORLD_PATH_SIZE]);

/* The application: transfers money from bank_a to bank_b until it is killed or told to stop, and tells a line
 * for each transfer: «committed KEY», «aborted KEY» or «in-doubt KEY». argv: name, number, conninfo a, conninfo
 * b. */
int transfer_job(int argc, char **argv);

/* txbench on a stage of its own, with the stage's addresses in front of these arguments; its exit code. The
 * arguments may begin with what the stage is to have: --on-databases N, --on-nodes N. */
int txbench_job(int argc, char **argv);

/* What a decision costs coordinators, as a table; the exit code. */
int group_bench(void);
/* Prints the round trips of a commit on each network path. Returns the exit code. */
int distance_bench(void);
/* Prints the memory, disk and connections that the programs need. Returns the exit code. */
int footprint_bench(void);

#endif
