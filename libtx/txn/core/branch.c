/* branch: the table of a branch's states, and helpers that record why a branch cannot go on. */
#include "libtx/txn/core/branch.h"

#include <stddef.h>

#include "libtx/shared/util/err.h"
#include "libtx/shared/util/invariant.h"

static const struct {
    enum branch_op op;
    enum branch_answer answer;
    enum branch_state next;
} branch_transitions[] = {
    {OP_BEGIN, ANSWER_YES, BRANCH_ACTIVE},
    {OP_BEGIN, ANSWER_NO, BRANCH_ROLLED_BACK}, /* the driver leaves no transaction open */
    {OP_BEGIN, ANSWER_LOST, BRANCH_ROLLED_BACK},

    {OP_CHECK, ANSWER_YES, BRANCH_ACTIVE},
    {OP_CHECK, ANSWER_NO, BRANCH_REFUSED}, /* ended by somebody else, or unable to commit */

    {OP_ASK, ANSWER_YES, BRANCH_WRITER},
    {OP_ASK, ANSWER_READ_ONLY, BRANCH_ACTIVE}, /* it commits at once, or begins to hold */
    {OP_ASK, ANSWER_MISSED, BRANCH_ACTIVE},
    {OP_ASK, ANSWER_NO, BRANCH_REFUSED},
    {OP_ASK, ANSWER_LOST, BRANCH_ROLLED_BACK}, /* not prepared, so the server rolls it back */

    {OP_COMMIT_READ_ONLY, ANSWER_YES, BRANCH_READ_ONLY},
    {OP_COMMIT_READ_ONLY, ANSWER_MISSED, BRANCH_ACTIVE},
    {OP_COMMIT_READ_ONLY, ANSWER_NO, BRANCH_REFUSED},       /* for example, it has written since OP_ASK */
    {OP_COMMIT_READ_ONLY, ANSWER_LOST, BRANCH_ROLLED_BACK}, /* it wrote nothing, so no work is in doubt */

    {OP_HOLD, ANSWER_YES, BRANCH_HOLDING},
    {OP_HOLD, ANSWER_NO, BRANCH_REFUSED},
    {OP_HOLD, ANSWER_LOST, BRANCH_ROLLED_BACK},

    {OP_RELEASE, ANSWER_YES, BRANCH_READ_ONLY},
    {OP_RELEASE, ANSWER_NO, BRANCH_READ_ONLY}, /* the driver closes the connection, which ends the locks too */
    {OP_RELEASE, ANSWER_LOST, BRANCH_READ_ONLY},

    {OP_PREPARE, ANSWER_YES, BRANCH_PREPARED},
    {OP_PREPARE, ANSWER_READ_ONLY, BRANCH_ACTIVE}, /* OP_ASK follows at once */
    {OP_PREPARE, ANSWER_MISSED, BRANCH_ACTIVE},
    {OP_PREPARE, ANSWER_NO, BRANCH_REFUSED},
    {OP_PREPARE, ANSWER_LOST, BRANCH_UNKNOWN},

    {OP_COMMIT, ANSWER_YES, BRANCH_COMMITTED},
    {OP_COMMIT, ANSWER_NO, BRANCH_REFUSED},
    {OP_COMMIT, ANSWER_LOST, BRANCH_IN_DOUBT},

    {OP_STATUS, ANSWER_YES, BRANCH_COMMITTED},
    {OP_STATUS, ANSWER_NO, BRANCH_REFUSED},
    {OP_STATUS, ANSWER_LOST, BRANCH_IN_DOUBT},

    {OP_ROLLBACK, ANSWER_YES, BRANCH_ROLLED_BACK},
    {OP_ROLLBACK, ANSWER_NO, BRANCH_ROLLED_BACK},   /* the transaction has already ended in another way */
    {OP_ROLLBACK, ANSWER_LOST, BRANCH_ROLLED_BACK}, /* its server or its agent rolls it back */

    {OP_COMMIT_PREPARED, ANSWER_YES, BRANCH_COMMITTED},
    {OP_COMMIT_PREPARED, ANSWER_BUSY, BRANCH_PREPARED},
    {OP_COMMIT_PREPARED, ANSWER_NO, BRANCH_LEFT}, /* includes "not found", which an agent investigates */
    {OP_COMMIT_PREPARED, ANSWER_LOST, BRANCH_LEFT},

    {OP_ROLLBACK_PREPARED, ANSWER_YES, BRANCH_ROLLED_BACK},
    {OP_ROLLBACK_PREPARED, ANSWER_BUSY, BRANCH_PREPARED},
    {OP_ROLLBACK_PREPARED, ANSWER_NO, BRANCH_LEFT}, /* includes "not found": perhaps committed by hand */
    {OP_ROLLBACK_PREPARED, ANSWER_LOST, BRANCH_LEFT},
};

enum branch_state branch_next(enum branch_op op, enum branch_answer answer)
{
    for (size_t i = 0; INVARIANT(i < sizeof branch_transitions / sizeof *branch_transitions); i++) {
        if (branch_transitions[i].op == op && branch_transitions[i].answer == answer)
            return branch_transitions[i].next;
    }
    return BRANCH_UNKNOWN;
}

bool branch_is_attached(const struct txn_branch *b)
{
    return b->driver->leave != NULL && !b->detaches;
}

const char *branch_op_name(enum branch_op op)
{
    static const char *const names[] = {"nothing",
                                        "look",
                                        "ask",
                                        "commit (read-only)",
                                        "prepare",
                                        "commit",
                                        "status",
                                        "rollback",
                                        "commit prepared",
                                        "rollback prepared",
                                        "begin",
                                        "end (read-only)",
                                        "release locks"};

    return names[op];
}

const char *branch_op_text(enum branch_op op)
{
    return op == OP_CHECK ? "check the connection" : op == OP_ASK ? "check for writes" : branch_op_name(op);
}

bool branch_refuse(struct txn_branch *b, const char *why)
{
    err_set(&b->cause, TX_EROLLBACK, "%s: %s", b->resource, why);
    b->detail = cause_of_code(TX_EROLLBACK);
    return false;
}

bool branch_refuse_for_now(struct txn_branch *b, const char *why)
{
    branch_refuse(b, why);
    b->detail.is_temporary = 1;
    return false;
}
