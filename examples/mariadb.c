/* mariadb: moves money from an account in a PostgreSQL database to an account in a MariaDB or MySQL
 * database. Both balances change, or neither does, whatever crashes in between.
 *
 *   mariadb 'host=… dbname=…' HOST PORT USER PASSWORD DATABASE [AMOUNT]
 *
 * Compile it with:
 *   cc mariadb.c $(pkg-config --cflags --libs libtx libmariadb)
 *
 * It needs:
 * - a key with the role client, named by ASSENT_IDENTITY; or ASSENT_INSECURE=1 for local tests
 * - a coordinator (ASSENT_COORDINATORS, default tcp://127.0.0.1:7401)
 * - an agent that serves the two databases as the resources bank_a and bank_b
 * - sql/setup-mariadb.sql or sql/setup-mysql.sql, run with USER among its @applications
 * - in each database:
 *     CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL CHECK (balance >= 0));
 *     INSERT INTO accounts VALUES (1, 1000);
 *
 * Expected output of the first run, and of a run that asks for more money than there is:
 *   committed: moved 10
 *
 *   rolled back: bank_a: a statement had failed: new row for relation "accounts" violates …
 */
#include <stdio.h>
#include <stdlib.h>

#include <libtx_mariadb.h>
#include <libtx_pg.h>

struct transfer {
    PGconn *a;
    MYSQL *b;
    long amount;
};

static int report_missing_account(const char *bank, struct tx_error *e)
{
    snprintf(e->msg, sizeof e->msg, "%s has no account 1", bank);
    return -1;
}

/* If a statement fails, withdraw() and deposit() only return -1. libtx has seen the error, and reports it. */
static int withdraw(PGconn *conn, long amount, struct tx_error *e)
{
    char sql[96];
    PGresult *result;
    int rc = 0;

    snprintf(sql, sizeof sql, "UPDATE accounts SET balance = balance - %ld WHERE id = 1", amount);
    result = PQexec(conn, sql);
    if (PQresultStatus(result) != PGRES_COMMAND_OK)
        rc = -1;
    else if (atoi(PQcmdTuples(result)) != 1)
        rc = report_missing_account("bank_a", e);
    PQclear(result);
    return rc;
}

static int deposit(MYSQL *conn, long amount, struct tx_error *e)
{
    char sql[96];

    snprintf(sql, sizeof sql, "UPDATE accounts SET balance = balance + %ld WHERE id = 1", amount);
    if (mysql_query(conn, sql) != 0)
        return -1;
    if (mysql_affected_rows(conn) != 1)
        return report_missing_account("bank_b", e);
    return 0;
}

/* The transaction. txn_run() commits it, and calls it again after a deadlock. */
static int transfer(txn *t, void *arg, struct tx_error *e)
{
    const struct transfer *x = arg;
    int rc = txn_enlist_pg(t, "bank_a", x->a, e);

    /* Say that the branch writes and checks its result, which makes a connection's later branches cheaper. */
    if (rc == TX_OK)
        rc = txn_enlist_mariadb_with(t, "bank_b", x->b, TXN_CHECKS_ERRORS | TXN_WRITES, e);
    if (rc == TX_OK)
        rc = withdraw(x->a, x->amount, e);
    if (rc == TX_OK)
        rc = deposit(x->b, x->amount, e);
    return rc;
}

/* Returns the exit status. */
static int run(struct transfer *x)
{
    tx_client *client = NULL;
    struct tx_error e;
    int rc = tx_client_open(&client, NULL, &e);

    if (rc == TX_OK)
        rc = txn_run(client, transfer, x, 0, NULL, &e);
    tx_client_close(client);
    if (rc != TX_OK) {
        printf("%s\n", e.msg); /* rolled back, or in doubt: transfer.c tells them apart */
        return EXIT_FAILURE;
    }
    printf("committed: moved %ld\n", x->amount);
    return EXIT_SUCCESS;
}

int main(int argc, char **argv)
{
    struct transfer x;
    unsigned port;
    int status = EXIT_FAILURE;

    if (argc < 7) {
        printf("usage: mariadb CONNINFO HOST PORT USER PASSWORD DATABASE [AMOUNT]\n");
        return EXIT_FAILURE;
    }
    port = (unsigned)atoi(argv[3]);
    x.amount = argc > 7 ? strtol(argv[7], NULL, 10) : 10;
    x.a = PQconnectdb(argv[1]);
    x.b = mysql_init(NULL);
    /* With CLIENT_FOUND_ROWS, an UPDATE counts the rows that it finds, even if they do not change. */
    if (PQstatus(x.a) != CONNECTION_OK)
        printf("%s", PQerrorMessage(x.a));
    else if (x.b == NULL)
        printf("out of memory\n");
    else if (mysql_real_connect(x.b, argv[2], argv[4], argv[5], argv[6], port, NULL, CLIENT_FOUND_ROWS) == NULL)
        printf("%s\n", mysql_error(x.b));
    else
        status = run(&x);
    mysql_close(x.b);
    PQfinish(x.a);
    return status;
}
