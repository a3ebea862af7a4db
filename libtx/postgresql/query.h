/* query: executes one string of SQL on a PGconn without blocking. It leaves the connection as it found it:
 * all results are read, and blocking mode and notice receiver are restored. Only this file uses libpq's
 * asynchronous calls.
 */
#ifndef ASSENT_LIBTX_POSTGRESQL_QUERY_H
#define ASSENT_LIBTX_POSTGRESQL_QUERY_H

#include <libpq-fe.h>
#include <poll.h>
#include <stdbool.h>
#include <stddef.h>

#include "libtx/shared/db/postgresql.h"
#include "libtx/txn/branch.h"

/* What PostgreSQL answered to one operation, and what the answer means. Pure, so that the tables can
 * be tested without a server.
 */

enum { PG_COLUMNS = 13, PG_COLUMN_SIZE = 64 };

struct pg_response {
    bool lost; /* the connection is lost */
    /* The application has its own notice receiver, so libtx cannot see the warning that sets `early`. */
    bool hides_warnings;
    bool early; /* the server stopped waiting for its synchronous standby: the operation is done, but the
                   standby may lack it */
    bool rows;  /* a row arrived; `column` has its first values, with "" for null */
    char column[PG_COLUMNS][PG_COLUMN_SIZE];
    char shown[16];   /* the value from a SHOW that follows a successful command; "" for none */
    char tag[32];     /* the tag of the last successful command, such as "PREPARE TRANSACTION" */
    char sqlstate[6]; /* the SQLSTATE of the first error; "" for none */
    char text[160];   /* the error's message */
    unsigned slots;   /* max_prepared_transactions, if the error's hint names its value; otherwise 0 */
};

/* Copies the first line of a message of libpq or the server, cut to size. `text` may be NULL, which gives "".
 */
void pg_first_line(char *out, size_t size, const char *text);

/* Returns what the reply means for an operation. If the synchronous standby may lack the result, the answer is
 * LOST. A vote is "yes" only with the exact tag: in a failed transaction, PREPARE TRANSACTION succeeds with the
 * tag ROLLBACK (PostgreSQL 15 manual, PREPARE TRANSACTION, Notes). */
enum branch_answer pg_judge(enum branch_op op, const struct pg_response *r);

/* Writes an error text like "bank_a: prepare: 40001 could not serialize access …; retry the transaction", with
 * code TX_EROLLBACK. */
void pg_explain(struct tx_error *e, const char *resource, enum branch_op op, const struct pg_response *r);

/* Returns what to do about an error of this operation; NULL if only the server's own text explains it. */
const char *pg_remedy(enum branch_op op, const char *sqlstate);

/* Executing a query */

struct pg_query {
    PGconn *conn; /* borrowed; NULL: idle */
    bool was_nonblocking, unsent;
    bool just_sent;            /* the first step skips reading, because there cannot be an answer yet */
    PQnoticeReceiver receiver; /* the notice receiver to restore; NULL: it was not replaced */
    struct pg_response reply;
};

/* Sends the SQL. pg_query_step() reports errors. */
void pg_query_start(struct pg_query *q, PGconn *conn, const char *sql);
/* Sends a small transaction that waits for the synchronous standby, if there is one. When it is over, the
 * standby also has everything that the server had committed before, at this level. */
void pg_query_start_confirming(struct pg_query *q, PGconn *conn, enum pg_level level);
/* Returns whether the transaction of pg_query_start_confirming() has reached the standby. */
bool pg_query_has_confirmed(const struct pg_query *q);
/* Returns true when the query is over: then q->reply is complete and the connection is free. */
bool pg_query_step(struct pg_query *q);
/* Returns the socket and events to poll before the next pg_query_step(). */
void pg_query_wants(const struct pg_query *q, struct pollfd *fd);
/* Gives up on the query and breaks the connection, because a late answer could be mistaken for that of the next
 * query. Afterwards the state is the same as when pg_query_step() has returned true. */
void pg_query_abandon(struct pg_query *q);

/* Returns whether the notice says that the server has stopped waiting for its synchronous standby. */
bool pg_is_ended_wait(const PGresult *notice);

#endif
