/* snapshot: a libpq connection in a tx_snapshot. In REPEATABLE READ, the first query takes the snapshot, not
 * BEGIN. */
#include "libtx/txn/snapshot.h"
#include "libtx/postgresql/adapter.h"
#include "libtx/postgresql/query.h"
#include "libtx/postgresql/txn_state.h"
#include "libtx/shared/db/postgresql_snapshot.h"

static const char *const pg_snapshot_sql[] = {
    [SNAPSHOT_IDENTIFY] = ("SELECT pg_catalog.pg_is_in_recovery(), " PG_XID_INFO_SYSTEM ", " PG_DATABASE_NUMBER
                           ", pg_catalog.current_database()"),
    [SNAPSHOT_BEGIN] = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY",
    [SNAPSHOT_TAKE] = "SELECT pg_catalog.pg_is_in_recovery()",
    [SNAPSHOT_VERIFY] = (PG_CHANGED_AND_READ_SQL),
    [SNAPSHOT_END] = "ROLLBACK",
};

struct pg_snapshot_query {
    struct pg_query query;  /* must be first: its address is cast to the enclosing struct */
    struct pg_watch *watch; /* from SNAPSHOT_BEGIN to SNAPSHOT_END */
};

static int pg_snapshot_check(void *conn, struct tx_error *e)
{
    if (PQtransactionStatus(conn) == PQTRANS_INTRANS)
        return err_set(e, TX_EINVAL, "the connection is in a transaction; end that first");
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
    pg_query_start(p->query, p->conn, pg_snapshot_sql[op]);
    return true;
}

static bool pg_snapshot_step(struct snapshot_conn *p, enum snapshot_op op, struct pollfd *fd)
{
    struct pg_query *q = p->query;
    const struct pg_response *r = &q->reply;

    if (!pg_query_step(q)) {
        pg_query_wants(q, fd);
        return false;
    }
    if (r->lost)
        err_set(&p->error, TX_EIO, "connection lost: %s", r->text);
    else if (*r->sqlstate != '\0' || *r->text != '\0')
        err_set(&p->error, TX_ESTATEMENT, "%s %s", r->sqlstate, r->text);
    else if (op == SNAPSHOT_VERIFY && *r->column[0] != '\0')
        err_set(&p->error, TX_ESTATEMENT, "%s " PG_CHANGED_TEXT "; discard what was read, and open it again",
                r->column[0]);
    else if (*r->column[0] == 't')
        err_set(&p->error, TX_EINVAL, "the server is a standby, which may lag; connect to the primary");
    else if (op == SNAPSHOT_IDENTIFY)
        identity_format_pg(r->column[1], r->column[2], r->column[3], p->identity);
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
