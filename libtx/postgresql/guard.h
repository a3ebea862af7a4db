/* guard: SQL that lets the server do the checks for which libpq.c reads command tags and the
 * transaction's status. Other drivers may show neither. Pure.
 *
 * The marker (PG_MARKER) has one of three values. Inside the branch it is the branch's name. When the
 * transaction ends, the server itself replaces it with "NAME committed" or "NAME rolled back", because SET is
 * transactional. Any other value means that the session was reset, or that a pooler has chosen another one.
 *
 * RESET ALL erases the marker inside the branch too. So the branch also takes a token that only its end
 * removes: the weakest lock on a catalog that programs do not read. LOCK leaves the isolation level open. The
 * token counts only if the marker is empty. In a database that has revoked the necessary rights from PUBLIC, a
 * branch has no token, and fails its guard after RESET ALL.
 *
 * The guard is a SELECT that fails unless the connection is in the branch. It precedes PREPARE TRANSACTION or
 * COMMIT in the same string, so that no other query can come between them. Both would otherwise succeed in a
 * failed transaction and outside of one, and would end a foreign one. With the guard, success is a yes.
 *
 * A branch with TXN_ANNOUNCED gets its marker only before a text that could end it (announce.h). Until then
 * the caller's reports of the status suffice, and the guard only has to fail outside of a transaction.
 */
#ifndef ASSENT_LIBTX_POSTGRESQL_GUARD_H
#define ASSENT_LIBTX_POSTGRESQL_GUARD_H

#include "libtx/postgresql/branch.h"
#include "libtx/txn/core/conn.h"

/* A check fails by reading a parameter that does not exist. Its name appears in the message in every language.
 */
#define GUARD_SQLSTATE "42704"
#define GUARD_LEFT "the connection has left its branch"
#define GUARD_MOVED "the connection leads to another session"
#define GUARD_STRAYED "the connection was used during the commit"
#define GUARD_HAS_WORK "the connection has uncommitted work"

/* SQL, one column: whether every role may take the token and look for it. The application may change its role.
 */
#define GUARD_ALLOWS_TOKEN                                                                       \
    "pg_catalog.has_table_privilege('public', 'pg_catalog.pg_transform', 'SELECT')"              \
    " AND pg_catalog.has_function_privilege('public', 'pg_catalog.pg_lock_status()', 'EXECUTE')" \
    " AND pg_catalog.has_function_privilege('public',"                                           \
    " 'pg_catalog.query_to_xml(pg_catalog.text, boolean, boolean, pg_catalog.text)', 'EXECUTE')"

/* What identifies a branch in its session. */
struct guard_mark {
    char gid[GID_SIZE];
    bool is_set;
    bool has_token;
};

enum { GUARD_SQL_SIZE = PG_COLUMNS_SQL_SIZE + GID_SIZE + 768 };

/* What is known about a branch that must be rolled back. */
enum guard_finding {
    FOUND_NOTHING,
    FOUND_HELD,   /* the guard has passed, and then the server has refused */
    FOUND_FAILED, /* the connection is in a failed transaction */
    FOUND_LEFT,   /* the guard has failed */
};

/* Returns what the error of a guarded request shows. */
enum guard_finding guard_read_error(const char *sqlstate);

/* Begins and marks the branch. `flags` are those of txn_enlist(). With TXN_BEGUN or TXN_ADOPT the connection
 * must be in a transaction, and without TXN_ADOPT it must have no uncommitted writes. An adopted transaction
 * never gets the value "NAME rolled back": only a commit could store it. Without `shows_fate`, the marker only
 * ever has the name. */
void guard_begin_sql(const struct guard_mark *m, unsigned flags, bool shows_fate, char out[CONN_SQL_SIZE]);
/* Selects the columns, if there are any, as one value. It checks the marker only if that is set. Unless
 * `pid` is 0, it fails with GUARD_MOVED in any other backend: recovery ends only the one that a staged record
 * names. */
void guard_sql(const struct guard_mark *m, int pid, enum branch_op op, const char *columns,
               char out[GUARD_SQL_SIZE]);
/* Selects the columns as one value, without a guard. */
void guard_row_sql(const char *columns, char out[CONN_SQL_SIZE]);
/* Removes COPY's escapes from the first line of `output`, which must fit `out`. */
void guard_unescape_copy(const char *output, char out[CONN_TEXT_SIZE]);
/* Splits the value that guard_sql() or guard_row_sql() selects. Returns false if the text has another form. */
bool guard_read_row(const char *value, struct pg_response *r);

/* Rolls back, and fails with GUARD_SQLSTATE unless that or an earlier rollback has undone the branch. Returns
 * false if the SQL is a guarded ROLLBACK instead, whose error is for guard_read_error(). */
bool guard_rollback_sql(const struct guard_mark *m, bool is_adopted, enum guard_finding found,
                        char out[CONN_SQL_SIZE]);
/* The query to send after that failure, and the meaning of its value. */
extern const char guard_fate_sql[];
enum pg_fate guard_read_fate(const char *gid, const char *marker);

#endif
