/* snapshot_steps: a PostgreSQL tx_conn in a tx_snapshot. */
#include <string.h>

#include "libtx/postgresql/guard.h"
#include "libtx/postgresql/snapshot_sql.h"
#include "libtx/postgresql/steps.h"
#include "libtx/txn/snapshot/snapshot_step.h"

/* A local setting outlasts its statement only in a transaction block. Unlike BEGIN or SAVEPOINT, this test
 * neither harms such a transaction nor leaves an error in the server's log. */
#define PROBE_SQL "SELECT pg_catalog.set_config('assent.probe', 'set', true)"
#define PROBED "pg_catalog.current_setting('assent.probe', true) OPERATOR(pg_catalog.=) 'set'"

#define IN_FAILED_TRANSACTION "25P02"
#define IN_NO_TRANSACTION "25P01"

/* The columns of the operations that have a value. A row needs at least two (guard_read_row()). */
static const char *const pg_snapshot_columns[SNAPSHOT_END + 1] = {
    [SNAPSHOT_IDENTIFY] = (PG_SNAPSHOT_IDENTIFY ", " PROBED),
    [SNAPSHOT_TAKE] = (PG_SNAPSHOT_TAKE ", 0"),
    [SNAPSHOT_VERIFY] = ("(" PG_CHANGED_QUERY(PG_WAS_READ) "), 0"),
};

struct pg_snapshot_request {
    bool has_row; /* the open request is the one for pg_snapshot_columns */
};

static void pg_snapshot_ask_row(struct snapshot_conn *p, enum snapshot_op op)
{
    char sql[CONN_SQL_SIZE];

    ((struct pg_snapshot_request *)p->query)->has_row = true;
    guard_row_sql(pg_snapshot_columns[op], sql);
    conn_send(p->conn, TX_QUERY, sql);
}

static bool pg_snapshot_steps_start(struct snapshot_conn *p, enum snapshot_op op)
{
    ((struct pg_snapshot_request *)p->query)->has_row = false;
    if (op == SNAPSHOT_TAKE)
        pg_snapshot_ask_row(p, op);
    else if (op == SNAPSHOT_IDENTIFY)
        conn_send(p->conn, TX_QUERY, PROBE_SQL);
    else
        conn_send(p->conn, TX_SCRIPT, op == SNAPSHOT_VERIFY ? PG_CHANGED_SETUP : pg_snapshot_sql(op));
    return true;
}

static void pg_snapshot_steps_judge(struct snapshot_conn *p, enum snapshot_op op, const struct pg_response *r)
{
    bool has_failed = strcmp(r->sqlstate, IN_FAILED_TRANSACTION) == 0;

    if (op == SNAPSHOT_IDENTIFY && (has_failed || (r->rows && *r->column[PG_SNAPSHOT_IDENTIFY_COLUMNS] == 't')))
        err_set(&p->error, TX_EINVAL, SNAPSHOT_IN_TRANSACTION);
    else if (op != SNAPSHOT_VERIFY || !(has_failed || strcmp(r->sqlstate, IN_NO_TRANSACTION) == 0))
        pg_snapshot_judge(p, op, r);
    if (r->lost || (op == SNAPSHOT_END && p->error.code != TX_OK))
        conn_close(p->conn);
}

static bool pg_snapshot_steps_step(struct snapshot_conn *p, enum snapshot_op op, struct pollfd *fd)
{
    const struct pg_snapshot_request *q = p->query;
    const struct conn_reply *reply;

    (void)fd;
    while ((reply = conn_receive(p->conn)) != NULL) {
        struct pg_response r = {.lost = false};

        if (!pg_steps_read(reply, q->has_row, &r) || q->has_row || pg_snapshot_columns[op] == NULL) {
            pg_snapshot_steps_judge(p, op, &r);
            return true;
        }
        pg_snapshot_ask_row(p, op);
    }
    return false;
}

const struct snapshot_driver pg_snapshot_steps = {
    .query_size = sizeof(struct pg_snapshot_request),
    .start = pg_snapshot_steps_start,
    .step = pg_snapshot_steps_step,
    .abandon = snapshot_steps_abandon,
};
