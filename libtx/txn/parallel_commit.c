/* parallel_commit: parallel commit. The coordinator logs the transaction as staged while its branches prepare.
 * A transaction that is staged and has all branches prepared is committed. So the log's forced write overlaps
 * with those of the databases. Recovery can draw the same conclusion later from the log and the databases
 * (docs/architecture.md, "Parallel commit"). See commit.h.
 *
 * Two rules follow:
 * - A lost vote does not mean "no". Recovery may find the branch prepared and decide to commit. So the
 *   coordinator must log an abort before anything is rolled back.
 * - A "no" is final for the whole transaction. That branch is not prepared, and nobody can find it prepared
 *   later. So the other branches are rolled back at once.
 */
#include "libtx/shared/util/crash_point.h"
#include "libtx/txn/commit_internal.h"
#include "libtx/txn/identify.h"

/* Parallel commit needs branches that are certain to be prepared, and that agents can settle. A branch that
 * turned out to have only read would look missing to recovery. */
bool finish_can_stage(struct finish *f)
{
    struct txn *t = f->txn;
    bool can = t->client->parallel && f->when == TXN_DECISION_LOGGED && t->n_branches > 1;

    for (size_t i = 0; can && i < t->n_branches; i++) {
        struct txn_branch *b = t->branches[i];

        b->session = b->kind == BRANCH_DIRECT && b->driver->session != NULL ? b->driver->session(b) : "";
        can = *b->session != '\0' &&
              (b->state == BRANCH_WRITER || (b->state == BRANCH_ACTIVE && finish_writes(f, b))) &&
              !identify_branch_mismatch(b);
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

/* Takes the coordinator's answer to the staging request if it has arrived, and otherwise stops waiting for
 * it. */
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

/* If the staging request could not be sent, falls back to asking for an ordinary decision. */
void finish_enter_confirm(struct finish *f)
{
    if (!f->calling)
        finish_enter(f, PHASE_DECIDE);
}

/* The transaction is committed. Sends COMMIT to the coordinators in the background, so that agents commit the
 * branches. If this client dies first, recovery finds the outcome by itself. */
static void finish_report_commit(struct finish *f)
{
    crash_point(CRASH_CLIENT_STAGED);
    finish_keep_resending(f, VERDICT_COMMIT);
    crash_point(CRASH_CLIENT_PARALLEL_TOLD);
    f->verdict = VERDICT_COMMIT;
}

/* Waits for the "staged" record to be logged. Without a useful answer, falls back to asking for an ordinary
 * decision. */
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
        finish_report_commit(f);
    if (rc == TX_OK || rc == TX_ESESSION)
        finish_apply_answer(f, rc, reason, &e);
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
        finish_apply_answer(f, rc, NULL, &e);
}

bool finish_step_unstage(struct finish *f)
{
    char reason[TEXT_LIMIT + 1];
    struct tx_error e;
    int rc;

    if (!call_step(&f->call))
        return false;
    rc = finish_answer(f, reason, &e);
    if (call_is_unanswered(rc) && f->asked)
        finish_keep_resending(f, VERDICT_ABORT);
    /* The branch's own error is clearer than the reason in the coordinator's log. */
    if (rc == TX_OK && f->verdict == VERDICT_ABORT)
        finish_fail_branch(f, finish_find(f, BRANCH_UNKNOWN));
    finish_apply_answer(f, rc, reason, &e);
    return true;
}
