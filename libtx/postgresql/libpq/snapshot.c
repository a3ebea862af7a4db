/* snapshot: a libpq connection in a tx_snapshot. */
#include "libtx/postgresql/libpq/libpq.h"
#include "libtx/postgresql/libpq/query.h"
#include "libtx/postgresql/libpq/txn_state.h"
#include "libtx/postgresql/snapshot_sql.h"

struct pg_snapshot_query {
    struct pg_query query;  /* must be first: its address is cast to the enclosing struct */
    struct pg_watch *watch; /* from SNAPSHOT_BEGIN to SNAPSHOT_END */
};

static int pg_snapshot_check(void *conn, struct tx_error *e)
{
    if (PQtransactionStatus(conn) == PQTRANS_INTRANS)
        return err_set(e, TX_EINVAL, SNAPSHOT_IN_TRANSACTION);
    if (conn != NULL && pg_watch_of(conn) == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    return pg_check_free(conn, e);
}

/* Tracks the connection while the snapshot is open. Returns false if a pool or a language's driver has closed
 * it meanwhile. */
static bool pg_snapshot_watch(struct snapshot_conn *p, enum snapshot_op op)
{
    struct pg_snapshot_query *q = p->query;

    if (op == SNAPSHOT_BEGIN) {
        q->watch = pg_watch_of(p->conn); /* cannot fail, because pg_snapshot_check() has created the watch */
        q->watch->in_snapshot = true;
    } else if (op == SNAPSHOT_END && !pg_watch_leave_snapshot(q->watch)) {
        p->conn = NULL;
    }
    return p->conn != NULL;
}

static bool pg_snapshot_start(struct snapshot_conn *p, enum snapshot_op op)
{
    const struct pg_snapshot_query *q = p->query;

    if (!pg_snapshot_watch(p, op))
        return false;
    if (op == SNAPSHOT_VERIFY && (q->watch->conn == NULL || PQtransactionStatus(p->conn) != PQTRANS_INTRANS))
        return false;
    if (PQtransactionStatus(p->conn) == PQTRANS_ACTIVE || PQpipelineStatus(p->conn) != PQ_PIPELINE_OFF)
        return false;
    pg_query_start(p->query, p->conn, pg_snapshot_sql(op));
    return true;
}

static bool pg_snapshot_step(struct snapshot_conn *p, enum snapshot_op op, struct pollfd *fd)
{
    struct pg_query *q = p->query;

    if (!pg_query_step(q)) {
        pg_query_wants(q, fd);
        return false;
    }
    pg_snapshot_judge(p, op, &q->reply);
    return true;
}

static void pg_snapshot_abandon(struct snapshot_conn *p)
{
    pg_query_abandon(p->query);
}

int tx_snapshot_add_pg(tx_snapshot *s, const char *resource, PGconn *conn, struct tx_error *error)
{
    static const struct snapshot_driver driver = {sizeof(struct pg_snapshot_query), pg_snapshot_check,
                                                  pg_snapshot_start, pg_snapshot_step, pg_snapshot_abandon};

    return snapshot_add_conn(s, resource, &driver, conn, error);
}
