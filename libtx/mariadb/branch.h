/* branch: chooses the next statement of a direct MariaDB or MySQL branch, and turns its reply into a vote or an
 * outcome. It does no I/O; a driver executes the statements.
 *
 * A statement here is one text of sql.h, which may take several requests. A branch writes its receipt
 * (db/mariadb.h) last. Everybody can see the receipt if and only if the branch is committed.
 *
 * - After a failed statement the server would still prepare the branch, because it has undone only that
 *   statement. So libtx compares the session's counter of undone work (Handler_rollback), and the branch votes
 *   no. Other counters show whether the branch wrote. With TX_RAISES_ERRORS only those count. If the server has
 *   undone the whole branch, as for a deadlock's victim, it refuses the XA END with which every vote begins.
 * - Unless the dialect detaches, the session that prepared a branch must finish it. If that fails, libtx ends
 *   the session, because the agent can do nothing while it exists.
 * - An error does not prove that XA COMMIT did nothing: somebody may have killed the query just after the
 *   commit. So libtx rolls the branch back or looks for its receipt.
 * - Before a branch votes, its session must show that it is still in the branch.
 */
#ifndef ASSENT_LIBTX_MARIADB_BRANCH_H
#define ASSENT_LIBTX_MARIADB_BRANCH_H

#include "libtx/mariadb/sql.h"

/* It must be the first member of a driver's link, and starts zeroed. */
struct mariadb_branch {
    struct mariadb_facts facts;
    uint64_t stamp;                       /* the value of MARIADB_STAMP */
    char identity[MARIADB_IDENTITY_SIZE]; /* identifies the server; see identity.h */
    bool is_checking;                     /* the statement in flight is SQL_CHECK */
    bool is_confirming;                   /* the statement in flight is SQL_CONFIRM_COUNTERS */
    unsigned tries;               /* further statements that this operation tried after the first one failed */
    bool rolled_back;             /* a vote or a failed commit has rolled the branch back */
    bool counted;                 /* OP_ASK has found that the branch wrote, and that no statement failed */
    bool asking;                  /* the statement in flight asks how the branch ended */
    struct mariadb_reply failure; /* the reply to the operation's first try */
    /* Hints that a driver may set before an operation */
    bool has_reconnected;
    char last_error[MARIADB_TEXT_SIZE]; /* of the application's last call before the commit; "": none */
};

/* Beginning. The functions that check return TX_EINVAL. */

/* `version` is a number like 100600. `name` is for the message. */
int mariadb_branch_check_server(const struct mariadb_dialect *d, unsigned long version, const char *name,
                                struct tx_error *e);
int mariadb_branch_check_idle(bool in_transaction, struct tx_error *e);
/* Derives the xid from the branch's transaction and number. SQL_BEGIN may follow. */
void mariadb_branch_name(struct txn_branch *b, const struct mariadb_dialect *d);
/* Checks and stores the reply to SQL_BEGIN. After an error the driver must send SQL_END_AND_ROLLBACK. */
int mariadb_branch_take_begin(struct txn_branch *b, const struct mariadb_reply *r, struct tx_error *e);

/* The operations from OP_ASK to OP_ROLLBACK_PREPARED, except OP_STATUS */

/* Returns the operation's first statement. SQL_NONE: the operation is over, and b->answer is set. */
enum mariadb_sql mariadb_branch_start(struct txn_branch *b, enum branch_op op);
/* Returns the statement that the reply calls for. After SQL_NONE, pass the reply to mariadb_branch_finish(). */
enum mariadb_sql mariadb_branch_continue(struct txn_branch *b, struct mariadb_reply *r);
/* Sets b->answer and b->cause. Returns true if the driver must end the session, because that may still hold the
 * branch. */
bool mariadb_branch_finish(struct txn_branch *b, struct mariadb_reply *r);
/* Like mariadb_branch_finish(), after the driver has ended the session at the deadline. */
void mariadb_branch_abandon(struct txn_branch *b, struct mariadb_reply *r);

/* Takes the answer of OP_STATUS. Unless it is NO, b->cause keeps the error of the lost commit. */
void mariadb_branch_take_status(struct txn_branch *b, enum branch_answer answer);
/* Sets b->cause and b->detail from the reply to an operation that has failed. */
void mariadb_branch_explain(struct txn_branch *b, const struct mariadb_reply *r);
/* See struct branch_driver. */
const char *mariadb_branch_identity(struct txn_branch *b);

#endif
