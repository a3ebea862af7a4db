/*
 * demo_transfer: the application of the demonstration. It runs as its own process and does not know that others
 * get killed. It reconnects when necessary and trusts the result of txn_run().
 */
#include <inttypes.h>
#include <libpq-fe.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "libtx/libtx_pg.h"
#include "tests/demo/demo.h"
#include "tests/lib/load/transfer.h"

static volatile sig_atomic_t stopping;

static void stop(int sig)
{
    (void)sig;
    stopping = 1;
}

/* Returns a working connection, reconnecting if necessary, or NULL if the server is unreachable. */
static PGconn *connected(PGconn *conn, const char *conninfo)
{
    if (conn != NULL && PQstatus(conn) == CONNECTION_OK)
        return conn;
    PQfinish(conn);
    conn = PQconnectdb(conninfo);
    if (PQstatus(conn) == CONNECTION_OK)
        return conn;
    PQfinish(conn);
    return NULL;
}

struct payment {
    PGconn *const *conn;
    long long key;
    int amount, account[2];
};

/* Each side updates a balance and inserts a receipt for the final check. */
static int pay(txn *t, void *arg, struct tx_error *e)
{
    const struct payment *p = arg;
    char sql[TRANSFER_SQL_SIZE];

    for (int i = 0; i < 2; i++) {
        int rc = txn_enlist_pg(t, i == 0 ? "bank_a" : "bank_b", p->conn[i], e);

        if (rc != TX_OK)
            return rc;
        snprintf(sql, sizeof sql,
                 "UPDATE accounts SET balance = balance + %d WHERE id = %d; INSERT INTO receipts VALUES (%lld)",
                 i == 0 ? -p->amount : p->amount, p->account[i], p->key);
        PQclear(PQexec(p->conn[i], sql)); /* if it fails, the commit rolls back */
    }
    return TX_OK;
}

/* Makes a single attempt, because a retry would hide what a kill has cost. */
static void transfer(tx_client *client, PGconn *const conn[2], long long key, unsigned *seed)
{
    struct payment p = {.conn = conn, .key = key, .amount = rand_r(seed) % 100 + 1};
    uint64_t begin_us = transfer_now_us();
    enum demo_outcome outcome;
    struct tx_error e;
    int rc;

    for (int i = 0; i < 2; i++)
        p.account[i] = rand_r(seed) % DEMO_ACCOUNTS + 1;
    rc = txn_run(client, pay, &p, 1, NULL, &e);
    outcome = rc == TX_OK ? DEMO_COMMITTED : rc == TX_EROLLBACK ? DEMO_ROLLED_BACK : DEMO_UNKNOWN;
    world_client_report("%u %lld %" PRIu64 " %" PRIu64, outcome, key, begin_us, transfer_now_us());
}

int transfer_main(int argc, char **argv)
{
    struct tx_client_options options = {.application_name = "transfer"};
    long long key = argc == 4 ? atoll(argv[1]) * 1000000000 : 0;
    unsigned seed = (unsigned)getpid();
    PGconn *conn[2] = {NULL, NULL};
    tx_client *client = NULL;
    struct tx_error e;

    signal(SIGTERM, stop);
    while (!stopping) {
        conn[0] = connected(conn[0], argv[2]);
        conn[1] = connected(conn[1], argv[3]);
        if (client == NULL && tx_client_open(&client, &options, &e) != TX_OK)
            client = NULL;
        if (conn[0] == NULL || conn[1] == NULL || client == NULL) {
            usleep(50000);
            continue;
        }
        transfer(client, conn, ++key, &seed);
    }
    tx_client_close(client);
    PQfinish(conn[0]);
    PQfinish(conn[1]);
    return 0;
}
