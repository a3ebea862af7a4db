/* fleet_load: one client that transfers between the databases of a fleet, and the CPU time that it causes. */
#ifndef ASSENT_TESTS_BENCH_FLEET_LOAD_H
#define ASSENT_TESTS_BENCH_FLEET_LOAD_H

#include "libtx/libtx_mariadb.h"
#include "libtx/txbench/bench.h"
#include "tests/lib/world/fleet.h"

enum { LOAD_DATABASE_LIMIT = 300 };

/* How long a measurement lets the fleet settle, and how long it then counts. `count_ms` must cover whole
 * intervals of the agents' routines to give a true figure. */
struct load_period {
    unsigned settle_ms, count_ms;
};

struct load {
    const struct fleet *fleet; /* the caller sets only this */
    tx_client *client;
    PGconn *pg[LOAD_DATABASE_LIMIT];
    MYSQL *my[LOAD_DATABASE_LIMIT];          /* in place of `pg`, if the fleet has a dialect */
    long long balances[LOAD_DATABASE_LIMIT]; /* what each database must have */
};

/* Makes a world with three coordinators, and opens the fleet in it. */
void load_open_fleet(struct fleet *f);

void load_open(struct load *l);
/* Fails unless each database has every transfer, and then disconnects. */
void load_close(struct load *l);

/* Each of these writes to the two databases of `pair`. */
void load_transfer_separately(struct load *l, const unsigned pair[2]);
void load_transfer_atomically(struct load *l, const unsigned pair[2]);

/* These return the CPU time per millisecond. The busy load commits once a second in each database. */
struct bench_cpu load_measure_idle(struct load_period period);
struct bench_cpu load_measure_busy(struct load *l, struct load_period period);

#endif
