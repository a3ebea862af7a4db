/* snapshot_sql: the SQL of a snapshot's operations in MariaDB, and what the answers mean. Pure. */
#ifndef ASSENT_LIBTX_MARIADB_SNAPSHOT_SQL_H
#define ASSENT_LIBTX_MARIADB_SNAPSHOT_SQL_H

#include "libtx/mariadb/reply.h"
#include "libtx/txn/snapshot/snapshot.h"

/* Returns the operation's statement; NULL if it needs none. */
const char *mariadb_snapshot_sql(enum snapshot_op op);
/* Sets p->error if the operation has failed, and p->identity after SNAPSHOT_IDENTIFY. */
void mariadb_snapshot_judge(struct snapshot_conn *p, enum snapshot_op op, const struct mariadb_reply *r);

#endif
