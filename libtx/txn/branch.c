/* branch: see branch.h. */
#include "libtx/txn/branch.h"

#include <assert.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/protocol/protocol.h"
#include "libtx/txn/txn.h"

static const struct {
    enum branch_op op;
    enum branch_answer answer;
    enum branch_state next;
} branch_transitions[] = {
    {OP_CHECK, ANSWER_YES, BRANCH_ACTIVE},
    {OP_CHECK, ANSWER_NO, BRANCH_REFUSED}, /* ended by somebody else, or unable to commit */

    {OP_ASK, ANSWER_YES, BRANCH_WRITER},
    {OP_ASK, ANSWER_READ_ONLY, BRANCH_ACTIVE}, /* OP_COMMIT_READ_ONLY follows at once */
    {OP_ASK, ANSWER_NO, BRANCH_REFUSED},
    {OP_ASK, ANSWER_LOST, BRANCH_ROLLED_BACK}, /* not prepared, so the server rolls it back */

    {OP_COMMIT_READ_ONLY, ANSWER_YES, BRANCH_READ_ONLY},
    {OP_COMMIT_READ_ONLY, ANSWER_NO, BRANCH_REFUSED},       /* for example, its reads cannot be serialized */
    {OP_COMMIT_READ_ONLY, ANSWER_LOST, BRANCH_ROLLED_BACK}, /* it wrote nothing, so no work is in doubt */

    {OP_PREPARE, ANSWER_YES, BRANCH_PREPARED},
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
    size_t i = 0;

    while (branch_transitions[i].op != op || branch_transitions[i].answer != answer) {
        i++;
        assert(i < sizeof branch_transitions / sizeof branch_transitions[0]);
    }
    return branch_transitions[i].next;
}

const char *branch_op_name(enum branch_op op)
{
    static const char *const names[] = {
        "nothing", "look",   "ask",      "commit (read-only)", "prepare",
        "commit",  "status", "rollback", "commit prepared",    "rollback prepared"};

    return names[op];
}

/* Keeps the branches of a transaction, and the error that forbids its commit. See txn.h. */

struct txn_branch *txn_find_branch(const struct txn *t, const char *resource)
{
    for (size_t i = 0; i < t->n_branches; i++) {
        if (strcmp(t->branches[i]->resource, resource) == 0)
            return t->branches[i];
    }
    return NULL;
}

static int txn_check_branch(const struct txn *t, const char *resource, struct tx_error *e)
{
    if (t->over)
        return err_set(e, TX_EINVAL, "the transaction is over already");
    if (resource == NULL || !wire_name_valid(resource))
        return err_set(e, TX_EINVAL, "resource \"%.80s\": write 1 to %d of a-z A-Z 0-9 _ . -",
                       resource != NULL ? resource : "", NAME_LIMIT);
    if (txn_find_branch(t, resource) != NULL)
        return err_set(e, TX_EINVAL, "%s has a branch in this transaction already", resource);
    if (t->n_branches == BRANCH_LIMIT)
        return err_set(e, TX_EREFUSED, "a transaction has at most %d branches; use fewer resources in it",
                       BRANCH_LIMIT);
    return TX_OK;
}

int txn_add_branch(struct txn *t, enum branch_kind kind, const char *resource,
                   const struct branch_driver *driver, void *link, struct txn_branch **out, struct tx_error *e)
{
    int rc = txn_check_branch(t, resource, e);
    struct txn_branch *b;

    if (rc != TX_OK)
        return rc;
    b = calloc(1, sizeof *b);
    if (b == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    strcpy(b->resource, resource);
    b->txn = t;
    b->kind = (uint8_t)kind;
    b->driver = driver;
    b->link = link;
    t->branches[t->n_branches++] = b;
    b->number = (uint16_t)t->n_branches;
    *out = b;
    return TX_OK;
}

void txn_drop_branch(struct txn *t, struct txn_branch *b)
{
    assert(t->branches[t->n_branches - 1] == b);
    t->n_branches--;
    free(b);
}

void txn_list_branch(struct txn_branch *b, uint64_t backend, uint64_t stamp)
{
    if (b->listed.wire.number != 0)
        return;
    b->listed = (struct open_txns_branch){.wire = {b->resource, backend, b->number},
                                          .cancel = b->driver->cancel,
                                          .link = b->link,
                                          .stamp = stamp};
    open_txns_add_branch(&b->txn->listed, &b->listed);
}

int txn_check(const txn *t, struct tx_error *error)
{
    const char *reason = open_txns_victim(&t->listed);

    if (client_check_process(t->client, error) != TX_OK)
        return TX_EINVAL;
    if (reason == NULL)
        return TX_OK;
    return err_set(error, t->client->knows_deadlock ? TX_EDEADLOCK : TX_EROLLBACK, "%s", reason);
}

static int txn_severity(int code)
{
    return code == TX_EHEURISTIC ? 3 : code == TX_EHAZARD ? 2 : code != TX_OK;
}

void txn_fail(struct txn *t, const struct tx_error *e)
{
    if (txn_severity(e->code) > txn_severity(t->failure.code))
        t->failure = *e;
}

int txn_check_failure(const struct txn *t, struct tx_error *e)
{
    if (t->failure.code == TX_OK)
        return TX_OK;
    return err_set(e, t->failure.code, "the transaction can only be rolled back: %s", t->failure.msg);
}

bool txn_is_damaged(const struct txn *t)
{
    return t->failure.code == TX_EHEURISTIC || t->failure.code == TX_EHAZARD;
}

int txn_return_work(struct txn *t, int rc, const struct tx_error *e, struct tx_error *out)
{
    if (rc == TX_OK)
        return TX_OK;
    if (rc != TX_EINVAL)
        txn_fail(t, e);
    return err_set(out, rc, "%s", e->msg);
}
