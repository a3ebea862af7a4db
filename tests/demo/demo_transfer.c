/*
 * demo_transfer: the application of the demonstration. It runs as its own process and does not know that others
 * get killed. It reconnects when necessary and trusts the result of txn_commit().
 */
#include <libpq-fe.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/demo/demo.h"
#include "tests/lib/transfer.h"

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

/* Each side updates a balance and inserts a receipt for the final check. */
static int transfer(tx_client *client, PGconn *const conn[2], long long key, unsigned *seed)
{
    struct transfer t = {.n_branches = 2, .when = TXN_COMPLETED};
    int amount = rand_r(seed) % 100 + 1;
    struct tx_error e;

    for (int i = 0; i < 2; i++) {
        t.branch[i].conn = conn[i];
        snprintf(t.branch[i].sql, TRANSFER_SQL_SIZE,
                 "UPDATE accounts SET balance = balance + %d WHERE id = %d; INSERT INTO receipts VALUES (%lld)",
                 i == 0 ? -amount : amount, rand_r(seed) % DEMO_ACCOUNTS + 1, key);
    }
    return transfer_run(client, &t, &e);
}

static const char *result_word(int rc)
{
    if (rc == TX_OK || rc == TX_ETIMEOUT)
        return "committed";
    return rc == TX_EINDOUBT ? "in-doubt" : "aborted";
}

int transfer_main(int argc, char **argv)
{
    struct tx_client_options options = {.application_name = "transfer", .session_timeout_ms = 4000};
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
        key++;
        world_client_report("%s %lld", result_word(transfer(client, conn, key, &seed)), key);
    }
    tx_client_close(client);
    PQfinish(conn[0]);
    PQfinish(conn[1]);
    return 0;
}
