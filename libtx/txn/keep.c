/* keep: waits for the decision after a service's vote, and finishes the branches on its kept connections. */
#include "libtx/txn/keep.h"

#include "libtx/txn/core/keep_place.h"
#include "libtx/txn/join.h"
#include "libtx/txn/step.h"

/* Messages to the leader */

/* Returns the next branch with a place, from index *i on, or NULL. */
static struct txn_branch *keep_next(const struct txn *t, size_t *i)
{
    while (*i < t->n_branches) {
        if (t->branches[(*i)++]->place != NULL)
            return t->branches[*i - 1];
    }
    return NULL;
}

static uint16_t keep_bit(const struct txn_branch *b)
{
    return (uint16_t)(1U << (b->number - b->txn->join->first_branch));
}

/* Sends the message once, and awaits no answer. If it is lost, agents find the branches a little later. */
static void keep_notify(const struct txn *t, const struct wire_message *m)
{
    struct rpc rpc;

    if (rpc_start(&rpc, t->client->rpcs, NULL, m, NULL, t->join->until_ms, NULL) == TX_OK)
        rpc_end(&rpc);
}

void keep_send_report(struct txn *t, struct wire_message *report, bool is_yes)
{
    struct join *j = t->join;
    struct txn_branch *b;

    for (size_t i = 0; (b = keep_next(t, &i)) != NULL;) {
        if (is_yes && b->state == BRANCH_PREPARED && conn_is_usable(b))
            report->voting.kept |= keep_bit(b);
        else
            keep_release(b);
    }
    j->voted_ms = clock_now_ms();
    if (report->voting.kept != 0 && rpc_start(&j->rpc, t->client->rpcs, t->steps->waiter, report, NULL,
                                              j->voted_ms + KEEP_MS, NULL) == TX_OK)
        return;
    for (size_t i = 0; (b = keep_next(t, &i)) != NULL;)
        keep_release(b);
    report->voting.kept = 0;
    if (report->voting.n_branches > 0)
        keep_notify(t, report);
}

/* The operation */

static bool keep_has_lost_connection(const struct txn *t)
{
    const struct txn_branch *b;

    for (size_t i = 0; (b = keep_next(t, &i)) != NULL;) {
        if (!conn_is_usable(b))
            return true;
    }
    return false;
}

/* ◆ Only the leader's decision finishes a branch. After any other end of the wait, it stays prepared. */
static enum branch_op keep_choose_op(struct rpc *rpc)
{
    const struct wire_message *reply;

    if (!rpc_is_over(rpc) || rpc_result(rpc, &reply, NULL) != TX_OK)
        return OP_NONE;
    if (reply->outcome_is.outcome == TX_OUTCOME_COMMITTED)
        return OP_COMMIT_PREPARED;
    return reply->outcome_is.outcome == TX_OUTCOME_ABORTED ? OP_ROLLBACK_PREPARED : OP_NONE;
}

static void keep_end_wait(struct txn *t)
{
    enum branch_op op = keep_choose_op(&t->join->rpc);
    uint64_t now = clock_now_ms();
    struct txn_branch *b;

    rpc_end(&t->join->rpc);
    t->steps->deadline_ms = now + t->client->commit_timeout_ms / 2;
    for (size_t i = 0; (b = keep_next(t, &i)) != NULL;) {
        keep_rest(b, now - t->join->voted_ms);
        b->op = op;
        if (op != OP_NONE)
            b->driver->start(b, op, t->steps->deadline_ms);
    }
}

/* Returns false while the branch's commit or rollback is in progress. */
static bool keep_step_branch(struct txn_branch *b)
{
    if (b->op == OP_NONE)
        return true;
    if (!b->driver->step(b)) {
        if (clock_now_ms() < b->txn->steps->deadline_ms)
            return false;
        b->driver->abandon(b);
    }
    b->state = branch_next(b->op, b->answer);
    b->op = OP_NONE;
    return true;
}

static void keep_end(struct txn *t)
{
    struct wire_message m = {.type = WIRE_VOTING, .voting = {t->local_id, t->id, .has_let_go = true}};
    struct txn_branch *b;

    for (size_t i = 0; (b = keep_next(t, &i)) != NULL;) {
        if (b->state == BRANCH_COMMITTED || b->state == BRANCH_ROLLED_BACK)
            m.voting.kept |= keep_bit(b);
        keep_release(b);
    }
    keep_notify(t, &m);
}

static bool keep_advance(struct txn *t, uint64_t *until_ms)
{
    struct rpc *rpc = &t->join->rpc;
    struct txn_branch *b;
    bool is_over = true;

    if (rpc_is_open(rpc) && !rpc_step(rpc) && !keep_has_lost_connection(t)) {
        *until_ms = rpc_next_ms(rpc);
        return false;
    }
    if (rpc_is_open(rpc))
        keep_end_wait(t);
    for (size_t i = 0; (b = keep_next(t, &i)) != NULL;)
        is_over &= keep_step_branch(b);
    *until_ms = t->steps->deadline_ms;
    if (is_over)
        keep_end(t);
    return is_over;
}

static void keep_interrupt(struct txn *t)
{
    if (rpc_is_open(&t->join->rpc))
        keep_end_wait(t);
}

void keep_start(struct txn *t)
{
    static const struct operation operation = {.advance = keep_advance, .interrupt = keep_interrupt};

    if (t->over && keep_next(t, &(size_t){0}) != NULL)
        steps_start(t, &operation);
}

void keep_abandon(struct txn *t)
{
    struct txn_branch *b;

    for (size_t i = 0; (b = keep_next(t, &i)) != NULL;)
        conn_abandon(b);
}
