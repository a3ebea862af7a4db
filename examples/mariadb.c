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

/* The transaction. txn_run() commits it, and calls it again after a deadlock or a lost connection. */
static int transfer(txn *t, void *arg, struct tx_error *e)
{
    const struct transfer *x = arg;
    char sql[96];
    PGresult *res;
    int failed;

    /* Say that the branch writes and checks its result, which makes a connection's later branches cheaper. */
    if (txn_enlist_pg(t, "bank_a", x->a, e) ||
        txn_enlist_mariadb_with(t, "bank_b", x->b, TXN_CHECKS_ERRORS | TXN_WRITES, e))
        return -1;
    snprintf(sql, sizeof sql, "UPDATE accounts SET balance = balance - %ld WHERE id = 1", x->amount);
    res = PQexec(x->a, sql);
    failed = PQresultStatus(res) != PGRES_COMMAND_OK;
    PQclear(res);
    snprintf(sql, sizeof sql, "UPDATE accounts SET balance = balance + %ld WHERE id = 1", x->amount);
    return failed || mysql_query(x->b, sql);
}

int main(int argc, char **argv)
{
    PGconn *a = PQconnectdb(argc > 1 ? argv[1] : "");
    MYSQL *b = mysql_init(NULL);
    long amount = argc > 7 ? strtol(argv[7], NULL, 10) : 10;
    tx_client *client = NULL;
    struct tx_error e;
    int rc = 1;

    if (argc < 7)
        printf("usage: mariadb CONNINFO HOST PORT USER PASSWORD DATABASE [AMOUNT]\n");
    else if (PQstatus(a) != CONNECTION_OK)
        printf("%s", PQerrorMessage(a));
    else if (!mysql_real_connect(b, argv[2], argv[4], argv[5], argv[6], (unsigned)atoi(argv[3]), NULL, 0))
        printf("%s\n", mysql_error(b));
    else if (tx_client_open(&client, NULL, &e) != TX_OK ||
             txn_run(client, transfer, &(struct transfer){a, b, amount}, 0, NULL, &e) != TX_OK)
        printf("%s\n", e.msg);
    else
        rc = 0;
    if (rc == 0)
        printf("committed: moved %ld\n", amount);
    tx_client_close(client);
    mysql_close(b);
    PQfinish(a);
    return rc;
}
