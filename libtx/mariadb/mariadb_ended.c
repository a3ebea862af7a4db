/* mariadb_ended: handles a branch that its session has left before txn_commit() or txn_rollback(); see
 * mariadb_inside.h.
 *
 * Inside a branch the server refuses COMMIT, ROLLBACK and every statement that commits implicitly. But XA with
 * the branch's name, mysql_reset_connection(), mysql_change_user() and a new connection under the old handle do
 * end the branch, and the application may not notice. Whatever it writes after that is outside of any branch,
 * and usually commits by itself. So libtx must not report it as rolled back. It does not touch that work
 * either, because it may belong to somebody else by now.
 *
 * The session's counters show what happened. In a new session they start at zero, and the user variable that
 * libtx set at the branch's start is missing.
 */
#include <string.h>

#include "libtx/mariadb/mariadb_inside.h"
#include "libtx/shared/util/err.h"

#define LEFT_BRANCH_TEXT \
    "the connection left its branch before the end (reset, reconnected, or XA was sent on it)"

void mariadb_judge_ended(struct txn_branch *b, const struct mariadb_reply *r)
{
    const struct mariadb_link *l = b->link;
    const struct mariadb_counts now = mariadb_read_counts(r), none = {0};
    const struct mariadb_counts begun = strcmp(r->column[2], "1") == 0 ? l->begun : none;
    bool open = strcmp(r->column[3], "0") != 0;

    if (!r->rows)
        err_set(&b->cause, TX_EHAZARD,
                "%s: " LEFT_BRANCH_TEXT ", and the server does not say what was committed: %u %s", b->resource,
                r->error, r->text);
    else if (now.writes == begun.writes)
        err_set(&b->cause, TX_EROLLBACK, "%s: " LEFT_BRANCH_TEXT, b->resource);
    else if (now.undone == begun.undone && !open)
        err_set(&b->cause, TX_EHEURISTIC, "%s: " LEFT_BRANCH_TEXT "; what it wrote is committed", b->resource);
    else
        err_set(&b->cause, TX_EHAZARD, "%s: " LEFT_BRANCH_TEXT "; some of what it wrote may be committed",
                b->resource);
}
