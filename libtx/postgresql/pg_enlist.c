/* pg_enlist: enlists the application's libpq connections. See libtx_pg.h. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/postgresql/pg_inside.h"
#include "libtx/shared/util/err.h"

enum { PG_OLDEST = 130000, PG_BEGIN_SIZE = GID_SIZE + 64 };

int pg_check_free(const PGconn *conn, struct tx_error *e)
{
    if (conn == NULL || PQstatus(conn) != CONNECTION_OK)
        return err_set(e, TX_EINVAL, "the connection is closed");
    if (PQpipelineStatus(conn) != PQ_PIPELINE_OFF)
        return err_set(e, TX_EINVAL, "the connection is in pipeline mode; leave it with PQexitPipelineMode()");
    if (PQserverVersion(conn) < PG_OLDEST)
        return err_set(e, TX_EINVAL, "the server is older than PostgreSQL 13");
    switch (PQtransactionStatus(conn)) {
    case PQTRANS_IDLE:
    case PQTRANS_INTRANS:
        return TX_OK;
    case PQTRANS_INERROR:
        return err_set(e, TX_EINVAL, "the connection's transaction has failed; send ROLLBACK first");
    case PQTRANS_ACTIVE:
        return err_set(e, TX_EINVAL, "the connection is busy: read its results, or end its COPY, first");
    default:
        return err_set(e, TX_EINVAL, "the connection is lost");
    }
}

/* Refuses a connection that is already enlisted, in this transaction or another: the two branches would share
 * one database transaction, and ending one would end both. */
static int pg_check_enlisted(const struct txn *t, PGconn *conn, struct pg_watch **w, struct tx_error *e)
{
    *w = pg_watch_of(conn);
    if (*w == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    if ((*w)->branch != NULL)
        return err_set(e, TX_EINVAL, "the connection is enlisted already, for %s%s", (*w)->branch->resource,
                       (*w)->branch->txn == t ? "" : " in another transaction that is not over");
    return TX_OK;
}

/* Finds out once which session the connection leads to. It asks only outside a transaction block, because a
 * query would fix the block's snapshot and isolation level. Inside one, an earlier PREPARE may have the answer.
 */
static int pg_learn_session(struct pg_watch *w, struct tx_error *e)
{
    struct pg_backend backend;
    char why[200];
    PGresult *res;

    if (!w->session.is_known && pg_backend_parse(w->system.backend, &backend))
        w->session = (struct pg_session){.is_known = true, .start = backend.start};
    if (w->session.is_known || PQtransactionStatus(w->conn) != PQTRANS_IDLE)
        return TX_OK;
    res = PQexec(w->conn, "SELECT pg_catalog.pg_backend_pid(), " PG_BACKEND_COLUMN);
    w->session.is_known = true;
    if (PQntuples(res) == 1 && PQnfields(res) == 2) {
        w->session.is_pooled = strtol(PQgetvalue(res, 0, 0), NULL, 10) != PQbackendPID(w->conn);
        w->session.start = pg_backend_parse(PQgetvalue(res, 0, 1), &backend) ? backend.start : 0;
    }
    PQclear(res);
    if (PQstatus(w->conn) == CONNECTION_OK)
        return TX_OK;
    pg_first_line(why, sizeof why, PQerrorMessage(w->conn));
    return err_set(e, TX_EINVAL, "the connection is lost: %s", why);
}

static void pg_list_branch(struct txn_branch *b, const struct pg_watch *w)
{
    const char *standby = PQparameterStatus(w->conn, "in_hot_standby"); /* NULL: before PostgreSQL 14 */

    if (w->session.is_pooled || (standby != NULL && strcmp(standby, "on") == 0))
        txn_list_branch(b, OPEN_HIDDEN_BACKEND, 0);
    else
        txn_list_branch(b, (uint32_t)PQbackendPID(w->conn), (uint64_t)w->session.start);
}

/* Begins a transaction block if there is none, and marks it with the branch's name. */
static int pg_begin(const struct txn_branch *b, struct tx_error *e)
{
    struct pg_watch *w = ((struct pg_link *)b->link)->watch;
    bool in_block = PQtransactionStatus(w->conn) == PQTRANS_INTRANS;
    char gid[GID_SIZE], sql[PG_BEGIN_SIZE], why[200];
    PGresult *res;
    int rc = TX_OK;

    if (in_block && !pg_track_needs_marker(&w->track)) {
        pg_track_begin(&w->track, in_block);
        return TX_OK;
    }
    gid_format(&b->txn->id, b->number, gid);
    snprintf(sql, sizeof sql, "%sSET LOCAL " PG_MARKER " = '%s'", in_block ? "" : "BEGIN; ", gid);
    res = PQexec(w->conn, sql);
    if (PQresultStatus(res) != PGRES_COMMAND_OK) {
        pg_first_line(why, sizeof why, PQerrorMessage(w->conn));
        rc = err_set(e, TX_EINVAL, "%s failed: %s", in_block ? "SET LOCAL " PG_MARKER : "BEGIN", why);
    }
    PQclear(res);
    if (rc != TX_OK && !in_block && PQtransactionStatus(w->conn) != PQTRANS_IDLE)
        PQclear(PQexec(w->conn, "ROLLBACK"));
    pg_track_begin(&w->track, in_block);
    return rc;
}

/* Adds the branch to the transaction, which assigns the number that PG_MARKER needs, and then begins it on the
 * server. If that fails, removes the branch again. */
static int pg_join(struct txn *t, const char *resource, struct pg_link *l, struct tx_error *e)
{
    struct txn_branch *b;
    int rc = txn_add_branch(t, BRANCH_DIRECT, resource, &pg_driver, l, &b, e);

    if (rc != TX_OK)
        return rc;
    rc = pg_learn_session(l->watch, e);
    if (rc == TX_OK)
        rc = pg_begin(b, e);
    if (rc != TX_OK) {
        txn_drop_branch(t, b);
        return rc;
    }
    pg_watch_hold(l->watch, b);
    l->cancel = PQgetCancel(l->watch->conn);
    pg_list_branch(b, l->watch);
    return TX_OK;
}

int txn_enlist_pg(txn *t, const char *resource, PGconn *conn, struct tx_error *error)
{
    struct pg_watch *watch = NULL;
    struct pg_link *l = NULL;
    struct tx_error e;
    int rc = client_check_process(t->client, &e);

    if (rc == TX_OK)
        rc = pg_check_free(conn, &e);
    if (rc == TX_OK)
        rc = pg_check_enlisted(t, conn, &watch, &e);
    if (rc == TX_OK && (l = calloc(1, sizeof *l)) == NULL)
        rc = err_set(&e, TX_ENOMEM, "out of memory");
    if (rc == TX_OK) {
        l->watch = watch;
        rc = pg_join(t, resource, l, &e);
    }
    if (rc != TX_OK) {
        free(l);
        err_wrap(&e, rc, "enlist %.63s", resource != NULL ? resource : "NULL");
    }
    return txn_return_work(t, rc, &e, error);
}
