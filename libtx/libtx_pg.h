/* libtx_pg: direct branches on the application's own libpq connections.
 *
 * libtx_pg.h has the functions for the application's own libpq connections. The library relies on PREPARE
 * TRANSACTION and COMMIT PREPARED, and on "Asynchronous Command Processing" in libpq's manual. A branch cannot
 * use notifications, temporary tables and a few other features, which "Limits of a branch" in
 * docs/operations/postgresql.md lists.
 */
#ifndef LIBTX_PG_H
#define LIBTX_PG_H

#include <libpq-fe.h>

#include "libtx.h"

#ifdef __cplusplus
extern "C" {
#endif

/* PostgreSQL */

/* Makes `conn` the transaction's branch on `resource`. An agent must serve a resource of this name, for
 * recovery. If the connection is idle, the library sends BEGIN, and you can then choose an isolation level with
 * SET TRANSACTION. A connection that is already in a transaction block stays in it, so the application can
 * begin several at the same time, or with its own options. This costs a round trip if the connection has used
 * savepoints.
 *
 * The caller keeps the connection and uses it as usual, with two exceptions: it leaves COMMIT and ROLLBACK to
 * txn_commit() and txn_rollback(), and does not close the connection before one of them has returned. ROLLBACK
 * TO a savepoint is allowed. It forbids the commit if a remote write, job or call has followed the latest
 * savepoint, because it cannot undo those.
 *
 * If the application or a connection pool ends the branch anyway, txn_commit() and txn_rollback() notice this.
 * They leave alone whatever the connection is used for by then, and return TX_EROLLBACK if the branch was
 * rolled back (txn_rollback(): TX_OK), TX_EHEURISTIC if it was committed, or TX_EHAZARD if they cannot find
 * out.
 *
 * After an error of the server the commit fails, unless you return to a savepoint. Still check the result of
 * every statement. If libpq itself refuses one, for example for too many parameters, the library notices that
 * only until the connection's next statement.
 *
 * Enlisting the same connection under the same name again does nothing. The call returns TX_EINVAL if the
 * connection or the resource has another branch, or if the connection is closed, failed, busy, in pipeline
 * mode, or in the middle of a COPY. If it is lost, txn_cause() calls the error temporary.
 *
 * After TX_EINVAL, the transaction commits only if you next enlist another connection for a resource that had
 * none. After TX_EREFUSED (more than 64 branches) or TX_ENOMEM it can only be rolled back. */
TX_API TX_MUST_USE int txn_enlist_pg(txn *t, const char *resource, PGconn *conn, struct tx_error *error);

/* Adds `conn` to a closed snapshot, which borrows it. It returns TX_EINVAL if the connection is not idle, or
 * does not lead to the primary server of `resource`. */
TX_API TX_MUST_USE int tx_snapshot_add_pg(tx_snapshot *s, const char *resource, PGconn *conn,
                                          struct tx_error *error);

#ifdef __cplusplus
}
#endif

#endif
