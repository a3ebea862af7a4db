/* transfer: moves money from an account in one PostgreSQL database to an account in another. Both balances
 * change, or neither does, whatever crashes in between.
 *
 *   transfer 'host=… dbname=…' 'host=… dbname=…' [AMOUNT]
 *
 * While `txadmin dev` runs (docs/guide/development.md):
 *   eval "$(txadmin dev --env)"
 *   ./transfer "$BANK_A_URL" "$BANK_B_URL"
 *
 * Otherwise it needs:
 * - a key with the role client, named by ASSENT_IDENTITY; or ASSENT_INSECURE=1 for local tests
 * - a coordinator (ASSENT_COORDINATORS, default tcp://127.0.0.1:7401)
 * - an agent that serves the two databases as the resources bank_a and bank_b
 * - in each database:
 *     CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL CHECK (balance >= 0));
 *     INSERT INTO accounts VALUES (1, 1000);
 *
 * Expected output of the first run, and of a run that asks for more money than there is:
 *   committed: moved 10
 *   bank_a: 990
 *   bank_b: 1010
 *
 *   rolled back: bank_a: 23514 new row for relation "accounts" violates check constraint …
 *   bank_a: 990
 *   bank_b: 1010
 */
#include <stdio.h>
#include <stdlib.h>

#include <libtx_pg.h>

struct transfer {
    PGconn *a, *b;
    long amount;
};

/* Adds `amount` to the balance of account 1. Returns -1 after an error, which libtx has seen too. */
static int add(PGconn *conn, long amount)
{
    char text[32];
    const char *values[] = {text};
    PGresult *res;
    int rc;

    snprintf(text, sizeof text, "%ld", amount);
    res = PQexecParams(conn, "UPDATE accounts SET balance = balance + $1 WHERE id = 1", 1, NULL, values, NULL,
                       NULL, 0);
    rc = PQresultStatus(res) == PGRES_COMMAND_OK ? 0 : -1;
    PQclear(res);
    return rc;
}

/* The transaction. txn_run() commits it, and calls it again after a deadlock or a lost connection. */
static int transfer(txn *t, void *arg, struct tx_error *e)
{
    const struct transfer *x = arg;

    return txn_enlist_pg(t, "bank_a", x->a, e) || txn_enlist_pg(t, "bank_b", x->b, e) ||
           add(x->a, -x->amount) || add(x->b, x->amount);
}

static void show(const char *resource, PGconn *conn)
{
    PGresult *res = PQexec(conn, "SELECT balance FROM accounts WHERE id = 1");

    printf("%s: %s\n", resource, PQntuples(res) == 1 ? PQgetvalue(res, 0, 0) : PQerrorMessage(conn));
    PQclear(res);
}

int main(int argc, char **argv)
{
    PGconn *a = PQconnectdb(argc > 1 ? argv[1] : ""), *b = PQconnectdb(argc > 2 ? argv[2] : "");
    char *rest = "";
    long amount = argc > 3 ? strtol(argv[3], &rest, 10) : 10;
    tx_client *client = NULL;
    struct tx_error e;
    int rc = 1;

    if (amount <= 0 || *rest != '\0')
        printf("AMOUNT must be a number above 0\n");
    else if (PQstatus(a) != CONNECTION_OK || PQstatus(b) != CONNECTION_OK)
        printf("%s%s", PQerrorMessage(a), PQerrorMessage(b));
    else if (tx_client_open(&client, NULL, &e) != 0)
        printf("%s\n", e.msg);
    else {
        rc = txn_run(client, transfer, &(struct transfer){a, b, amount}, 0, NULL, &e) != TX_OK;
        if (rc == 0)
            printf("committed: moved %ld\n", amount);
        else
            printf("%s\n", e.msg); /* rolled back, or in doubt */
        show("bank_a", a);
        show("bank_b", b);
    }
    tx_client_close(client);
    PQfinish(a);
    PQfinish(b);
    return rc;
}
