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
    MYSQL_RES *result = mysql_query(my, request->sql) == 0 ? mysql_store_result(my) : NULL;
    struct tx_reply reply = {.kind = TX_REPLY_OK, .number = mysql_errno(my)};
    MYSQL_ROW row;

    if (reply.number != 0) {
        reply.kind = is_client_error(reply.number) ? TX_REPLY_LOST : TX_REPLY_ERROR;
        reply.text = mysql_error(my);
    } else if (result != NULL && (row = mysql_fetch_row(result)) != NULL) {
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
            (request.conn == pg_session ? answer_pg : answer_mysql)(t, &request);
            break;
        case TX_CLOSE:
            (request.conn == pg_session ? close_pg : close_mysql)();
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
static bool move(long amount)
{
    char sql[96];
    const char *first;
    PGresult *result;
    bool ok;

    snprintf(sql, sizeof sql, "UPDATE accounts SET balance = balance - %ld WHERE id = 1", amount);
    result = PQexec(pg, sql);
    ok = PQresultStatus(result) == PGRES_COMMAND_OK;
    PQclear(result);
    if (!ok) {
        printf("not committed: bank_a: %s", PQerrorMessage(pg));
        return false;
    }
    snprintf(sql, sizeof sql, "UPDATE accounts SET balance = balance + %ld WHERE id = 1", amount);
    while ((first = tx_conn_announce(my_session, sql)) != NULL && mysql_query(my, first) == 0)
        mysql_free_result(mysql_store_result(my));
    if (first != NULL || mysql_query(my, sql) != 0) {
        printf("not committed: bank_b: %s\n", mysql_error(my));
        return false;
    }
    return true;
}

static bool begin(txn *t)
{
    struct tx_error e, result;
    bool enlisted = txn_enlist(t, "bank_a", pg_session, 0, &e) == 0 &&
                    txn_enlist(t, "bank_b", my_session, TXN_ANNOUNCED, &e) == 0;

    /* txn_start() needs these steps even if an enlistment has failed. */
    if (run_steps(t, &result) == 0 && enlisted)
        return true;
    printf("not committed: %s\n", enlisted ? result.msg : e.msg);
    return false;
}

static bool transfer(tx_client *client, long amount)
{
    struct tx_error e;
    bool committed = false;
    txn *t;

    if (txn_start(client, &t, &e) != 0) {
        printf("not committed: %s\n", e.msg);
        return false;
    }
    if (!begin(t) || !move(amount)) {
        if (txn_start_rollback(t, NULL) == 0 && run_steps(t, &e) != 0)
            printf("%s\n", e.msg);
    } else if (txn_start_commit(t, TXN_COMPLETED, &e) != 0 ||
               tx_result_of(run_steps(t, &e)) != TX_RESULT_COMMITTED) {
        printf("%s\n", e.msg); /* rolled back, or in doubt */
    } else {
        printf("committed: moved %ld\n", amount);
        committed = true;
    }
    txn_free(t);
    return committed;
}

int main(int argc, char **argv)
{
    tx_client *client = NULL;
    struct tx_error e;
    bool committed = false;

    if (argc < 7) {
        printf("usage: mysql CONNINFO HOST PORT USER PASSWORD DATABASE [AMOUNT]\n");
        return 1;
    }
    pg = PQconnectdb(argv[1]);
    my = mysql_init(NULL);
    if (PQstatus(pg) != CONNECTION_OK)
        printf("%s", PQerrorMessage(pg));
    else if (!mysql_real_connect(my, argv[2], argv[4], argv[5], argv[6], (unsigned)atoi(argv[3]), NULL, 0))
        printf("%s\n", mysql_error(my));
    else if (tx_conn_new(&pg_session, TX_POSTGRESQL, 0, (uint64_t)PQbackendPID(pg), NULL, &e) != 0 ||
             tx_conn_new(&my_session, TX_MYSQL, TX_RAISES_ERRORS | TX_ANNOUNCES, mysql_thread_id(my), NULL,
                         &e) != 0 ||
             tx_client_new(&client, NULL, &e) != 0)
        printf("%s\n", e.msg);
    else
        committed = transfer(client, argc > 7 ? strtol(argv[7], NULL, 10) : 10);
    close_mysql();
    close_pg();
    tx_client_close(client);
    return !committed;
}
