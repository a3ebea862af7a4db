/* bench: one transfer between databases in several ways, and what a run of it measured. */
#ifndef ASSENT_BENCH_H
#define ASSENT_BENCH_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stddef.h>

#include "libtx/libtx.h"
#include "tests/bench/bench_cpu.h"

enum { BENCH_DATABASES = 16 };

enum bench_mode {
    BENCH_FLOOR,   /* hand-written two-phase commit, pipelined over all databases, no decision logged: unsafe */
    BENCH_PLAIN,   /* separate commits, no atomicity: what a user pays today */
    BENCH_JOURNAL, /* the floor, with what it takes to recover: each branch's xid asked for with its PREPARE,
                      the decision forced to a file of this process */
    BENCH_DIRECT,  /* Assent, on the application's own connections */
    BENCH_REMOTE,  /* Assent, statements through agents */
    BENCH_CLEAR,   /* as BENCH_DIRECT, by a coordinator that is insecure: what encryption costs */
    BENCH_LOGGED,  /* as BENCH_DIRECT, but a commit returns when the decision is logged */
    BENCH_PARALLEL, /* likewise, logged while the branches prepare */
    BENCH_APART,    /* as BENCH_REMOTE, with a tx_client for each thread instead of one for all */
    BENCH_LARGE,    /* as BENCH_REMOTE, while another client reads large rows */
    BENCH_EAGER,    /* like BENCH_DIRECT, with ASSENT_COMMIT_DELAY=off */
    BENCH_PEER,     /* another transaction manager, see bench_peer.h: no client of this program's is involved */
    BENCH_MODES
};

extern const char *const bench_mode_names[BENCH_MODES];

/* What every client of a run shares. */
struct bench_setup {
    size_t databases;                      /* that there are */
    const char *conninfo[BENCH_DATABASES]; /* the application's connections */
    const char *resource[BENCH_DATABASES];
    unsigned branches; /* of a transfer: the first so many databases take part; 1 to `databases` */
    enum txn_return when;
    unsigned accounts;
    bool prepared;       /* see the setting */
    unsigned statements; /* of a branch, through agents: all but the last one read */
    tx_client *client;   /* NULL where only floor, plain and journal run */
    tx_client *clear;    /* NULL where BENCH_CLEAR does not run */
    tx_client *parallel; /* NULL where BENCH_PARALLEL does not run */
    tx_client *eager;    /* NULL if BENCH_EAGER does not run */
    bool through_agents; /* every mode: only the first client needs connections, to look after the books */
    const struct tx_client_options *apart; /* NULL where BENCH_APART does not run */
};

/* What a transfer does one after the other. Each way passes those that it has. */
enum bench_step {
    BENCH_WORK,    /* BEGIN and the statement */
    BENCH_PREPARE, /* and, in parallel commit, what is logged meanwhile */
    BENCH_DECIDE,
    BENCH_COMMIT,
    BENCH_STEPS
};

/* One client: a thread's own connections and random numbers. */
struct bench_client {
    const struct bench_setup *setup;
    PGconn *conn[BENCH_DATABASES];
    tx_client *own; /* NULL where BENCH_APART does not run */
    unsigned id, seed;
    unsigned n_prepared;      /* connections that have the prepared statement */
    unsigned long long count; /* transactions ever, for names */
    enum bench_step step;
    double since;              /* when it began */
    double steps[BENCH_STEPS]; /* seconds that the last transfer spent in each */
    char error[512];           /* of the failed transaction */
};

bool bench_client_open(struct bench_client *c, const struct bench_setup *setup, unsigned id);
void bench_client_close(struct bench_client *c);

/* One transfer, in any mode but BENCH_PEER. False: error says why; the run ends. */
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
/* Sorts the samples. */
struct bench_figures bench_figures_of(struct bench_samples *s, double elapsed);
/* Median of n numbers, which it sorts. */
double bench_median(double *values, size_t n);

#endif
