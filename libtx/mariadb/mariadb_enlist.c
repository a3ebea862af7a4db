/* mariadb_enlist: txn_enlist_mariadb(). It checks whether the connection can have a branch, and begins one. See
 * libtx_mariadb.h.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/mariadb/mariadb_inside.h"
#include "libtx/shared/util/err.h"

enum { MARIADB_OLDEST = 100600 };

static int mariadb_check_server(MYSQL *conn, struct tx_error *e)
{
    if (!mariadb_connection(conn) || mysql_get_server_version(conn) < (unsigned long)MARIADB_OLDEST)
        return err_set(e, TX_EINVAL, "the server is %.40s; MariaDB 10.6 or later is needed",
                       mysql_get_server_info(conn));
    return TX_OK;
}

/* MYSQL_OPT_RECONNECT is refused because after a reconnect the application would continue outside the
 * branch. */
int mariadb_check_free(MYSQL *conn, struct tx_error *e)
{
    my_bool reconnects = 0;

    if (mysql_send_query == NULL || mariadb_connection == NULL)
        return err_set(e, TX_EINVAL, "the program is not linked with libmariadb");
    if (conn == NULL || mysql_get_socket(conn) < 0)
        return err_set(e, TX_EINVAL, "the connection is closed");
    if (conn->status != MYSQL_STATUS_READY || (conn->server_status & SERVER_MORE_RESULTS_EXIST) != 0)
        return err_set(e, TX_EINVAL, "the connection is busy: read its results first");
    if (mysql_get_optionv(conn, MYSQL_OPT_RECONNECT, &reconnects) != 0 || reconnects)
        return err_set(e, TX_EINVAL, "the connection has MYSQL_OPT_RECONNECT; switch it off");
    return mariadb_check_server(conn, e);
}

static int mariadb_check_enlisted(const struct txn *t, const MYSQL *conn, struct tx_error *e)
{
    for (size_t i = 0; i < t->n_branches; i++) {
        const struct mariadb_link *l = t->branches[i]->link;

        if (t->branches[i]->driver == &mariadb_driver && l->conn == conn)
            return err_set(e, TX_EINVAL, "the connection is enlisted already, for %s",
                           t->branches[i]->resource);
    }
    return TX_OK;
}

static int mariadb_check_idle(const MYSQL *conn, struct tx_error *e)
{
    if ((conn->server_status & SERVER_STATUS_IN_TRANS) != 0)
        return err_set(
            e, TX_EINVAL,
            "the connection is in a transaction; send COMMIT or ROLLBACK first, or enlist before it");
    return TX_OK;
}

static int mariadb_check_durable(const struct mariadb_reply *r, struct tx_error *e)
{
    if (strcmp(r->column[BEGUN_FORCES_LOG], "1") != 0)
        return err_set(e, TX_EINVAL,
                       "innodb_flush_log_at_trx_commit is neither 1 nor 3: prepared branches can be lost; set "
                       "it to 1");
    if (strcmp(r->column[BEGUN_FORCES_BINLOG], "1") != 0)
        return err_set(
            e, TX_EINVAL,
            "the binary log is on and sync_binlog is not 1: prepared branches can be lost; set it to 1");
    return TX_OK;
}

static void mariadb_identify(struct mariadb_link *l, const struct mariadb_reply *r)
{
    const char *columns[MARIADB_LOCATION_COLUMNS];

    for (int i = 0; i < MARIADB_LOCATION_COLUMNS; i++)
        columns[i] = r->column[BEGUN_LOCATION + i];
    identity_format_mariadb(columns, l->identity);
}

/* Sends XA START. The same statement returns the server's identity and settings, so they are current even if
 * the connection was reset or reconnected. */
static int mariadb_begin(struct mariadb_link *l, struct tx_error *e)
{
    const struct mariadb_reply *r = &l->query.reply;
    char sql[MARIADB_SQL_SIZE];

    mariadb_sql_begin(l, sql);
    l->origin.tls = mysql_get_ssl_cipher(l->conn) != NULL;
    l->greeted_thread = mysql_thread_id(l->conn);
    l->origin.enlisted_ms = call_now_ms();
    mariadb_query_run(&l->query, l->conn, sql);
    if (r->error != 0)
        return err_set(e, TX_EINVAL, "XA START failed: %u %s", r->error, r->text);
    l->begun = mariadb_read_counts(r);
    l->origin.thread = strtoul(r->column[BEGUN_THREAD], NULL, 10);
    l->stamp = strtoull(r->column[BEGUN_STAMP], NULL, 10);
    snprintf(l->origin.server_id, sizeof l->origin.server_id, "%.15s", r->column[BEGUN_SERVER_ID]);
    l->no_binlog = strcmp(r->column[BEGUN_NO_BINLOG], "1") == 0;
    mariadb_identify(l, r);
    return mariadb_check_durable(r, e);
}

/* Adds the branch to the transaction, which assigns the number for its xid, and then begins it on the server.
 * If that fails, removes the branch again. */
static int mariadb_join(struct txn *t, const char *resource, struct mariadb_link *l, struct tx_error *e)
{
    char sql[MARIADB_SQL_SIZE];
    struct txn_branch *b;
    int rc = txn_add_branch(t, BRANCH_DIRECT, resource, &mariadb_driver, l, &b, e);

    if (rc != TX_OK)
        return rc;
    xa_xid_format(&t->id, b->number, l->xid);
    xa_xid_receipt(&t->id, b->number, l->receipt);
    xa_xid_key(&t->id, b->number, l->key);
    rc = mariadb_begin(l, e);
    if (rc == TX_OK) {
        l->login = mariadb_copy_login(l->conn, l->origin.tls);
        txn_list_branch(b, l->origin.thread, l->stamp);
        return rc;
    }
    mariadb_sql_operation(l, OP_ROLLBACK, sql);
    mariadb_query_run(&l->query, l->conn, sql);
    txn_drop_branch(t, b);
    return rc;
}

int txn_enlist_mariadb(txn *t, const char *resource, MYSQL *conn, struct tx_error *error)
{
    struct mariadb_link *l = NULL;
    struct tx_error e;
    int rc = client_check_process(t->client, &e);

    if (rc == TX_OK)
        rc = mariadb_check_free(conn, &e);
    if (rc == TX_OK)
        rc = mariadb_check_enlisted(t, conn, &e);
    if (rc == TX_OK)
        rc = mariadb_check_idle(conn, &e);
    if (rc == TX_OK && (l = calloc(1, sizeof *l)) == NULL)
        rc = err_set(&e, TX_ENOMEM, "out of memory");
    if (rc == TX_OK) {
        l->conn = conn;
        rc = mariadb_join(t, resource, l, &e);
    }
    if (rc != TX_OK) {
        free(l);
        err_wrap(&e, rc, "enlist %.63s", resource != NULL ? resource : "NULL");
    }
    return txn_return_work(t, rc, &e, error);
}

_Static_assert((int)BEGUN_LOCATION + (int)MARIADB_LOCATION_COLUMNS <= (int)MARIADB_COLUMNS &&
                   (int)MARIADB_LOCATION_LIMIT < (int)MARIADB_COLUMN_SIZE,
               "a stored reply");
