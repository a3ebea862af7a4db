/* bench_books: fills the table of accounts, and sums the balances after a run. */
#include "libtx/txbench/bench_books.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum { SETTLE_MS = 60000, PAUSE_MS = 2 };

/* Runs a statement. Unless `value` is NULL, stores the first value of the result there as a number. */
static bool ask(PGconn *c, const char *sql, long long *value)
{
    PGresult *r = PQexec(c, sql);
    ExecStatusType status = PQresultStatus(r);
    bool ok = status == PGRES_COMMAND_OK || (status == PGRES_TUPLES_OK && PQntuples(r) == 1);

    if (!ok)
        fprintf(stderr, "txbench: %s: %s", sql, PQerrorMessage(c));
    else if (value != NULL)
        *value = strtoll(PQgetvalue(r, 0, 0), NULL, 10);
    PQclear(r);
    return ok;
}

bool bench_books_make(const struct bench_setup *setup)
{
    bool ok = true;
    char sql[256];

    snprintf(
        sql, sizeof sql,
        "DROP TABLE IF EXISTS accounts; CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL);"
        "INSERT INTO accounts SELECT i, 1000 FROM generate_series(1, %u) i; ANALYZE accounts",
        setup->accounts);
    for (size_t i = 0; ok && i < setup->databases; i++) {
        PGconn *c = PQconnectdb(setup->conninfo[i]);

        ok = ask(c, sql, NULL);
        PQfinish(c);
    }
    return ok;
}

static bool await_settled(PGconn *c)
{
    const struct timespec pause = {0, PAUSE_MS * 1000000L};
    long long n = 1;

    for (int waited = 0; waited < SETTLE_MS; waited += PAUSE_MS) {
        if (!ask(c, "SELECT count(*) FROM pg_prepared_xacts WHERE database = current_database()", &n) || n == 0)
            return n == 0;
        nanosleep(&pause, NULL);
    }
    fprintf(stderr, "txbench: %lld transactions are still prepared in %s\n", n, PQdb(c));
    return false;
}

bool bench_books_settle(const struct bench_client *c)
{
    bool ok = true;

    for (unsigned i = 0; ok && i < c->setup->branches; i++)
        ok = await_settled(c->conn[i]);
    return ok;
}

bool bench_books_sum(const struct bench_setup *setup, long long *sum)
{
    bool ok = true;

    *sum = 0;
    for (size_t i = 0; ok && i < setup->databases; i++) {
        PGconn *c = PQconnectdb(setup->conninfo[i]);
        long long part = 0;

        ok = await_settled(c) && ask(c, "SELECT sum(balance) FROM accounts", &part);
        *sum += part;
        PQfinish(c);
    }
    return ok;
}
