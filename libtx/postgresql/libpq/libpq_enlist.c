/* libpq_enlist: checks the application's PGconn, and begins a branch on it. */
#include <stdio.h>
#include <stdlib.h>

#include "libtx/postgresql/libpq/libpq_internal.h"
#include "libtx/postgresql/libpq/reconnect.h"
#include "libtx/postgresql/libpq/socket.h"
#include "libtx/shared/util/err.h"
#include "libtx/shared/util/standard_fds.h"
#include "libtx/shared/util/thread.h"
#include "libtx/txn/core/time_limit.h"
#include "libtx/txn/run.h"

enum { PG_BEGIN_SIZE = GID_SIZE + 64 };

int pg_check_free(const PGconn *conn, struct tx_error *e)
{
    char why[200];

    if (PQstatus(conn) != CONNECTION_OK) {
        pg_first_line(why, sizeof why, conn != NULL ? PQerrorMessage(conn) : "");
        return err_set(e, TX_EINVAL, "the connection is closed%s%s", *why != '\0' ? ": " : "", why);
    }
    if (PQpipelineStatus(conn) != PQ_PIPELINE_OFF)
        return err_set(e, TX_EINVAL, "the connection is in pipeline mode; leave it with PQexitPipelineMode()");
    if (pg_check_version(PQserverVersion(conn), e) != TX_OK)
        return TX_EINVAL;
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

/* Looks for Pgpool-II on an idle connection, which takes at most one request. */
static void pg_probe_idle(const struct txn_branch *b, struct pg_watch *w, const char *route)
{
    struct pg_response r = {.lost = false};
    struct pgpool_probe probe;
    const char *sqlstate;
    PGresult *res;

    pg_start_probe(&probe, b, route, false);
    if (pgpool_sql(&probe) == NULL)
        return;
    res = PQexec(w->conn, pgpool_sql(&probe));
    sqlstate = PQresultErrorField(res, PG_DIAG_SQLSTATE);
    pg_first_line(r.sqlstate, sizeof r.sqlstate, sqlstate);
    r.lost = PQstatus(w->conn) != CONNECTION_OK || (sqlstate == NULL && PQntuples(res) == 0);
    PQclear(res);
    (void)pgpool_take(&probe, &r);
}

/* Checking these rights first keeps a denial out of the server's log. */
#define MAY_READ_IDENTITY                                                \
    "pg_catalog.has_table_privilege('pg_catalog.pg_database', 'SELECT')" \
    " AND pg_catalog.has_function_privilege('pg_catalog.pg_control_system()', 'EXECUTE')"

/* Finds out once which session the connection leads to. It asks only outside a transaction block, because a
 * query would fix the block's snapshot and isolation level. Inside one, an earlier PREPARE may have the answer,
 * and the commit looks for Pgpool-II. */
static int pg_learn_session(const struct txn_branch *b, struct pg_watch *w, struct tx_error *e)
{
    struct pg_backend backend;
    char why[200];
    PGresult *res;
    bool has_row;

    if (!w->session.is_known && pg_backend_parse(w->system.backend, &backend)) {
        w->session.is_known = true;
        w->session.start = backend.start;
    }
    if (w->session.is_known || PQtransactionStatus(w->conn) != PQTRANS_IDLE)
        return TX_OK;
    res = PQexec(w->conn, "SELECT " PG_SESSION_COLUMNS ", " PGPOOL_ROUTE_COLUMN
                          ", " MAY_READ_IDENTITY PGPOOL_ON_PRIMARY);
    w->session.is_known = true;
    has_row = PQntuples(res) == 1 && PQnfields(res) == 4;
    w->history.hides_identity |= has_row && *PQgetvalue(res, 0, 3) == 'f';
    if (has_row)
        pg_session_learn(&w->session, PQgetvalue(res, 0, 0), PQgetvalue(res, 0, 1), PQbackendPID(w->conn));
    if (w->session.pgpool == PGPOOL_UNKNOWN)
        pg_probe_idle(b, w, has_row ? PQgetvalue(res, 0, 2) : "");
    PQclear(res);
    if (PQstatus(w->conn) == CONNECTION_OK)
        return TX_OK;
    pg_first_line(why, sizeof why, PQerrorMessage(w->conn));
    return err_set(e, TX_EINVAL, "the connection is lost: %s", why);
}

/* Begins a transaction block if there is none, and marks it with the branch's name. */
static int pg_begin(const struct txn_branch *b, struct tx_error *e)
{
    struct pg_watch *w = ((struct pg_link *)b->link)->watch;
    bool in_block = PQtransactionStatus(w->conn) == PQTRANS_INTRANS;
    bool begins_alone = !in_block && w->session.pgpool == PGPOOL_PRESENT;
    char gid[GID_SIZE], sql[PG_BEGIN_SIZE], why[200];
    PGresult *res;
    int rc = TX_OK;

    if (in_block && !pg_track_needs_marker(&w->track)) {
        pg_track_begin(&w->track, in_block);
        return TX_OK;
    }
    gid_format(&b->txn->id, b->number, gid);
    snprintf(sql, sizeof sql, "%sSET LOCAL " PG_MARKER " = '%s'", in_block || begins_alone ? "" : "BEGIN; ",
             gid);
    res = PQexec(w->conn, begins_alone ? "BEGIN" : sql);
    if (begins_alone && PQresultStatus(res) == PGRES_COMMAND_OK) {
        PQclear(res);
        res = PQexec(w->conn, sql);
    }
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
    if (run_is_working(t))
        rc = expiry_add(&t->expiry, PQsocket(l->watch->conn), e);
    if (rc == TX_OK)
        rc = pg_learn_session(b, l->watch, e);
    if (rc == TX_OK)
        rc = pg_begin(b, e);
    if (rc != TX_OK) {
        pg_notice_loss(l->watch->conn);
        txn_drop_branch(t, b);
        return rc;
    }
    pg_watch_attach(l->watch, b);
    l->cancel = PQgetCancel(l->watch->conn);
    pg_branch_list(b, &l->watch->session, PQbackendPID(l->watch->conn), pg_is_recovering(l->watch->conn));
    return TX_OK;
}

static int pg_enlist(struct txn *t, const char *resource, PGconn *conn, struct tx_error *e)
{
    struct pg_watch *watch = NULL;
    struct pg_link *l;
    int rc;

    pg_read_end(conn, 0);
    rc = pg_check_free(conn, e);
    if (rc == TX_OK)
        rc = pg_check_enlisted(t, conn, &watch, e);
    if (rc != TX_OK)
        return rc;
    l = calloc(1, sizeof *l);
    if (l == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    l->watch = watch;
    rc = pg_join(t, resource, l, e);
    if (rc != TX_OK)
        free(l);
    return rc;
}

static void pg_send_cancel(void *cancel)
{
    char error[256];

    standard_fds_reserve();
    (void)PQcancel(cancel, error, sizeof error);
}

static void pg_free_cancel(void *cancel)
{
    PQfreeCancel(cancel);
}

static int pg_enlist_in_run(struct txn *t, const char *resource, PGconn *conn, struct tx_error *e)
{
    static const struct expiry_canceller canceller = {pg_send_cancel, pg_free_cancel};
    enum run_connection found = PQtransactionStatus(conn) == PQTRANS_INTRANS ? RUN_IN_BLOCK : RUN_IDLE;
    bool looked_open = PQstatus(conn) == CONNECTION_OK;
    struct pg_watch *w;
    int rc = pg_enlist(t, resource, conn, e);

    if (rc == TX_EINVAL && conn != NULL && PQstatus(conn) == CONNECTION_BAD && txn_check(t, NULL) == TX_OK) {
        if (found == RUN_IN_BLOCK)
            run_note_block(t, resource);
        if (!run_may_reopen(t))
            return run_note_loss(t, looked_open, e);
        found = RUN_RECONNECTED;
        if ((rc = pg_check_enlisted(t, conn, &w, e)) == TX_OK &&
            (rc = pg_reconnect(conn, txn_expires_ms(t), e)) == TX_OK &&
            (rc = pg_enlist(t, resource, conn, e)) != TX_OK && PQstatus(conn) == CONNECTION_BAD)
            rc = e->code = TX_EUNREACHABLE;
    }
    if (rc != TX_OK)
        return rc;
    expiry_set_canceller(&t->expiry, &canceller, PQgetCancel(conn));
    return run_note_branch(t, resource, found, e);
}

static bool pg_is_enlisted_as(const struct txn *t, const char *resource, const PGconn *conn)
{
    const struct txn_branch *b = resource != NULL && !t->over ? txn_find_branch(t, resource) : NULL;

    return b != NULL && b->driver == &pg_driver && conn != NULL && pg_branch_conn(b) == conn &&
           (pg_branch_fate(b) == PG_HELD || pg_branch_fate(b) == PG_DOUBTFUL);
}

int txn_enlist_pg(txn *t, const char *resource, PGconn *conn, struct tx_error *error)
{
    struct tx_error e;
    int cancel_state = thread_block_cancel(), rc = client_check_process(t->client, &e);

    if (rc == TX_OK && !pg_is_enlisted_as(t, resource, conn))
        rc = run_is_working(t) ? pg_enlist_in_run(t, resource, conn, &e) : pg_enlist(t, resource, conn, &e);
    thread_restore_cancel(cancel_state);
    return txn_end_enlist(t, resource, conn != NULL && PQstatus(conn) == CONNECTION_BAD, rc, &e, error);
}
