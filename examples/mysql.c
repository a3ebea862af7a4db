/* mysql: moves money from an account in a PostgreSQL database to an account in a MySQL database, with Oracle's
 * libmysqlclient or with libmariadb. libtx never sees a handle here: it hands out SQL, and this program
 * executes it. See libtx_step(3). With libmariadb, mariadb.c is shorter and works for MySQL too.
 *
 *   cc mysql.c $(pkg-config --cflags --libs libtx-core libpq mysqlclient)
 *   ./a.out 'host=… dbname=…' HOST PORT USER PASSWORD DATABASE [AMOUNT]
 *
 * It needs what mariadb.c needs, with sql/setup-mysql.sql. Expected output:
 *   committed: moved 10
 */
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>

#include <libpq-fe.h>
#include <libtx_step.h>
#include <mysql.h>

/* NULL: closed */
static PGconn *pg;
static MYSQL *my;
static tx_conn *pg_session, *my_session;

static void answer_pg(txn *t, const struct tx_request *request)
{
    PGresult *result = PQexec(pg, request->sql);
    ExecStatusType status = PQresultStatus(result);
    struct tx_reply reply = {.kind = TX_REPLY_OK};

    if (status != PGRES_COMMAND_OK && status != PGRES_TUPLES_OK) {
        reply.sqlstate = PQresultErrorField(result, PG_DIAG_SQLSTATE); /* only the server's errors have one */
        reply.kind = reply.sqlstate != NULL ? TX_REPLY_ERROR : TX_REPLY_LOST;
        reply.text = PQerrorMessage(pg);
    } else if (PQntuples(result) > 0 && !PQgetisnull(result, 0, 0)) {
        reply.text = PQgetvalue(result, 0, 0);
    }
    txn_reply(t, request->id, &reply, NULL);
    PQclear(result);
}

/* After an error of the client library itself, nobody knows what the server has executed. Both libraries
 * number these errors from 2000, and libmariadb has more from 5000. */
static bool is_client_error(unsigned number)
{
    return number / 1000 == 2 || number / 1000 == 5;
}

/* libtx sends MySQL one statement at a time. */
static void answer_mysql(txn *t, const struct tx_request *request)
{
    struct tx_reply reply = {.kind = TX_REPLY_OK};
    MYSQL_RES *result = NULL;
    MYSQL_ROW row = NULL;

    if (mysql_query(my, request->sql) == 0)
        result = mysql_store_result(my);
    reply.number = mysql_errno(my);
    if (result != NULL)
        row = mysql_fetch_row(result);
    if (reply.number != 0) {
        reply.kind = is_client_error(reply.number) ? TX_REPLY_LOST : TX_REPLY_ERROR;
        reply.text = mysql_error(my);
    } else if (row != NULL) {
        reply.text = row[0];
    }
    txn_reply(t, request->id, &reply, NULL);
    mysql_free_result(result);
}

static void close_pg(void)
{
    PQfinish(pg);
    tx_conn_free(pg_session);
    pg = NULL;
    pg_session = NULL;
}

static void close_mysql(void)
{
    mysql_close(my);
    tx_conn_free(my_session);
    my = NULL;
    my_session = NULL;
}

/* Runs the operation that was started last, and returns its result. A blocking driver cannot keep to the
 * request's wait_ms, so a real program sets the drivers' own timeouts. */
static int run_steps(txn *t, struct tx_error *e)
{
    for (;;) {
        struct tx_request request;

        switch (txn_step(t, &request)) {
        case TX_QUERY:
        case TX_SCRIPT:
            if (request.conn == pg_session)
                answer_pg(t, &request);
            else
                answer_mysql(t, &request);
            break;
        case TX_CLOSE:
            if (request.conn == pg_session)
                close_pg();
            else
                close_mysql();
            break;
        case TX_WAIT:
            poll(&(struct pollfd){.fd = txn_fd(t), .events = POLLIN}, 1, request.wait_ms);
            break;
        case TX_DONE:
            *e = request.result;
            return e->code;
        }
    }
}

/* The application's own statements. TX_RAISES_ERRORS promises that it checks each of them. */

static bool withdraw(long amount)
{
    char sql[96];
    PGresult *result;
    bool ok = false;

    snprintf(sql, sizeof sql, "UPDATE accounts SET balance = balance - %ld WHERE id = 1", amount);
    result = PQexec(pg, sql);
    if (PQresultStatus(result) != PGRES_COMMAND_OK)
        printf("not committed: bank_a: %s", PQerrorMessage(pg));
    else if (atoi(PQcmdTuples(result)) != 1)
        printf("not committed: bank_a has no account 1\n");
    else
        ok = true;
    PQclear(result);
    return ok;
}

/* Runs whatever libtx needs before the statement, and then the statement. */
static bool execute_mysql(const char *sql)
{
    const char *first;

    while ((first = tx_conn_announce(my_session, sql)) != NULL) {
        if (mysql_query(my, first) != 0)
            return false;
        mysql_free_result(mysql_store_result(my));
    }
    return mysql_query(my, sql) == 0;
}

static bool deposit(long amount)
{
    char sql[96];

    snprintf(sql, sizeof sql, "UPDATE accounts SET balance = balance + %ld WHERE id = 1", amount);
    if (!execute_mysql(sql)) {
        printf("not committed: bank_b: %s\n", mysql_error(my));
        return false;
    }
    if (mysql_affected_rows(my) != 1) {
        printf("not committed: bank_b has no account 1\n");
        return false;
    }
    return true;
}

/* The transaction */

static bool begin(txn *t)
{
    struct tx_error e, result;
    int rc = txn_enlist(t, "bank_a", pg_session, 0, &e);

    if (rc == TX_OK)
        rc = txn_enlist(t, "bank_b", my_session, TXN_ANNOUNCED, &e);
    run_steps(t, &result); /* txn_start() needs these steps even if an enlistment has failed */
    if (rc != TX_OK) {
        printf("not committed: %s\n", e.msg);
        return false;
    }
    if (result.code != TX_OK) {
        printf("not committed: %s\n", result.msg);
        return false;
    }
    return true;
}

static bool commit(txn *t)
{
    struct tx_error e;
    int rc = txn_start_commit(t, TXN_COMPLETED, &e);

    if (rc == TX_OK)
        rc = run_steps(t, &e);
    if (tx_result_of(rc) != TX_RESULT_COMMITTED) {
        printf("%s\n", e.msg); /* rolled back, or in doubt: transfer.c tells them apart */
        return false;
    }
    return true;
}

static void roll_back(txn *t)
{
    struct tx_error e;

    if (txn_start_rollback(t, NULL) != TX_OK)
        return; /* the transaction has not begun, or closing the connections ends it */
    if (run_steps(t, &e) != TX_OK)
        printf("%s\n", e.msg);
}

static bool transfer(tx_client *client, long amount)
{
    struct tx_error e;
    bool ok;
    txn *t;

    if (txn_start(client, &t, &e) != TX_OK) {
        printf("not committed: %s\n", e.msg);
        return false;
    }
    ok = begin(t);
    if (ok)
        ok = withdraw(amount);
    if (ok)
        ok = deposit(amount);
    if (ok)
        ok = commit(t);
    else
        roll_back(t);
    if (ok)
        printf("committed: moved %ld\n", amount);
    txn_free(t);
    return ok;
}

/* Describes both connections to libtx, and creates the client. */
static int open_client(tx_client **client, struct tx_error *e)
{
    int rc = tx_conn_new(&pg_session, TX_POSTGRESQL, 0, (uint64_t)PQbackendPID(pg), NULL, e);

    if (rc == TX_OK)
        rc = tx_conn_new(&my_session, TX_MYSQL, TX_RAISES_ERRORS | TX_ANNOUNCES, mysql_thread_id(my), NULL, e);
    if (rc == TX_OK)
        rc = tx_client_new(client, NULL, e);
    return rc;
}

int main(int argc, char **argv)
{
    tx_client *client = NULL;
    struct tx_error e;
    bool committed = false;
    unsigned port;
    long amount;

    if (argc < 7) {
        printf("usage: mysql CONNINFO HOST PORT USER PASSWORD DATABASE [AMOUNT]\n");
        return EXIT_FAILURE;
    }
    port = (unsigned)atoi(argv[3]);
    amount = argc > 7 ? strtol(argv[7], NULL, 10) : 10;
    pg = PQconnectdb(argv[1]);
    my = mysql_init(NULL);
    /* With CLIENT_FOUND_ROWS, an UPDATE counts the rows that it finds, even if they do not change. */
    if (PQstatus(pg) != CONNECTION_OK)
        printf("%s", PQerrorMessage(pg));
    else if (my == NULL)
        printf("out of memory\n");
    else if (mysql_real_connect(my, argv[2], argv[4], argv[5], argv[6], port, NULL, CLIENT_FOUND_ROWS) == NULL)
        printf("%s\n", mysql_error(my));
    else if (open_client(&client, &e) != TX_OK)
        printf("%s\n", e.msg);
    else
        committed = transfer(client, amount);
    close_mysql();
    close_pg();
    tx_client_close(client);
    return committed ? EXIT_SUCCESS : EXIT_FAILURE;
}
