/* failover: what the parts of the failover measurement share (`make bench NAME=failover`). */
#ifndef ASSENT_FAILOVER_H
#define ASSENT_FAILOVER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "tests/lib/deployment.h"

enum { FAILOVER_THREADS = 4, FAILOVER_NODES = 3, FAILOVER_ROUNDS_MAX = 200 };

/* The kinds of a transfer's two branches. LOGGED uses direct ones and returns once the decision is logged. */
enum failover_mode { FAILOVER_DIRECT, FAILOVER_REMOTE, FAILOVER_MIXED, FAILOVER_LOGGED, FAILOVER_MODES };
/* The fault that hits the leader. */
enum failover_fault { FAILOVER_KILL, FAILOVER_FREEZE, FAILOVER_STOP, FAILOVER_TRANSFER, FAILOVER_FAULTS };

extern const char *const failover_mode_names[FAILOVER_MODES];
extern const char *const failover_fault_names[FAILOVER_FAULTS];

/* One transfer, as the client reported it. Times are in microseconds of the monotonic clock. */
struct attempt {
    unsigned thread;
    long long key; /* the receipt's id */
    int rc;        /* the result of txn_commit(), or of an earlier call that failed */
    int again;     /* the enum tx_outcome from a later lookup, or -1 without one */
    uint64_t begin_us, commit_us, end_us;
};

/* The results for one mode and one fault. */
struct cell {
    enum failover_mode mode;
    enum failover_fault fault;
    size_t n;                                 /* the number of failovers */
    double first_ms[FAILOVER_ROUNDS_MAX];     /* from the fault to the first new commit */
    double slowest_ms[FAILOVER_ROUNDS_MAX];   /* the slowest commit in progress at the fault */
    size_t in_flight, committed, asked_again; /* asked_again counts lookups */
    size_t lost, half, in_doubt, rolled_back, otherwise, failures; /* these must all be 0 */
};

/* failover_client.c: the application. argv: name, mode, number, conninfo a, conninfo b. */
int failover_main(int argc, char **argv);
/* Parses a line of the client's output. Returns false if it does not describe a transfer. */
bool failover_parse(const char *line, struct attempt *out);

/* failover_cell.c */

/* Runs n failovers under load, and then checks the databases. */
void cell_measure(struct deployment *s, struct cell *c, size_t n);
/* Returns true if no transaction was lost, left in doubt, rolled back or reported inconsistently. */
bool cell_sound(const struct cell *c);

/* failover_print.c */
void failover_print_head(void);
void failover_print_row(const struct cell *c);
void failover_print_foot(const char *election, const char *heartbeat);
void failover_print_json(const struct cell *cells, size_t n);

#endif
