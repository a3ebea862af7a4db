/* snapshot_sql: has the SQL for each of a snapshot's operations, and judges its response. */
#include "libtx/postgresql/snapshot_sql.h"

const char *pg_snapshot_sql(enum snapshot_op op)
{
    static const char *const sql[] = {
        [SNAPSHOT_IDENTIFY] = ("SELECT " PG_SNAPSHOT_IDENTIFY),
        [SNAPSHOT_BEGIN] = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY",
        [SNAPSHOT_TAKE] = ("SELECT " PG_SNAPSHOT_TAKE),
        [SNAPSHOT_VERIFY] = (PG_CHANGED_SQL(PG_WAS_READ)),
        [SNAPSHOT_END] = "ROLLBACK",
    };

    return sql[op];
}

void pg_snapshot_judge(struct snapshot_conn *p, enum snapshot_op op, const struct pg_response *r)
{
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
}
