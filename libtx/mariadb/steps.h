/* steps: direct MariaDB and MySQL branches whose SQL the caller executes with its own driver (libtx_step.h).
 */
#ifndef ASSENT_LIBTX_MARIADB_STEPS_H
#define ASSENT_LIBTX_MARIADB_STEPS_H

#include "libtx/mariadb/sql.h"
#include "libtx/txn/core/conn.h"

extern const struct conn_kind mariadb_conn_kind, mysql_conn_kind;
extern const struct snapshot_driver mariadb_snapshot_steps;

/* A statement that the caller is executing, in one request or several. */
struct mariadb_call {
    const struct mariadb_dialect *dialect;
    enum mariadb_sql sent; /* SQL_NONE: its result does not matter */
    struct mariadb_script script;
};

/* Returns the dialect of the branch's tx_conn. With TX_MYSQL it is MySQL's until the server reports its
 * version. */
const struct mariadb_dialect *mariadb_steps_dialect(const struct txn_branch *b);
/* `sql` is the text of `which` in that dialect. */
void mariadb_call_start(struct txn_branch *b, struct mariadb_call *call, enum mariadb_sql which,
                        const char *sql);
/* Continues the script, and returns true with its reply when it is over. Closes the connection if the reply
 * says that the session is gone, because the driver might otherwise continue in a new one. */
bool mariadb_call_step(struct txn_branch *b, struct mariadb_call *call, struct mariadb_reply *r);

#endif
