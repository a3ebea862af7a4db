/* driver: what the files of the PostgreSQL driver share: driver.c (enlisting), txn_state.c (does the
 * connection still hold the branch?), driver.c (statements) and driver.c (the driver).
 */
#ifndef ASSENT_LIBTX_POSTGRESQL_DRIVER_H
#define ASSENT_LIBTX_POSTGRESQL_DRIVER_H

#include "libtx/libtx_pg.h"
#include "libtx/postgresql/query.h"
#include "libtx/postgresql/status.h"
#include "libtx/postgresql/txn_state.h"
#include "libtx/txn/txn.h"

/* A parameter that marks an enlisted transaction: libtx sets it to the branch's name with SET LOCAL. It lasts
 * exactly as long as the transaction, whatever happens to savepoints. And unlike a SELECT, it leaves the
 * application free to choose the isolation level afterwards. */
#define PG_MARKER "assent.branch"

struct pg_link {
    struct pg_watch *watch; /* tracks the application's connection; NULL once the transaction is over */
    bool over;              /* the operation ended without asking the server */
    bool gone;              /* the connection no longer holds the branch; libtx leaves it alone */
    bool interrupted;       /* the connection was busy at commit or rollback */
    /* Created when the connection is enlisted, because the cancelling thread must not read the PGconn; may be
     * NULL. */
    PGcancel *cancel;
    struct pg_query query;
    enum pg_level level;   /* from OP_ASK or OP_PREPARE */
    bool confirming;       /* OP_COMMIT: committed, but the synchronous standby may not have it yet */
    bool may_miss_standby; /* COMMIT PREPARED would not wait long enough for the standby, or nobody would see
                     the warning that the server stopped waiting */
    char incarnation[PG_COLUMN_SIZE]; /* the server's incarnation when it issued the xid, see postgresql.h */
    struct pg_status *status;         /* the look-up of a lost commit's outcome (OP_STATUS), or NULL */
};

extern const struct branch_driver pg_driver;

enum { PG_SQL_SIZE = 2560 };

/* Returns the application's connection, or NULL if the application has closed it. libpq's functions accept
 * NULL. */
PGconn *pg_branch_conn(const struct txn_branch *b);
/* Sets the branch's cause to `why` and returns false. */
bool pg_refuse(struct txn_branch *b, const char *why);

/* Defined in driver.c */

/* Writes the SQL of an operation. Not for OP_CHECK and OP_STATUS. */
void pg_sql(const struct txn_branch *b, enum branch_op op, char out[PG_SQL_SIZE]);

/* Defined in txn_state.c */

/* Returns true if the connection is certainly in the branch's transaction, or was until it broke. */
bool pg_is_in_branch(struct txn_branch *b);
/* Begins OP_CHECK. Returns true if the answer is known already, so that nothing was sent. */
bool pg_look(struct txn_branch *b);
/* Takes the server's answer to OP_CHECK. */
void pg_take_marker(struct txn_branch *b, const struct pg_response *r);

/* Returns TX_EINVAL if the connection cannot take a statement now, or its server is too old. */
int pg_check_free(const PGconn *conn, struct tx_error *e);

#endif
