/* vanish: trials in which a machine loses its power, for the tests and the benchmark.
 *
 * A trial has a private network with three coordinators, two agents and two databases. Its programs move one
 * unit from bank_a to bank_b. After the fault, a bystander needs the same rows. Errors end in world_fail(). */
#ifndef ASSENT_TESTS_VANISH_H
#define ASSENT_TESTS_VANISH_H

#include "tests/lib/world/world_net.h"

enum { VANISH_NODES = 3, VANISH_ACCOUNTS = 32, VANISH_PATIENCE_MS = 90000 };

enum vanish_settings {
    VANISH_KEEPALIVE_OFF, /* the agent's role has the server's own values */
    VANISH_INSTALLED,     /* the setup script's defaults */
    VANISH_RECIPE,        /* the script's defaults, and the recipe as the manual prints it */
};

struct vanish;

struct vanish_fault {
    const char *name;
    void (*inject)(struct vanish *v);
    bool has_standby; /* bank_b has a machine of its own, and a synchronous standby as its second host */
    bool has_pooler;  /* programs reach bank_a through PgBouncer */
    bool is_busy;     /* an agent shares the leader's machine, and the lost programs' commits are not counted */
};

struct vanish {
    /* The caller sets these four, and zeroes the rest. */
    const char *kind; /* of bank_a: "postgresql", "mariadb" or "mysql"; bank_b is PostgreSQL */
    enum vanish_settings settings;
    const struct vanish_fault *fault;
    void (*fail)(const char *message); /* as in struct world_options */

    struct world *world; /* the caller frees it */
    struct world_server *bank[2], *standby;
    struct world_pooler pooler;
    struct world_process *node[VANISH_NODES], *agent, *spare, *bystander;
    struct world_process *survivor; /* a program that has yet to report its commit, or NULL */
    char hosts_b[WORLD_PATH_SIZE];  /* bank_b's connection string, without a user */
    unsigned n_programs, n_commits;
    uint64_t lost_at_ms;
};

/* vanish.c */

/* Starts everything but the spare agent, so that the first agent gets all remote branches until the fault. */
void vanish_open(struct vanish *v);
/* Starts a program, and lets it commit once. `branches` is "direct" or "remote". A NULL host means a new one.
 */
struct world_process *vanish_start_program(struct vanish *v, struct world_host *h, const char *branches,
                                           unsigned account);
/* Waits for the program's next report, which must be this one. */
void vanish_expect(struct vanish *v, struct world_process *program, const char *report);
/* Injects the fault. Returns the time from the loss until the bystander commits steadily again, or -1 if that
 * exceeds the bound. */
long vanish_measure_ms(struct vanish *v, unsigned bound_ms);
/* Checks that nothing stays prepared, and that both databases have the reported commits. */
void vanish_check_books(struct vanish *v);

/* vanish_faults.c */

/* Returns NULL for an unknown name. */
const struct vanish_fault *vanish_find_fault(const char *name);

/* vanish_program.c */

#define VANISH_PROGRAM_FLAG "--vanish-program"

/* Call this first in main(). If the process is a trial's program, it obeys orders on its standard input, and
 * exits. Each order makes a transfer, and reports "committed" or the error. A pause reports "paused", and lasts
 * until the next line.
 *
 *     transfer   retries after a rollback
 *     loop       transfers forever, and reports only "looping"
 *     hold       pauses before the commit
 *     read       pauses before it reads a large result from bank_a
 *     decide     pauses after the decision, before it commits bank_b's branch
 *     reconnect  only replaces the connections to the databases, and reports nothing */
void vanish_program_main(int argc, char **argv);

#endif
