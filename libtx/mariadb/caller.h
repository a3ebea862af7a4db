/* caller: direct MariaDB branches whose SQL the caller executes with its own driver (libtx_step.h). */
#ifndef ASSENT_LIBTX_MARIADB_CALLER_H
#define ASSENT_LIBTX_MARIADB_CALLER_H

#include "libtx/mariadb/sql.h"
#include "libtx/txn/conn.h"

extern const struct conn_kind mariadb_conn_kind;
extern const struct snapshot_driver mariadb_snapshot_caller;

/* Takes the reply to `sent`; returns false while there is none. Closes the connection if the reply says that
 * the session is gone, because the driver might otherwise continue in a new one. */
bool mariadb_caller_receive(struct txn_branch *b, enum mariadb_sql sent, struct mariadb_reply *r);

#endif
