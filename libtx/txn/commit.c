/* commit: see commit.h. This file has the state machine itself, the operations on branches, and rollback. */
#include <string.h>

#include "libtx/shared/util/crash_point.h"
#include "libtx/txn/commit_internal.h"

enum {
    BUSY_PAUSE_MS = 10,
    BUSY_MS = 1000, /* a branch that stays busy this long is left to its agents */
};

/* Running operations on branches */

/* Another database session, usually an agent's, is working on the prepared branch. Tries again soon, and leaves
 * the branch to the agents after BUSY_MS. */
static void finish_busy(struct txn_branch *b, enum branch_op op)
{
    uint64_t now = call_now_ms();

    if (b->busy_ms == 0)
        b->busy_ms = now;
    if (now - b->busy_ms >= BUSY_MS) {
        b->state = BRANCH_LEFT;
        return;
    }
    b->again_op = op;
    b->again_ms = now + BUSY_PAUSE_MS + (now - b->busy_ms);
}

/* An operation is over: sets the branch's new state, and starts what must follow at once. */
static void finish_end_operation(struct finish *f, struct txn_branch *b)
{
    enum branch_op op = b->op;

    b->op = OP_NONE;
    b->state = branch_next(op, b->answer);
    finish_note_ended(f, b);
    if (b->answer == ANSWER_BUSY)
        finish_busy(b, op);
    /* Commit a read-only branch now, as part of its vote, because the server can still refuse the COMMIT with a
     * serialization failure (40001). */
    if (op == OP_ASK && b->answer == ANSWER_READ_ONLY)
        finish_start(f, b, OP_COMMIT_READ_ONLY);
    if ((op == OP_ASK || op == OP_PREPARE) && (b->answer == ANSWER_YES || b->answer == ANSWER_READ_ONLY))
        client_note_write(f->txn->client, b->resource, b->wrote);
    if (op == OP_PREPARE && b->state == BRANCH_PREPARED && f->n_prepared++ == 0)
        crash_point(CRASH_CLIENT_ONE_PREPARED);
    if (op == OP_COMMIT_PREPARED && b->state == BRANCH_COMMITTED && f->n_committed++ == 0)
        crash_point(CRASH_CLIENT_ONE_COMMITTED);
}

/* Ends the operation at its deadline, and reports a timeout instead of the driver's error, which would only
 * blame the closed connection. A COMMIT in doubt keeps the driver's text, because that says what to do. */
static void finish_abandon(struct finish *f, struct txn_branch *b)
{
    bool votes = f->phase == PHASE_VOTE || f->phase == PHASE_STAGE;
    const char *setting = votes ? "transaction_timeout_ms" : "commit_timeout_ms";
    uint32_t ms = finish_timeout_ms(f, f->phase);
    enum branch_op op = b->op;

    b->driver->abandon(b);
    if (b->answer == ANSWER_LOST && op != OP_STATUS && op != OP_COMMIT)
        err_set(&b->cause, TX_EROLLBACK, "%s: %s: no answer within %u ms, see %s", b->resource,
                branch_op_name(op), ms, setting);
    else if (b->answer == ANSWER_LOST && op == OP_COMMIT)
        err_wrap(&b->cause, b->cause.code, "no answer within %u ms, see %s", ms, setting);
    finish_end_operation(f, b);
}

static void finish_run_branch(struct finish *f, struct txn_branch *b, uint64_t now)
{
    if (b->again_ms != 0 && now >= b->again_ms) {
        b->again_ms = 0;
        finish_start(f, b, b->again_op);
    }
    while (b->op != OP_NONE && b->driver->step(b))
        finish_end_operation(f, b);
    if (now < f->deadline_ms)
        return;
    if (b->again_ms != 0)
        b->state = BRANCH_LEFT;
    b->again_ms = 0;
    while (b->op != OP_NONE)
        finish_abandon(f, b);
}

/* Returns true while an operation of any branch is in progress. */
static bool finish_run_branches(struct finish *f)
{
    uint64_t now = call_now_ms();
    bool running = false;

    for (size_t i = 0; i < f->txn->n_branches; i++) {
        struct txn_branch *b = finish_branch(f, i);

        finish_run_branch(f, b, now);
        running |= b->op != OP_NONE || b->again_ms != 0;
    }
    return running;
}

/* PHASE_ROLLBACK and PHASE_HAND_OVER */

static void finish_enter_rollback(struct finish *f)
{
    for (size_t i = 0; i < f->txn->n_branches; i++) {
        struct txn_branch *b = finish_branch(f, i);

        if (b->state == BRANCH_PREPARED)
            finish_start(f, b, OP_ROLLBACK_PREPARED);
        else if (b->state == BRANCH_ACTIVE || b->state == BRANCH_WRITER || b->state == BRANCH_REFUSED)
            finish_start(f, b, OP_ROLLBACK);
    }
}

static size_t finish_pending_rollbacks(const struct finish *f)
{
    size_t n = 0;

    for (size_t i = 0; i < f->txn->n_branches; i++)
        n += finish_branch(f, i)->rollback_pending;
    return n;
}

/* Returns whether a server has refused to roll back a branch that had voted yes. The usual reason is that the
 * server does not find the branch: an agent was faster, or somebody has committed it by hand. */
static bool finish_refused(const struct finish *f)
{
    for (size_t i = 0; i < f->txn->n_branches; i++) {
        if (finish_branch(f, i)->state == BRANCH_LEFT && finish_branch(f, i)->answer == ANSWER_NO)
            return true;
    }
    return false;
}

/* After the rollback, decides whether to ask the coordinator to log an ABORT. That is needed if a branch could
 * not be rolled back, or if an earlier request may have left a "staged" record in the log. */
static bool finish_step_rollback(struct finish *f)
{
    size_t lost = finish_count(f, BRANCH_DIRECT, BRANCH_LEFT) + finish_count(f, BRANCH_DIRECT, BRANCH_UNKNOWN) +
                  finish_pending_rollbacks(f);
    bool asks = (lost > 0 || f->asked) && f->verdict != VERDICT_ABORT;

    finish_enter(f, asks || finish_refused(f) ? PHASE_HAND_OVER : PHASE_OVER);
    return true;
}

/* Asks the coordinator to abort, so that agents finish the remaining branches. A server that has refused a
 * rollback is up, so its agent can soon report the outcome, and the client waits for that. */
static void finish_enter_hand_over(struct finish *f)
{
    enum wire_wait wait = finish_refused(f) ? WAIT_COMPLETED : WAIT_DECIDED;

    if (finish_ask(f, VERDICT_ABORT, wait, true, f->deadline_ms, NULL) != TX_OK)
        finish_enter(f, PHASE_OVER);
}

/* Returns whether any branch is certain never to commit. */
static bool finish_rolled_back(const struct finish *f)
{
    for (size_t i = 0; i < f->txn->n_branches; i++) {
        const struct txn_branch *b = finish_branch(f, i);

        if (!b->rollback_pending && (b->state == BRANCH_ROLLED_BACK || b->state == BRANCH_REFUSED))
            return true;
    }
    return false;
}

/* ◆ A restored group does not presume ABORT for a session from before the restore; an operator decides. The
 * operator may commit if all branches are still prepared. So the outcome is in doubt unless one is rolled
 * back. */
static void finish_not_handed_over(struct finish *f, const struct tx_error *e)
{
    if (f->code == TX_EROLLBACK && !finish_rolled_back(f))
        f->code = err_set(&f->error, TX_EINDOUBT,
                          "no branch of %s could be rolled back, so an operator decides it: %s", f->txn->text,
                          e->msg);
}

/* Waits for the answer to the ABORT request. The outcome is an abort, whether a coordinator answered or not.
 * Either nobody ever asked for a commit, or the ABORT is logged, or the transaction was staged and one branch
 * will never be prepared. The one exception: an operator may have forced a commit in the meantime. */
static bool finish_step_hand_over(struct finish *f)
{
    char reason[TEXT_LIMIT + 1];
    struct tx_error e;
    int rc;

    if (!call_step(&f->call))
        return false;
    rc = finish_answer(f, reason, &e);
    if (call_is_unanswered(rc))
        finish_keep_resending(f, VERDICT_ABORT);
    if (rc == TX_ESESSION)
        finish_not_handed_over(f, &e);
    if (rc == TX_OK && f->verdict == VERDICT_COMMIT)
        f->code = err_set(&f->error, TX_EHEURISTIC,
                          "%s was committed by force while it was rolled back here; see txadmin", f->txn->text);
    finish_enter(f, PHASE_OVER);
    return true;
}

/* the state machine */

static void finish_enter_over(struct finish *f)
{
    bool commit = f->verdict == VERDICT_COMMIT;

    if (f->code != TX_OK && f->code != TX_EROLLBACK && f->code != TX_ETIMEOUT)
        return;
    if (f->heuristic == HEURISTIC_HAZARD)
        f->code =
            err_set(&f->error, TX_EHAZARD,
                    "decided: %s; a branch may have been finished against the decision, see txadmin show %s",
                    commit ? "commit" : "rollback", f->txn->text);
    else if (f->heuristic == (commit ? HEURISTIC_ROLLBACK : HEURISTIC_COMMIT))
        f->code = err_set(&f->error, TX_EHEURISTIC,
                          "decided: %s; a branch was finished against the decision, see txadmin show %s",
                          commit ? "commit" : "rollback", f->txn->text);
    else if (f->ended.code != TX_OK)
        f->code = err_set(&f->error, f->ended.code, "rolled back, but %snot all of it: %s",
                          f->ended.code == TX_EHAZARD ? "perhaps " : "", f->ended.msg);
}

/* `enter` begins a phase. `step` runs when no branch has an operation in progress; it returns false if the
 * phase still waits for an answer. */
static const struct {
    void (*enter)(struct finish *f);
    bool (*step)(struct finish *f);
} phases[] = {
    [PHASE_LOOK] = {finish_enter_look, finish_step_look},
    [PHASE_VOTE] = {finish_enter_vote, finish_step_vote},
    [PHASE_STAGE] = {finish_enter_stage, finish_step_stage},
    [PHASE_CONFIRM] = {finish_enter_confirm, finish_step_confirm},
    [PHASE_UNSTAGE] = {finish_enter_unstage, finish_step_unstage},
    [PHASE_SINGLE] = {finish_enter_single, finish_step_single},
    [PHASE_DECIDE] = {finish_enter_decide, finish_step_decide},
    [PHASE_CARRY_OUT] = {finish_enter_carry_out, finish_step_carry_out},
    [PHASE_AWAIT] = {finish_enter_await, finish_step_await},
    [PHASE_ROLLBACK] = {finish_enter_rollback, finish_step_rollback},
    [PHASE_HAND_OVER] = {finish_enter_hand_over, finish_step_hand_over},
    [PHASE_EXPLAIN] = {finish_enter_explain, finish_step_explain},
    [PHASE_OVER] = {finish_enter_over, NULL},
};

/* Begins the phase that finish_enter() has chosen. That phase may choose the next one at once. */
static void finish_begin_phase(struct finish *f)
{
    while (f->is_entering) {
        f->is_entering = false;
        phases[f->phase].enter(f);
    }
}

bool finish_step(struct finish *f)
{
    for (;;) {
        finish_begin_phase(f);
        if (f->calling)
            (void)call_step(&f->call); /* resends what is due, also while branches are busy */
        if (finish_run_branches(f))
            return false;
        if (f->phase == PHASE_OVER)
            return true;
        if (!phases[f->phase].step(f))
            return false;
    }
}

static void finish_init(struct finish *f, struct txn *t)
{
    memset(f, 0, sizeof *f);
    f->txn = t;
    if (txn_is_damaged(t))
        f->ended = t->failure;
}

void finish_commit(struct finish *f, struct txn *t, enum txn_return when)
{
    finish_init(f, t);
    f->when = when;
    f->commits = true;
    finish_begin(f);
}

void finish_rollback(struct finish *f, struct txn *t)
{
    finish_init(f, t);
    finish_begin(f);
}

size_t finish_wants(struct finish *f, struct pollfd *fds, uint64_t *until_ms, bool *calling)
{
    size_t n = 0;
    uint64_t due;

    *until_ms = f->deadline_ms;
    *calling = f->calling;
    for (size_t i = 0; i < f->txn->n_branches; i++) {
        struct txn_branch *b = finish_branch(f, i);

        if (b->again_ms != 0 && b->again_ms < *until_ms)
            *until_ms = b->again_ms;
        if (b->op == OP_NONE)
            continue;
        *calling |= b->kind == BRANCH_REMOTE;
        n += b->driver->wants(b, &fds[n], until_ms);
    }
    due = f->calling ? call_due_ms(&f->call) : f->again_ms;
    if (due != 0 && due < *until_ms)
        *until_ms = due;
    return n;
}

/* Disconnects prepared branches that only their own database session can finish, so agents can take over.
 */
static void finish_leave(struct finish *f)
{
    for (size_t i = 0; i < f->txn->n_branches; i++) {
        struct txn_branch *b = finish_branch(f, i);

        if (b->state == BRANCH_PREPARED && b->driver->leave != NULL)
            b->driver->leave(b);
    }
}

static void finish_let_go(struct finish *f)
{
    for (size_t i = 0; i < f->txn->n_branches; i++) {
        if (finish_branch(f, i)->driver->let_go != NULL)
            finish_branch(f, i)->driver->let_go(finish_branch(f, i));
    }
}

/* Reports to the leader at once that the direct branches are finished, because a snapshot may hold up all
 * commits until then. */
static void finish_report_resolved(struct finish *f)
{
    const struct wire_message m = {.type = WIRE_RESOLVED, .outcome = {f->txn->id}};

    if (call_start(&f->call, f->txn->client->calls, NULL, &m, NULL, WIRE_ERROR, f->deadline_ms, NULL) == TX_OK)
        call_end(&f->call);
}

/* Releases the transaction's named locks. Acknowledging the transaction would release them too, but later, and
 * a change of leaders can lose an acknowledgement. */
static void finish_unlock(struct finish *f, bool resolved)
{
    const struct wire_message m = {.type = WIRE_LOCK,
                                   .lock = {f->txn->id, {.op = resolved ? LOCK_FINISHED : LOCK_RELEASE}}};

    if (f->txn->lock_requests > 0)
        resends_add(&f->txn->client->session.resends, &m);
}

/* Acknowledges the transaction if the caller knows its outcome. A one-phase commit is acknowledged even if its
 * outcome is unknown: the ledger has no record of it, and must not presume an abort. Also reports the
 * transaction as resolved if the coordinator knows it and this client has finished all its direct branches. */
void finish_release(struct finish *f)
{
    bool prepared = f->asked && f->n_prepared > 0;
    size_t open = finish_count(f, BRANCH_DIRECT, BRANCH_LEFT) + finish_count(f, BRANCH_DIRECT, BRANCH_UNKNOWN) +
                  finish_count(f, BRANCH_DIRECT, BRANCH_PREPARED);

    finish_leave(f);
    finish_let_go(f);
    if (f->calling)
        finish_asked(f, TX_ETIMEOUT);
    if (f->report_at_once && prepared && open == 0)
        finish_report_resolved(f);
    f->txn->unlogged = !f->asked && f->code != TX_EROLLBACK;
    if (f->code == TX_EINDOUBT && f->asked) {
        session_doubt(&f->txn->client->session, f->txn->id.session);
        return;
    }
    finish_unlock(f, prepared && open == 0);
    session_over(&f->txn->client->session, &f->txn->id, prepared && open == 0);
}
