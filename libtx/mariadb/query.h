/* query: executes one statement on a MYSQL without blocking.
 *
 * It sends the statement with mysql_send_query(), and watches the socket until something arrives. Then it reads
 * the whole answer at once. This works only if the answer is a single packet or a single short row, which the
 * server sends together. So a statement must not return rows and then continue to work: the library may already
 * have read ahead, and the socket would not show that. Several commands form one compound statement, which ends
 * at the first error. So the connection needs no multi-statements.
 */
#ifndef ASSENT_LIBTX_MARIADB_QUERY_H
#define ASSENT_LIBTX_MARIADB_QUERY_H

#include <poll.h>
#include <stdbool.h>

#include "libtx/mariadb/weak_symbols.h"
#include "libtx/shared/db/mariadb.h"
#include "libtx/txn/branch.h"

/* What MariaDB answered to one operation, and what the answer means. Pure, so that the tables
 * can be tested without a server.
 */

enum { MARIADB_COLUMNS = 13, MARIADB_COLUMN_SIZE = 128 };

/* libtx's own error codes, beside those of the server. */
enum {
    MARIADB_READ_ONLY = 30001, /* the branch wrote nothing */
    MARIADB_FAILED = 30002,    /* a statement in the branch failed */
    MARIADB_ENDED = 30003,     /* the connection is not in the branch */
    MARIADB_UNDONE = 30004,    /* the server has rolled the branch back, for example after a deadlock */
    MARIADB_LATE = 30005,      /* no answer in time, so libtx has ended the connection */
};

struct mariadb_reply {
    unsigned error; /* the error code; 0: success */
    bool rows;      /* a row arrived; `column` has its first values, with "" for null */
    char column[MARIADB_COLUMNS][MARIADB_COLUMN_SIZE];
    char text[160]; /* the error's text */
};

/* Returns true if this error means that the session is gone, and the answer with it. */
bool mariadb_is_lost(unsigned error);

/* Returns what the reply to the last statement of an operation means. XAER_NOTA is never success: the server
 * gives it for a finished branch, for one that never existed, and for one that another session holds. */
enum branch_answer mariadb_judge(enum branch_op op, const struct mariadb_reply *r);

/* Writes an error text like "bank_b: prepare: 1142 INSERT command denied …; run sql/setup-mariadb.sql …", with
 * code TX_EROLLBACK. For MARIADB_FAILED and MARIADB_UNDONE, r->text must be the application's error, or "". */
void mariadb_explain(struct tx_error *e, const char *resource, enum branch_op op,
                     const struct mariadb_reply *r);

/* Returns what to do about an error; NULL if only the server's own text explains it. */
const char *mariadb_remedy(unsigned error);

/* Executing a query */

struct mariadb_query {
    MYSQL *conn; /* borrowed */
    struct mariadb_reply reply;
};

/* Sends the statement. mariadb_query_step() reports errors. */
void mariadb_query_start(struct mariadb_query *q, MYSQL *conn, const char *sql);
/* Returns true when the query is over: then q->reply is complete and the connection is free. */
bool mariadb_query_step(struct mariadb_query *q);
/* Returns the socket and events to poll before the next mariadb_query_step(). */
void mariadb_query_wants(const struct mariadb_query *q, struct pollfd *fd);
/* Gives up on the query and breaks the connection, because a late answer could be mistaken for that of the next
 * query. Afterwards the state is the same as when mariadb_query_step() has returned true. */
void mariadb_query_abandon(struct mariadb_query *q);

/* Sends the statement and waits for the answer. */
void mariadb_query_run(struct mariadb_query *q, MYSQL *conn, const char *sql);

/* Ends the session without a message to the server. The application's next call on the connection fails. */
void mariadb_break(MYSQL *conn);

#endif
