/* driver: what the files of the MariaDB driver share: driver.c (enlisting), driver.c (the
 * driver), driver.c (statements) and driver.c (branches that somebody else has ended).
 */
#ifndef ASSENT_LIBTX_MARIADB_DRIVER_H
#define ASSENT_LIBTX_MARIADB_DRIVER_H

#include "libtx/libtx_mariadb.h"
#include "libtx/mariadb/query.h"
#include "libtx/mariadb/status.h"
#include "libtx/shared/db/identity.h"
#include "libtx/txn/txn.h"

enum { MARIADB_SQL_SIZE = 2048 };

/* How much a session has written since it began, and how often a storage engine has undone a statement or a
 * transaction in it. */
struct mariadb_counts {
    uint64_t writes, undone;
};

struct mariadb_link {
    MYSQL *conn;      /* the application's connection */
    MYSQL *login;     /* login data for a second connection that cancels statements; may be NULL */
    bool no_binlog;   /* the server writes no binary log */
    bool over;        /* the operation ended without asking the server */
    unsigned tries;   /* further statements that this operation tried after the first one failed */
    bool rolled_back; /* OP_COMMIT failed and has rolled the branch back */
    bool counted;     /* OP_ASK has found that the branch wrote, and that no statement failed */
    bool held;        /* a statement has shown that the session is in the branch */
    bool asking;      /* the query in flight asks how the branch ended; see driver.c */
    struct mariadb_query query;
    struct mariadb_reply failure; /* OP_COMMIT: why the branch was rolled back */
    struct mariadb_reply last;    /* the error of the application's last call before txn_commit(), if any */
    struct mariadb_origin origin;
    unsigned long greeted_thread; /* mysql_thread_id() at the start; a proxy gives a number of its own */
    uint64_t stamp;               /* the value of MARIADB_STAMP */
    struct mariadb_counts begun;  /* the session's counters when the branch began */
    char xid[XA_XID_SQL_SIZE], receipt[XA_RECEIPT_SQL_SIZE], key[XA_KEY_SQL_SIZE];
    char identity[MARIADB_IDENTITY_SIZE]; /* identifies the server; see identity.h */
    struct mariadb_status *status;        /* the look-up of a lost commit's outcome (OP_STATUS), or NULL */
};

/* Defined in driver.c */

extern const struct branch_driver mariadb_driver;

/* driver.c: each function writes one statement. */

/* The columns that mariadb_sql_begin() returns after the two for mariadb_read_counts(). */
enum begun_column {
    BEGUN_SERVER_ID = 2,
    BEGUN_FORCES_LOG, /* the value of MARIADB_FORCES_LOG */
    BEGUN_FORCES_BINLOG,
    BEGUN_NO_BINLOG,
    BEGUN_THREAD,
    BEGUN_STAMP,
    BEGUN_LOCATION, /* the first column of MARIADB_LOCATION */
};

void mariadb_sql_begin(const struct mariadb_link *l, char sql[MARIADB_SQL_SIZE]);
/* Writes a query for the session's counters, whether the branch began in this session, and whether the session
 * is in a transaction. */
void mariadb_sql_ask(const struct mariadb_link *l, char sql[MARIADB_SQL_SIZE]);

struct mariadb_counts mariadb_read_counts(const struct mariadb_reply *r);

/* Defined in driver.c */

/* Returns an unconnected handle with the address, account and options of `from`, or NULL if memory runs out.
 * The cancelling thread needs this copy, because mysql_change_user() and a reconnect free the originals. */
MYSQL *mariadb_copy_login(MYSQL *from, bool has_tls);

/* Defined in driver.c */

/* Returns TX_EINVAL if the connection is closed or busy, reconnects automatically, or leads to a server that is
 * too old. */
int mariadb_check_free(MYSQL *conn, struct tx_error *e);

#endif
