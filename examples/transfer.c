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
 *
 * The exit status is 0 after a commit. Otherwise read the output before you run the program again, because the
 * outcome may be unknown.
 */
#include <stdio.h>
#include <stdlib.h>

#include <libtx_pg.h>

struct transfer {
    PGconn *a, *b;
    long amount;
};

/* Adds `amount` to the balance of account 1. Returns 0, or -1 if the transaction must roll back. */
static int add(PGconn *conn, const char *bank, long amount, struct tx_error *e)
{
    const char *sql = "UPDATE accounts SET balance = balance + $1 WHERE id = 1";
    char text[32];
    const char *values[] = {text};
    PGresult *result;
    int rc = 0;

    snprintf(text, sizeof text, "%ld", amount);
    result = PQexecParams(conn, sql, 1, NULL, values, NULL, NULL, 0);
    if (PQresultStatus(result) != PGRES_COMMAND_OK) {
        rc = -1; /* libtx has seen the error, and reports it */
    } else if (atoi(PQcmdTuples(result)) != 1) {
        snprintf(e->msg, sizeof e->msg, "%s has no account 1", bank);
        rc = -1;
    }
    PQclear(result);
    return rc;
}

/* The transaction. txn_run() commits it, and calls it again after a deadlock. */
static int transfer(txn *t, void *arg, struct tx_error *e)
{
    const struct transfer *x = arg;
    int rc = txn_enlist_pg(t, "bank_a", x->a, e);

    if (rc == TX_OK)
        rc = txn_enlist_pg(t, "bank_b", x->b, e);
    if (rc == TX_OK)
        rc = add(x->a, "bank_a", -x->amount, e);
    if (rc == TX_OK)
        rc = add(x->b, "bank_b", x->amount, e);
    return rc;
}

static enum tx_result look_up(tx_client *client, const char *id)
{
    enum tx_outcome outcome;

    if (tx_client_outcome(client, id, &outcome, NULL) != TX_OK)
        return TX_RESULT_UNKNOWN;
    if (outcome == TX_OUTCOME_COMMITTED)
        return TX_RESULT_COMMITTED;
    if (outcome == TX_OUTCOME_ABORTED)
        return TX_RESULT_ROLLED_BACK;
    return TX_RESULT_UNKNOWN; /* pending or forgotten */
}

static enum tx_result run_transfer(tx_client *client, struct transfer *x)
{
    char id[TXN_ID_SIZE];
    struct tx_error e;
    int rc = txn_run(client, transfer, x, 0, id, &e);
    enum tx_result result = tx_result_of(rc);

    if (rc == TX_EINDOUBT)
        result = look_up(client, id);
    switch (result) {
    case TX_RESULT_COMMITTED:
        printf("committed: moved %ld\n", x->amount);
        break;
    case TX_RESULT_ROLLED_BACK: /* safe to run again */
        printf("%s\n", rc == TX_EINDOUBT ? "rolled back" : e.msg);
        break;
    case TX_RESULT_UNKNOWN: /* keep the id, and do not run it again */
        printf("%s\nCheck %s before you repeat it.\n", e.msg, *id != '\0' ? id : "the data");
        break;
    }
    return result;
}

static void show_balance(const char *bank, PGconn *conn)
{
    PGresult *result = PQexec(conn, "SELECT balance FROM accounts WHERE id = 1");

    if (PQresultStatus(result) != PGRES_TUPLES_OK)
        printf("%s: %s\n", bank, PQerrorMessage(conn));
    else if (PQntuples(result) == 0)
        printf("%s: no account 1\n", bank);
    else
        printf("%s: %s\n", bank, PQgetvalue(result, 0, 0));
    PQclear(result);
}

/* Returns the exit status. */
static int run(struct transfer *x)
{
    enum tx_result result;
    tx_client *client;
    struct tx_error e;

    if (PQstatus(x->a) != CONNECTION_OK || PQstatus(x->b) != CONNECTION_OK) {
        printf("%s%s", PQerrorMessage(x->a), PQerrorMessage(x->b));
        return EXIT_FAILURE;
    }
    if (tx_client_open(&client, NULL, &e) != TX_OK) {
        printf("%s\n", e.msg);
        return EXIT_FAILURE;
    }
    result = run_transfer(client, x);
    show_balance("bank_a", x->a);
    show_balance("bank_b", x->b);
    tx_client_close(client);
    return result == TX_RESULT_COMMITTED ? EXIT_SUCCESS : EXIT_FAILURE;
}

int main(int argc, char **argv)
{
    struct transfer x;
    char *rest;
    int status;

    x.amount = strtol(argc > 3 ? argv[3] : "10", &rest, 10);
    if (x.amount <= 0 || *rest != '\0') {
        printf("AMOUNT must be a number above 0\n");
        return EXIT_FAILURE;
    }
    x.a = PQconnectdb(argc > 1 ? argv[1] : "");
    x.b = PQconnectdb(argc > 2 ? argv[2] : "");
    status = run(&x);
    PQfinish(x.a);
    PQfinish(x.b);
    return status;
}
