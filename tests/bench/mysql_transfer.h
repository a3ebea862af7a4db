/* mysql_transfer: one client's transfer from PostgreSQL to MySQL, in each mode of `make bench NAME=mysql`. */
#ifndef ASSENT_TESTS_MYSQL_TRANSFER_H
#define ASSENT_TESTS_MYSQL_TRANSFER_H

#include "libtx/libtx_mariadb.h"
#include "libtx/libtx_pg.h"
#include "tests/lib/world.h"

enum { TELLER_ACCOUNTS = 100000 };

/* One client, with its own connections and random numbers. */
struct teller {
    tx_client *client; /* borrowed */
    PGconn *pg;
    MYSQL *multi, *single; /* with CLIENT_MULTI_STATEMENTS, for hand-written XA, and without */
    unsigned id, seed;
    unsigned long long count; /* hand-written transfers so far; makes the xids unique */
    char error[512];          /* why the last call failed */
};

/* `bank` has the PostgreSQL server and the MySQL server. Call teller_close() after a failure too. */
bool teller_open(struct teller *c, unsigned id, tx_client *client, struct world_server *const bank[2]);
void teller_close(struct teller *c);

/* Each of these makes one transfer of at least 1. */

/* Hand-written two-phase commit, on both servers at once, with the decision forced to bench_journal.h. */
bool teller_by_journal(struct teller *c);
bool teller_direct(struct teller *c);
bool teller_remote(struct teller *c);

#endif
