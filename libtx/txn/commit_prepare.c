/* commit_prepare: checks that each connection still holds its branch, before anything is prepared, committed or
 * rolled back. An application, its driver or its connection pool may have ended a branch by itself. See
 * commit.h.
 */
#include <stdio.h>

#include "libtx/shared/util/crash_point.h"
#include "libtx/txn/commit_internal.h"
#include "libtx/txn/identify.h"

static bool finish_holds(struct txn_branch *b)
{
    return b->driver->holds == NULL || b->driver->holds(b);
}

static void finish_after_look(struct finish *f)
{
    finish_enter(f, f->commits ? PHASE_VOTE : PHASE_ROLLBACK);
}

void finish_begin(struct finish *f)
{
    for (size_t i = 0; i < f->txn->n_branches; i++) {
        if (!finish_holds(finish_branch(f, i))) {
            finish_enter(f, PHASE_LOOK);
            return;
        }
    }
    finish_after_look(f);
}

void finish_enter_look(struct finish *f)
{
    for (size_t i = 0; i < f->txn->n_branches; i++) {
        if (!finish_holds(finish_branch(f, i)))
            finish_start(f, finish_branch(f, i), OP_LOOK);
    }
}

bool finish_step_look(struct finish *f)
{
    finish_after_look(f);
    return true;
}

/* Phase one. It finds out which branches wrote, collects their votes, and commits a single writer
 * in one phase. See commit.h.
 */

/* PHASE_VOTE */

/* Checks everything that can be checked without a message. If a branch cannot take part, the transaction is
 * rolled back. */
static bool finish_ready(struct finish *f)
{
    struct txn *t = f->txn;
    uint64_t age_ms = call_now_ms() - t->begun_ms, timeout_ms = t->client->transaction_timeout_ms;

    if (age_ms > timeout_ms)
        f->code = err_set(&f->error, TX_EROLLBACK,
                          "rolled back: the transaction is %llu ms old, transaction_timeout_ms is %u",
                          (unsigned long long)age_ms, (unsigned)timeout_ms);
    if (t->failure.code != TX_OK)
        f->code = err_set(&f->error, TX_EROLLBACK, "rolled back: %s", t->failure.msg);
    if (roster_victim(&t->listed) != NULL)
        finish_fail(f, TX_EROLLBACK, roster_victim(&t->listed));
    for (size_t i = 0; i < t->n_branches; i++) {
        struct txn_branch *b = t->branches[i];

        if (b->state == BRANCH_ACTIVE && b->driver->ready(b))
            continue;
        finish_fail_branch(f, b);
    }
    return f->code == TX_OK;
}

/* Starts the vote of each direct branch. Known or expected writers skip OP_ASK and prepare at once, which saves
 * a round trip. A branch that may be the only writer is still asked, because it could commit in one phase. */
static void finish_begin_vote(struct finish *f)
{
    struct txn *t = f->txn;
    size_t writers = 0;
    bool predict;

    for (size_t i = 0; i < t->n_branches; i++)
        writers += finish_writes(f, t->branches[i]);
    predict = writers > 1 || t->logged || finish_remote(f) > 0;
    if (writers > 1 && finish_remote(f) == 0 && t->lock_requests == 0) /* batching would delay lock release */
        calls_expect_decision(t->client->calls, t->waiter);
    for (size_t i = 0; i < t->n_branches; i++) {
        struct txn_branch *b = t->branches[i];

        if (b->kind == BRANCH_DIRECT)
            finish_start(f, b, predict && finish_writes(f, b) ? OP_PREPARE : OP_ASK);
    }
}

void finish_enter_vote(struct finish *f)
{
    if (!finish_ready(f)) {
        finish_enter(f, PHASE_ROLLBACK);
        return;
    }
    crash_point(CRASH_CLIENT_BEFORE_PREPARE);
    if (finish_can_stage(f))
        finish_enter(f, PHASE_STAGE);
    else
        finish_begin_vote(f);
}

/* Returns the first branch that voted no or whose vote was lost; NULL: all voted yes. */
static struct txn_branch *finish_failed_vote(const struct finish *f)
{
    for (size_t i = 0; i < f->txn->n_branches; i++) {
        struct txn_branch *b = finish_branch(f, i);

        if (b->state == BRANCH_REFUSED || b->state == BRANCH_UNKNOWN || b->state == BRANCH_ROLLED_BACK)
            return b;
    }
    return NULL;
}

/* Returns a branch whose connection leads to a different database than its resource's agent serves, or NULL. */
static struct txn_branch *finish_find_wrong_database(const struct finish *f)
{
    for (size_t i = 0; i < f->txn->n_branches; i++) {
        if (finish_branch(f, i)->state == BRANCH_PREPARED && identify_branch_mismatch(finish_branch(f, i)))
            return finish_branch(f, i);
    }
    return NULL;
}

bool finish_step_vote(struct finish *f)
{
    size_t writers = finish_count(f, BRANCH_DIRECT, BRANCH_WRITER);
    size_t prepared = finish_count(f, BRANCH_DIRECT, BRANCH_PREPARED), remote = finish_remote(f);
    struct txn_branch *no = finish_failed_vote(f);

    if (no == NULL && writers == 0)
        no = finish_find_wrong_database(f);
    if (no != NULL) {
        finish_fail_branch(f, no);
        finish_enter(f, PHASE_ROLLBACK);
    } else if (writers + prepared + remote == 0 && f->txn->lock_requests == 0) {
        finish_enter(f, PHASE_OVER); /* nobody wrote, and every branch has committed */
    } else if (writers + remote == 1 && prepared == 0 && !f->txn->logged) {
        finish_enter(f, PHASE_SINGLE);
    } else if (writers == 0) {
        finish_enter(f, PHASE_DECIDE);
    } else if (finish_can_stage(f)) {
        finish_enter(f, PHASE_STAGE);
    } else {
        for (size_t i = 0; i < f->txn->n_branches; i++) {
            if (finish_branch(f, i)->state == BRANCH_WRITER)
                finish_start(f, finish_branch(f, i), OP_PREPARE);
        }
    }
    return true;
}

/* PHASE_SINGLE */

static struct txn_branch *finish_single(const struct finish *f)
{
    size_t i = 0;

    while (finish_branch(f, i)->state == BRANCH_READ_ONLY)
        i++;
    return finish_branch(f, i);
}

void finish_enter_single(struct finish *f)
{
    finish_start(f, finish_single(f), OP_COMMIT);
    crash_point(CRASH_CLIENT_ONE_PHASE_SENT);
}

bool finish_step_single(struct finish *f)
{
    struct txn_branch *b = finish_single(f);

    if (b->state == BRANCH_COMMITTED) {
        f->verdict = VERDICT_COMMIT;
        finish_enter(f, PHASE_OVER);
    } else if (b->state == BRANCH_REFUSED) {
        finish_fail_branch(f, b);
        finish_enter(f, PHASE_ROLLBACK);
    } else if (!f->probed && call_now_ms() < f->deadline_ms) {
        f->probed = true;
        finish_start(f, b, OP_STATUS);
    } else {
        finish_fail(f, TX_EINDOUBT, b->cause.msg);
        finish_enter(f, PHASE_OVER);
    }
    return true;
}
