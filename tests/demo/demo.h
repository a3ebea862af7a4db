/* demo: the demonstration's servers and application. Some benchmarks use the servers too. */
#ifndef ASSENT_DEMO_H
#define ASSENT_DEMO_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "tests/lib/load/keys.h"
#include "tests/lib/world/deployment.h"

enum { DEMO_ACCOUNTS = 10000, DEMO_BALANCE = 1000, DEMO_APPLICATIONS = 4 };

/* The limit is high because prepared branches pile up when commits return as soon as the decision is logged. */
enum { DEMO_PREPARED = 2000 };

/* Starts a deployment with the demonstration's two servers and their accounts. */
static inline void demo_open(struct deployment *d, struct deployment_options options)
{
    options.servers = 2;
    options.server.max_prepared_transactions = DEMO_PREPARED;
    options.accounts = DEMO_ACCOUNTS;
    options.balance = DEMO_BALANCE;
    deployment_open(d, &options);
}

enum demo_outcome { DEMO_COMMITTED, DEMO_ROLLED_BACK, DEMO_UNKNOWN, DEMO_OUTCOMES };

/*
 * The application. It transfers money from bank_a to bank_b until it is stopped. For each transfer it prints
 * four numbers: the outcome, the receipt's key, and transfer_now_us() at the beginning and at the end.
 * argv: name, number, conninfo a, conninfo b.
 */
int transfer_main(int argc, char **argv);

#endif
