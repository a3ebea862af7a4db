/* snapshot: a libmariadb connection in a tx_snapshot. */
#include "libtx/mariadb/libmariadb/libmariadb.h"
#include "libtx/mariadb/libmariadb/query.h"
#include "libtx/mariadb/snapshot_sql.h"

static int mariadb_snapshot_check(void *conn, struct tx_error *e)
{
    int rc = mariadb_check_free(conn, e);

    if (rc == TX_OK && (((MYSQL *)conn)->server_status & SERVER_STATUS_IN_TRANS) != 0)
        return err_set(e, TX_EINVAL, SNAPSHOT_IN_TRANSACTION);
    return rc;
}

static bool mariadb_snapshot_start(struct snapshot_conn *p, enum snapshot_op op)
{
    MYSQL *conn = p->conn;

    if (mariadb_snapshot_sql(op) == NULL)
        return false;
    if (conn->status != MYSQL_STATUS_READY || (conn->server_status & SERVER_MORE_RESULTS_EXIST) != 0)
        return false;
    mariadb_query_start(p->query, conn, NULL, mariadb_snapshot_sql(op));
    return true;
}

static bool mariadb_snapshot_step(struct snapshot_conn *p, enum snapshot_op op, struct pollfd *fd)
{
    struct mariadb_query *q = p->query;

    if (!mariadb_query_step(q, p->timer, p->deadline_ms)) {
        mariadb_query_wants(q, fd);
        return false;
    }
    mariadb_snapshot_judge(p, op, &q->reply);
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
