/* exec: a branch's work on its MariaDB connection, from the first statement to the vote; see
 * driver.h.
 *
 *   exec … exec ─┬─▶ prepare:  count writes ─▶ none: XA END, XA COMMIT ONE PHASE (read-only)
 *    (XA START)  │                          └▶ receipt, XA END, XA PREPARE; the connection is parked
 *                ├─▶ prove:    count writes ─▶ receipt ─▶ one phase: XA END, XA COMMIT ONE PHASE; or, if the
 *                │             server does not force that to the disk, XA END, XA PREPARE, XA COMMIT
 *                └─▶ abandon:  XA END, XA ROLLBACK
 *
 * If the connection breaks before XA PREPARE or XA COMMIT was sent, the branch is certainly rolled back; later
 * its outcome is unknown.
 *
 * The server would prepare a branch even after one of its statements has failed. So after a failure the work
 * accepts no other statement, and votes no.
 */
#ifndef ASSENT_PARTICIPANT_MARIADB_EXEC_H
#define ASSENT_PARTICIPANT_MARIADB_EXEC_H

#include "participant/mariadb/driver.h"
#include "participant/rm/branch.h"

struct maria_branch {
    struct maria_job job; /* must be first, because it is cast to this struct */
    struct maria_rm *rm;
    struct maria_conn *conn; /* NULL while the work has no connection */
    enum rm_branch_phase phase;
    bool failed;        /* a statement has failed */
    bool sent;          /* XA PREPARE or XA COMMIT may have taken effect */
    bool prepares;      /* a one-phase commit must prepare first, or a crash could undo it */
    bool asks_warnings; /* RM_BRANCH_CHECKING: the query in flight counts the statement's warnings */
    struct rm_caller caller;
    /* The session's id and the server's start time. They are kept after the connection is gone, so that look()
     * can ask whether the session still exists. */
    uint64_t thread, since;
    char gid[GID_SIZE], xid[XA_XID_SQL_SIZE], key[MARIA_RECEIPT_SIZE];
    char text[TEXT_LIMIT + 1];
    struct maria_result result;   /* the result of the application's most recent statement */
    char failure[TEXT_LIMIT + 1]; /* the error of the statement or evidence that set `failed` */
};

/* Defined in exec.c */

#endif
