/* finish_stage: parallel commit: the coordinator logs that the transaction is staged while its branches
 * prepare. Staged and all prepared is committed, one forced write after another earlier than by a decision;
 * whoever looks later finds the same in the log and the databases, and decides so (docs/architecture.md,
 * «Parallel commit»). See finish.h.
 *
 * Two things follow. A lost vote is no «no»: others may find the branch prepared, and decide to commit; so an
 * abort has to stand before anything is rolled back. And a «no» is one for all: that branch is not prepared,
 * and nobody can find that it is; so the others are rolled back at once.
 */
#include "libtx/finish_inside.h"
#include "libtx/shared/log/crash.h"

/* As long as a call waits before it is sent again: what is asked then is the decision itself. */
enum { CONFIRM_MS = 250 };

uint32_t finish_confirm_ms(const struct finish *f)
{
    uint32_t ms = f->txn->client->commit_timeout_ms;

    return ms < CONFIRM_MS ? ms : CONFIRM_MS;
}

/* All branches are certain to be prepared, and could be settled by agents. One that turned out to have read
 * alone would be found missing. */
bool finish_can_stage(struct finish *f)
{
    struct txn *t = f->txn;
    bool can = t->client->parallel && f->when == TXN_DECISION_LOGGED && t->n_branches > 1;

    for (size_t i = 0; can && i < t->n_branches; i++) {
        struct txn_branch *b = t->branches[i];

        b->session = b->kind == BRANCH_DIRECT && b->driver->session != NULL ? b->driver->session(b) : "";
        can = *b->session != '\0' && client_expects_write(t->client, b->resource);
    }
    return can;
}

/* PHASE_STAGE */

void finish_enter_stage(struct finish *f)
{
    if (finish_ask(f, VERDICT_STAGED, WAIT_DECIDED, true, f->deadline_ms, NULL) == TX_OK)
        crash_point(CRASH_CLIENT_STAGE_SENT);
    for (size_t i = 0; i < f->txn->n_branches; i++)
        finish_start(f, finish_branch(f, i), OP_PREPARE);
}

static struct txn_branch *finish_find(const struct finish *f, enum branch_state state)
{
    for (size_t i = 0; i < f->txn->n_branches; i++) {
        if (finish_branch(f, i)->state == state)
            return finish_branch(f, i);
    }
    return NULL;
}

/* Takes the answer if it is there, and waits for it no longer. */
static void finish_stop_staging(struct finish *f)
{
    char reason[TEXT_LIMIT + 1];
    struct tx_error e;

    if (!f->calling)
        return;
    if (call_step(&f->call))
        (void)finish_answer(f, reason, &e);
    else
        finish_asked(f, TX_ETIMEOUT);
}

bool finish_step_stage(struct finish *f)
{
    struct txn_branch *refused = finish_find(f, BRANCH_REFUSED), *lost = finish_find(f, BRANCH_UNKNOWN);

    if (refused == NULL && lost == NULL) {
        finish_enter(f, PHASE_CONFIRM);
        return true;
    }
    finish_stop_staging(f);
    if (refused == NULL && f->asked && f->verdict != VERDICT_ABORT) {
        finish_enter(f, PHASE_UNSTAGE);
        return true;
    }
    finish_fail_branch(f, refused != NULL ? refused : lost);
    finish_enter(f, PHASE_ROLLBACK);
    return true;
}

/* PHASE_CONFIRM */

/* A request that could not even be begun. */
void finish_enter_confirm(struct finish *f)
{
    if (!f->calling)
        finish_enter(f, PHASE_DECIDE);
}

/* It is committed. Agents are to know, and will find out by themselves should this client die before it gets
 * through. */
static void finish_tell(struct finish *f)
{
    crash_point(CRASH_CLIENT_STAGED);
    finish_owe(f, VERDICT_COMMIT);
    crash_point(CRASH_CLIENT_PARALLEL_TOLD);
    f->verdict = VERDICT_COMMIT;
}

/* Without an answer that helps, the decision is asked for, as if nothing had been staged. */
bool finish_step_confirm(struct finish *f)
{
    char reason[TEXT_LIMIT + 1];
    struct tx_error e;
    int rc = TX_ETIMEOUT;

    if (call_step(&f->call))
        rc = finish_answer(f, reason, &e);
    else if (call_now_ms() < f->deadline_ms)
        return false;
    else
        finish_asked(f, rc);
    if (rc == TX_OK && f->verdict == VERDICT_STAGED)
        finish_tell(f);
    if (rc == TX_OK || rc == TX_ESESSION)
        finish_obey(f, rc, reason, &e);
    else
        finish_enter(f, PHASE_DECIDE);
    return true;
}

/* PHASE_UNSTAGE */

void finish_enter_unstage(struct finish *f)
{
    struct tx_error e;
    int rc = finish_ask(f, VERDICT_ABORT, WAIT_DECIDED, true, f->deadline_ms, &e);

    if (rc != TX_OK)
        finish_obey(f, rc, NULL, &e);
}

bool finish_step_unstage(struct finish *f)
{
    char reason[TEXT_LIMIT + 1];
    struct tx_error e;
    int rc;

    if (!call_step(&f->call))
        return false;
    rc = finish_answer(f, reason, &e);
    if (finish_unanswered(rc) && f->asked)
        finish_owe(f, VERDICT_ABORT);
    if (rc == TX_OK && f->verdict == VERDICT_ABORT)
        finish_fail_branch(f, finish_find(f, BRANCH_UNKNOWN)); /* says more than the reason that was logged */
    finish_obey(f, rc, reason, &e);
    return true;
}
