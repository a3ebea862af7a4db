/* twin: bench.py's transfer in C, statement for statement. For each line "plain N" or "assent N" it makes N
 * transfers, and prints the seconds that they took and the processor seconds that this process used. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "libtx/libtx_pg.h"

static void insist(int holds, const char *why)
{
    if (holds)
        return;
    fprintf(stderr, "twin: %s\n", why);
    exit(1);
}

static void twin_execute(PGconn *conn, const char *sql)
{
    PGresult *res = PQexec(conn, sql);

    insist(PQresultStatus(res) == PGRES_COMMAND_OK, PQerrorMessage(conn));
    PQclear(res);
}

static void twin_update(PGconn *a, PGconn *b)
{
    twin_execute(a, "UPDATE accounts SET balance = balance - 1 WHERE id = 1");
    twin_execute(b, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");
}

static void twin_plain(PGconn *a, PGconn *b)
{
    twin_execute(a, "BEGIN");
    twin_execute(b, "BEGIN");
    twin_update(a, b);
    twin_execute(a, "COMMIT");
    twin_execute(b, "COMMIT");
}

static void twin_atomic(tx_client *client, PGconn *a, PGconn *b)
{
    struct tx_error e = {0};
    txn *t = NULL;

    insist(txn_begin(client, &t, &e) == TX_OK && txn_enlist_pg(t, "bank_a", a, &e) == TX_OK &&
               txn_enlist_pg(t, "bank_b", b, &e) == TX_OK,
           e.msg);
    twin_update(a, b);
    insist(txn_commit(t, TXN_COMPLETED, &e) == TX_OK, e.msg);
    txn_free(t);
}

static double twin_seconds(clockid_t clock)
{
    struct timespec t;

    clock_gettime(clock, &t);
    return (double)t.tv_sec + (double)t.tv_nsec * 1e-9;
}

static void twin_measure(const char *line, tx_client *client, PGconn *a, PGconn *b)
{
    double wall = twin_seconds(CLOCK_MONOTONIC), cpu = twin_seconds(CLOCK_PROCESS_CPUTIME_ID);

    for (long n = strtol(line + strcspn(line, " "), NULL, 10); n > 0; n--) {
        if (strncmp(line, "plain", strlen("plain")) == 0)
            twin_plain(a, b);
        else
            twin_atomic(client, a, b);
    }
    printf("%f %f\n", twin_seconds(CLOCK_MONOTONIC) - wall, twin_seconds(CLOCK_PROCESS_CPUTIME_ID) - cpu);
    fflush(stdout);
}

int main(int argc, char **argv)
{
    tx_client *client = NULL;
    struct tx_error e = {0};
    PGconn *a, *b;
    char line[64];

    insist(argc == 3, "pass two connection strings");
    a = PQconnectdb(argv[1]);
    b = PQconnectdb(argv[2]);
    insist(tx_client_open(&client, NULL, &e) == TX_OK, e.msg);
    while (fgets(line, sizeof line, stdin) != NULL)
        twin_measure(line, client, a, b);
    tx_client_close(client);
    PQfinish(a);
    PQfinish(b);
    return 0;
}
