/* bench: the modes in which txbench transfers money between databases, and the results of a run. */
#ifndef ASSENT_BENCH_H
#define ASSENT_BENCH_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stddef.h>

#include "libtx/libtx_step.h"
#include "libtx/txbench/bench_cpu.h"

enum { BENCH_DATABASES = 16, BENCH_SQL_SIZE = 256 };

enum bench_mode {
    BENCH_FLOOR, /* hand-written two-phase commit, pipelined over all databases, no decision logged: unsafe */
    BENCH_PLAIN, /* separate commits, no atomicity: what a user pays today */
    /*
     * the floor plus the minimum that recovery needs: it reads each xid with the PREPARE, and syncs the
     * decision to a local file
     */
    BENCH_JOURNAL,
    BENCH_DIRECT,   /* Assent, on the application's own connections */
    BENCH_REMOTE,   /* Assent, statements through agents */
    BENCH_CLEAR,    /* like BENCH_DIRECT, but unencrypted, to show the cost of encryption */
    BENCH_LOGGED,   /* like BENCH_DIRECT, but a commit returns when the decision is logged */
    BENCH_PARALLEL, /* like BENCH_LOGGED, but the log write overlaps the PREPAREs */
    BENCH_APART,    /* like BENCH_REMOTE, with a tx_client for each thread instead of one for all */
    BENCH_LARGE,    /* like BENCH_REMOTE, while another client reads large rows */
    BENCH_EAGER,    /* like BENCH_DIRECT, with ASSENT_COMMIT_DELAY=off */
    BENCH_ALONE,    /* like BENCH_REMOTE, with ASSENT_COMMIT_DELAY=off */
    BENCH_STEPWISE, /* like BENCH_DIRECT, with one thread for all clients: see bench_loop.h */
    BENCH_PEER,     /* another transaction manager, in its own process: see bench_peer.h */
    BENCH_MODES
};

extern const char *const bench_mode_names[BENCH_MODES];

/* What every client of a run shares. */
struct bench_setup {
    size_t databases;                      /* the number of configured databases */
    const char *conninfo[BENCH_DATABASES]; /* the application's connections */
    const char *resource[BENCH_DATABASES];
    unsigned branches; /* a transfer uses the first `branches` databases */
    enum txn_return when;
    unsigned accounts;
    bool prepared;       /* use prepared statements */
    unsigned statements; /* statements per remote branch; only the last one writes */
    tx_client *client;   /* NULL if only floor, plain and journal run */
    tx_client *clear;    /* NULL if BENCH_CLEAR does not run */
    tx_client *parallel; /* NULL if BENCH_PARALLEL does not run */
    tx_client *eager;    /* NULL if neither BENCH_EAGER nor BENCH_ALONE runs */
    bool through_agents; /* all modes are remote, so only the first client connects, for the checks */
    const struct tx_client_options *apart; /* NULL if BENCH_APART does not run */
};

/* The steps of a transfer, in order. Some modes skip steps. */
enum bench_step {
    BENCH_WORK,    /* BEGIN and the statement */
    BENCH_PREPARE, /* in parallel commit, this overlaps the log write */
    BENCH_DECIDE,
    BENCH_COMMIT,
    BENCH_STEPS
};

/* One client: its own connections and random numbers. */
struct bench_client {
    const struct bench_setup *setup;
    PGconn *conn[BENCH_DATABASES];
    tx_conn *session[BENCH_DATABASES]; /* NULL until BENCH_STEPWISE uses the connection */
    tx_client *own;                    /* NULL if BENCH_APART does not run */
    unsigned id, seed;
    unsigned n_prepared;      /* connections that have the prepared statement */
    unsigned long long count; /* transactions so far; makes the gids unique */
    enum bench_step step;
    double since;              /* when the current step began */
    double steps[BENCH_STEPS]; /* seconds that the last transfer spent in each step */
    char error[512];           /* why the last transfer failed */
};

bool bench_client_open(struct bench_client *c, const struct bench_setup *setup, unsigned id);
void bench_client_close(struct bench_client *c);

typedef char bench_statement[BENCH_SQL_SIZE];

/* Chooses a transfer, and writes `prefix` and its statement for each branch. */
void bench_choose_work(struct bench_client *c, const char *prefix, bench_statement *sql);
/* Runs one transfer in any mode before BENCH_STEPWISE. On failure, sets c->error and returns false. */
bool bench_transfer(struct bench_client *c, enum bench_mode mode);

double bench_now(void); /* seconds, monotonic */

/* Latencies of one run, in seconds. */
struct bench_samples {
    double *items;
    size_t n, cap;
};

struct bench_figures {
    double per_second, p50_ms, p99_ms;
    struct bench_cpu cpu; /* per transaction */
};

bool bench_sample(struct bench_samples *s, double seconds);
/* Computes the rate and the percentiles. Sorts the samples in place. */
struct bench_figures bench_figures_of(struct bench_samples *s, double elapsed);
/* Returns the median of n numbers. Sorts them in place. */
double bench_median(double *values, size_t n);

#endif
