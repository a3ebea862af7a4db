/* reply: what PostgreSQL answered to one operation, and what the answer means. Pure. */
#ifndef ASSENT_LIBTX_POSTGRESQL_REPLY_H
#define ASSENT_LIBTX_POSTGRESQL_REPLY_H

#include <stdbool.h>
#include <stddef.h>

#include "libtx/txn/core/branch.h"

#define PG_IGNORED_FAILURE                                                                                     \
    "a statement had failed, and the program went on; after an SQL error, roll back the transaction, or to a " \
    "savepoint"

enum { PG_COLUMNS = 16, PG_COLUMN_SIZE = 64 };

struct pg_response {
    bool is_malformed; /* `lost` is set because the caller's reply lacked the value */
    bool lost;         /* the connection is lost */
    /* The application has its own notice receiver, so libtx cannot see the warning that sets `early`. */
    bool hides_warnings;
    bool early; /* the server stopped waiting for its synchronous standby: the operation is done, but the
                   standby may lack it */
    bool rows;  /* a row arrived; `column` has its first values, with "" for null */
    char column[PG_COLUMNS][PG_COLUMN_SIZE];
    char shown[16];   /* the value from a SHOW that follows a successful command; "" for none */
    char tag[32];     /* the tag of the last successful command, such as "PREPARE TRANSACTION" */
    char sqlstate[6]; /* the SQLSTATE of the first error; "" for none */
    char text[200];   /* the error's message */
    unsigned slots;   /* max_prepared_transactions, if the error's hint names its value; otherwise 0 */
};

/* Copies the first line of a message of libpq or the server, cut to size. `text` may be NULL, which gives "".
 */
void pg_first_line(char *out, size_t size, const char *text);

/* Returns whether the operation's result must reach the synchronous standby. */
bool pg_must_last(enum branch_op op);
/* Sets the tag that means success, for a driver that has established the success in another way. */
void pg_set_success(enum branch_op op, struct pg_response *r);
/* Returns whether the transaction of pg_sql_confirm() has reached the standby. */
bool pg_has_confirmed(const struct pg_response *r);

/* Returns whether the last error of a lost connection names no cause. Pgpool-II reports an internal error when
 * it loses the server, and PgBouncer a protocol violation. */
bool pg_is_plain_loss(const char *sqlstate);

/* Returns what the reply means for an operation. If the synchronous standby may lack the result, the answer is
 * LOST. A vote is "yes" only with the exact tag: in a failed transaction, PREPARE TRANSACTION succeeds with the
 * tag ROLLBACK (PostgreSQL 15 manual, PREPARE TRANSACTION, Notes). */
enum branch_answer pg_judge(enum branch_op op, const struct pg_response *r);

/* Writes an error text like "bank_a: prepare: 40001 could not serialize access …; retry the transaction", with
 * code TX_EROLLBACK. */
void pg_explain(struct tx_error *e, const char *resource, enum branch_op op, const struct pg_response *r);

/* Returns what to do about an error of this operation; NULL if only the server's own text explains it. */
const char *pg_remedy(enum branch_op op, const char *sqlstate);

#endif
