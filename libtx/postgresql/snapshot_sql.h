/* snapshot_sql: the SQL of a snapshot's operations in PostgreSQL, and what the answers mean. Pure. */
#ifndef ASSENT_LIBTX_POSTGRESQL_SNAPSHOT_SQL_H
#define ASSENT_LIBTX_POSTGRESQL_SNAPSHOT_SQL_H

#include "libtx/postgresql/reply.h"
#include "libtx/shared/db/identity.h"
#include "libtx/shared/db/postgresql.h"
#include "libtx/shared/db/postgresql_snapshot.h"
#include "libtx/txn/snapshot/snapshot.h"

/* The columns of SNAPSHOT_TAKE and SNAPSHOT_IDENTIFY. In REPEATABLE READ, the first query takes the snapshot,
 * not BEGIN. */
#define PG_SNAPSHOT_TAKE "pg_catalog.pg_is_in_recovery()"
#define PG_SNAPSHOT_IDENTIFY \
    PG_SNAPSHOT_TAKE ", " PG_XID_INFO_SYSTEM ", " PG_DATABASE_NUMBER ", pg_catalog.current_database()"
enum { PG_SNAPSHOT_IDENTIFY_COLUMNS = 4 };

/* Returns the operation as one string of statements. */
const char *pg_snapshot_sql(enum snapshot_op op);
/* Sets p->error if the operation has failed, and p->identity after SNAPSHOT_IDENTIFY. */
void pg_snapshot_judge(struct snapshot_conn *p, enum snapshot_op op, const struct pg_response *r);

#endif
