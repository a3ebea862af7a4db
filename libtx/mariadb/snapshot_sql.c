/* snapshot_sql: has the statement for each of a snapshot's operations, and judges its reply. */
#include "libtx/mariadb/snapshot_sql.h"

#include "libtx/shared/db/identity.h"

/* WITH CONSISTENT SNAPSHOT works only in REPEATABLE READ; SET TRANSACTION chooses that level for the next
 * transaction alone. */
const char *mariadb_snapshot_sql(enum snapshot_op op)
{
    static const char *const sql[] = {
        [SNAPSHOT_IDENTIFY] = ("SELECT " MARIADB_LOCATION " LIMIT 1"),
        [SNAPSHOT_BEGIN] = "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ",
        [SNAPSHOT_TAKE] = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY",
        [SNAPSHOT_VERIFY] = NULL, /* the server itself refuses to read a table that was rebuilt since */
        [SNAPSHOT_END] = "ROLLBACK AND NO CHAIN NO RELEASE", /* overrides the session's completion_type */
    };

    return sql[op];
}

void mariadb_snapshot_judge(struct snapshot_conn *p, enum snapshot_op op, const struct mariadb_reply *r)
{
    if (mariadb_is_lost(r->error))
        err_set(&p->error, TX_EIO, "connection lost: %u %s", r->error, r->text);
    else if (r->error != 0)
        err_set(&p->error, TX_ESTATEMENT, "%u %s", r->error, r->text);
    else if (op == SNAPSHOT_IDENTIFY)
        identity_format_mariadb((const char *[]){r->column[0], r->column[1], r->column[2], r->column[3]},
                                p->identity);
}
