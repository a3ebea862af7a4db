/* snapshot: a libmariadb connection in a tx_snapshot. WITH CONSISTENT SNAPSHOT works only in REPEATABLE
 * READ; SET TRANSACTION chooses that level for the next transaction alone. */
#include "libtx/txn/snapshot.h"
#include "libtx/mariadb/adapter.h"
#include "libtx/mariadb/query.h"
#include "libtx/shared/db/identity.h"

static const char *const mariadb_snapshot_sql[] = {
    [SNAPSHOT_IDENTIFY] = ("SELECT " MARIADB_LOCATION),
    [SNAPSHOT_BEGIN] = "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ",
    [SNAPSHOT_TAKE] = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY",
    [SNAPSHOT_END] = "ROLLBACK AND NO CHAIN NO RELEASE", /* overrides the session's completion_type */
};

static int mariadb_snapshot_check(void *conn, struct tx_error *e)
{
    int rc = mariadb_check_free(conn, e);

    if (rc == TX_OK && (((MYSQL *)conn)->server_status & SERVER_STATUS_IN_TRANS) != 0)
        return err_set(e, TX_EINVAL, "the connection is in a transaction; end that first");
    return rc;
}

static bool mariadb_snapshot_start(struct snapshot_conn *p, enum snapshot_op op)
{
    MYSQL *conn = p->conn;

    if (op == SNAPSHOT_VERIFY) /* the server itself refuses to read a table that was rebuilt since */
        return false;
    if (conn->status != MYSQL_STATUS_READY || (conn->server_status & SERVER_MORE_RESULTS_EXIST) != 0)
        return false;
    mariadb_query_start(p->query, conn, mariadb_snapshot_sql[op]);
    return true;
}

static bool mariadb_snapshot_step(struct snapshot_conn *p, enum snapshot_op op, struct pollfd *fd)
{
    struct mariadb_query *q = p->query;
    const struct mariadb_reply *r = &q->reply;

    if (!mariadb_query_step(q)) {
        mariadb_query_wants(q, fd);
        return false;
    }
    if (mariadb_is_lost(r->error))
        err_set(&p->error, TX_EIO, "connection lost: %u %s", r->error, r->text);
    else if (r->error != 0)
        err_set(&p->error, TX_ESTATEMENT, "%u %s", r->error, r->text);
    else if (op == SNAPSHOT_IDENTIFY)
        identity_format_mariadb((const char *[]){r->column[0], r->column[1], r->column[2], r->column[3]},
                                p->identity);
    return true;
}

static void mariadb_snapshot_abandon(struct snapshot_conn *p)
{
    mariadb_query_abandon(p->query);
}

int tx_snapshot_add_mariadb(tx_snapshot *s, const char *resource, MYSQL *conn, struct tx_error *error)
{
    static const struct snapshot_driver driver = {sizeof(struct mariadb_query), mariadb_snapshot_check,
                                                  mariadb_snapshot_start, mariadb_snapshot_step,
                                                  mariadb_snapshot_abandon};

    return snapshot_add_conn(s, resource, &driver, conn, error);
}
