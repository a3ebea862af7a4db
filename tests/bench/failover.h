/* failover: what the parts of the failover measurement share (`make bench NAME=failover`). */
#ifndef ASSENT_FAILOVER_H
#define ASSENT_FAILOVER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "tests/lib/world/deployment.h"

enum { FAILOVER_THREADS = 4, FAILOVER_NODES = 3, FAILOVER_ROUNDS_MAX = 200, FAILOVER_FAULTS = 14 };

#define FAILOVER_LOCK "account-1"

/* The kinds of a transfer's two branches. LOGGED uses direct ones and returns once the decision is logged. */
enum failover_mode { FAILOVER_DIRECT, FAILOVER_REMOTE, FAILOVER_MIXED, FAILOVER_LOGGED, FAILOVER_MODES };

/* The server that a fault hits. The agent and the database are bank_b's. */
enum failover_target { TARGET_NONE, TARGET_LEADER, TARGET_AGENT, TARGET_DATABASE };

/* How far the victim, a second program on the bystander's rows, gets before the fault. */
enum failover_victim {
    VICTIM_NONE,
    VICTIM_OPEN,     /* has open direct branches */
    VICTIM_REMOTE,   /* has open remote branches */
    VICTIM_LOCK,     /* has open direct branches and FAILOVER_LOCK */
    VICTIM_CALLER,   /* has accepted a service's vote */
    VICTIM_PREPARED, /* has prepared its branches, and not asked for the decision */
    VICTIM_DECIDED,  /* has got COMMIT, and committed no branch */
};

struct failover_fault {
    const char *name, *text;
    unsigned divisor; /* divides the number of rounds, because the fault is slow */
    enum failover_target target;
    int target_signal; /* 0 asks a leader to hand over */
    enum failover_victim victim;
    int victim_signal; /* SIGCONT lets the victim go on to its commit */
};

extern const char *const failover_mode_names[FAILOVER_MODES];
extern const struct failover_fault failover_faults[FAILOVER_FAULTS];

/* One transfer, as the client reported it. Times are in microseconds of the monotonic clock. */
struct attempt {
    unsigned thread;
    long long key; /* the receipt's id */
    int rc;        /* the result of txn_commit(), or TX_EROLLBACK if an earlier call failed */
    int again;     /* the enum tx_outcome from a later lookup, or -1 without one */
    uint64_t begin_us, end_us;
};

/* The results for one mode and one fault. */
struct cell {
    enum failover_mode mode;
    const struct failover_fault *fault;
    unsigned session_timeout_ms;         /* the victim's; 0: the default */
    size_t n;                            /* the number of rounds */
    double wait_ms[FAILOVER_ROUNDS_MAX]; /* the longest time between two commits of one thread */
    size_t committed, rolled_back, in_doubt, failures;
    size_t asked_again;           /* lookups */
    size_t lost, half, otherwise; /* these must all be 0 */
};

/* failover_victim.c. argv: name, enum failover_victim, session timeout in ms, conninfo a, conninfo b. */
int failover_victim_main(int argc, char **argv);

/* failover_client.c: the bystander. argv: name, mode, number, conninfo a, conninfo b, and a named lock for the
 * first thread or "". */
int failover_main(int argc, char **argv);
/* Parses a line of the client's output. Returns false if it does not describe a transfer. */
bool failover_parse(const char *line, struct attempt *out);

/* failover_cell.c */

/* Runs the fault n times under load, and then checks the databases. */
void cell_measure(struct deployment *s, struct cell *c, size_t n);
/* Returns true if no transaction was lost or reported inconsistently. Unless an agent or a database was killed,
 * all must also have committed. */
bool cell_sound(const struct cell *c);

/* failover_print.c */
void failover_print_head(void);
void failover_print_row(const struct cell *c);
void failover_print_foot(void);
void failover_print_json(const struct cell *cells, size_t n);

#endif
