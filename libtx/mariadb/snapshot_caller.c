/* snapshot_caller: a MariaDB tx_conn in a tx_snapshot. */
#include "libtx/mariadb/caller.h"
#include "libtx/mariadb/snapshot_sql.h"
#include "libtx/txn/snapshot_step.h"

static bool mariadb_snapshot_caller_start(struct snapshot_conn *p, enum snapshot_op op)
{
    static const struct mariadb_facts facts = {.for_any_driver = true};
    const char *sql = mariadb_snapshot_sql(op);
    char locate[MARIADB_SQL_SIZE];

    if (op == SNAPSHOT_IDENTIFY) {
        mariadb_sql_write(&facts, SQL_LOCATE, locate);
        sql = locate;
    }
    if (sql != NULL)
        conn_send(p->conn, TX_QUERY, sql);
    return sql != NULL;
}

static bool mariadb_snapshot_caller_step(struct snapshot_conn *p, enum snapshot_op op, struct pollfd *fd)
{
    struct mariadb_reply *r = p->query;

    (void)fd;
    if (!mariadb_caller_receive(p->conn, op == SNAPSHOT_IDENTIFY ? SQL_LOCATE : SQL_NONE, r))
        return false;
    if (r->rows && *r->column[LOCATED_IN_TRANSACTION] != '0') /* START TRANSACTION would commit it */
        err_set(&p->error, TX_EINVAL, SNAPSHOT_IN_TRANSACTION);
    else
        mariadb_snapshot_judge(p, op, r);
    if (op == SNAPSHOT_END && r->error != 0)
        conn_close(p->conn);
    return true;
}

const struct snapshot_driver mariadb_snapshot_caller = {
    .query_size = sizeof(struct mariadb_reply),
    .start = mariadb_snapshot_caller_start,
    .step = mariadb_snapshot_caller_step,
    .abandon = snapshot_steps_abandon,
};
