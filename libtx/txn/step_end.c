/* step_end: txn_start_commit(), txn_start_vote() and txn_start_rollback(). They run the same state machine as
 * txn_commit() (commit.h). */
#include "libtx/txn/step.h"

enum { CANCEL_POLL_MS = 5 }; /* how often to check whether the cancelling of a victim's statement is over */

static bool end_advance(struct txn *t, uint64_t *until_ms)
{
    struct steps *s = t->steps;
    struct pollfd none[BRANCH_LIMIT];
    bool calling;

    if (!s->has_begun_end && open_txns_is_cancelling(&t->listed)) {
        *until_ms = clock_now_ms() + CANCEL_POLL_MS;
        return false;
    }
    if (!s->has_begun_end)
        txn_end_begin(t, &s->end, s->waiter);
    s->has_begun_end = true;
    if (!commit_step(s->end.commit)) {
        (void)commit_wants(s->end.commit, none, until_ms, &calling);
        s->deadline_ms = s->end.commit->deadline_ms;
        return false;
    }
    (void)txn_end_finish(t, &s->end, &s->result);
    return true;
}

static void end_give_up(struct txn *t)
{
    if (t->steps->has_begun_end)
        commit_give_up(t->steps->end.commit);
}

static int end_start(struct txn *t, bool commits, enum txn_return when, struct tx_error *e)
{
    static const struct operation operation = {.advance = end_advance, .give_up = end_give_up};
    int rc = txn_check_idle(t, e);

    if (rc == TX_OK)
        rc = txn_check_interface(t, true, e);
    if (rc == TX_OK)
        rc = steps_prepare(t, e);
    if (rc == TX_OK)
        rc = txn_end_prepare(t, &t->steps->end, t->steps->waiter, commits, when, e);
    if (rc == TX_OK)
        steps_start(t, &operation);
    for (size_t i = 0; rc == TX_OK && i < t->n_branches; i++)
        conn_notify(t->branches[i]->exchange, CONN_ENDING);
    return txn_note_code(t, rc);
}

int txn_start_commit(txn *t, enum txn_return when, struct tx_error *error)
{
    return txn_end_check_role(t, false, error) == TX_OK ? end_start(t, true, when, error) : TX_EINVAL;
}

int txn_start_vote(txn *t, struct tx_error *error)
{
    return txn_end_check_role(t, true, error) == TX_OK ? end_start(t, true, TXN_COMPLETED, error) : TX_EINVAL;
}

int txn_start_rollback(txn *t, struct tx_error *error)
{
    return end_start(t, false, TXN_COMPLETED, error);
}
