/* snapshot_steps: a MariaDB or MySQL tx_conn in a tx_snapshot. */
#include "libtx/mariadb/snapshot_sql.h"
#include "libtx/mariadb/steps.h"
#include "libtx/txn/snapshot/snapshot_step.h"

static bool mariadb_snapshot_steps_start(struct snapshot_conn *p, enum snapshot_op op)
{
    const struct mariadb_facts facts = {.dialect = mariadb_steps_dialect(p->conn), .for_any_driver = true};
    const char *sql = mariadb_snapshot_sql(op);
    char locate[MARIADB_SQL_SIZE];

    if (op == SNAPSHOT_IDENTIFY) {
        mariadb_sql_write(&facts, SQL_LOCATE, locate);
        sql = locate;
    }
    if (sql != NULL)
        mariadb_call_start(p->conn, p->query, op == SNAPSHOT_IDENTIFY ? SQL_LOCATE : SQL_NONE, sql);
    return sql != NULL;
}

static bool mariadb_snapshot_steps_step(struct snapshot_conn *p, enum snapshot_op op, struct pollfd *fd)
{
    struct mariadb_reply r;

    (void)fd;
    if (!mariadb_call_step(p->conn, p->query, &r))
        return false;
    /* START TRANSACTION would commit an open one. */
    if (op == SNAPSHOT_IDENTIFY &&
        (r.error == MARIADB_IN_TRANSACTION || (r.rows && *r.column[LOCATED_IN_TRANSACTION] != '0')))
        err_set(&p->error, TX_EINVAL, SNAPSHOT_IN_TRANSACTION);
    else
        mariadb_snapshot_judge(p, op, &r);
    if (op == SNAPSHOT_END && r.error != 0)
        conn_close(p->conn);
    return true;
}

const struct snapshot_driver mariadb_snapshot_steps = {
    .query_size = sizeof(struct mariadb_call),
    .start = mariadb_snapshot_steps_start,
    .step = mariadb_snapshot_steps_step,
    .abandon = snapshot_steps_abandon,
};
