/* commit: the state machine that ends a transaction. It runs the operations on branches, and has the phases of
 * a rollback. */
#include <string.h>

#include "libtx/shared/util/crash_point.h"
#include "libtx/txn/commit/closing.h"
#include "libtx/txn/commit/commit_internal.h"
#include "libtx/txn/commit/commit_order.h"
#include "libtx/txn/commit/parallel_commit.h"

enum {
    BUSY_PAUSE_MS = 10,
    BUSY_MS = 1000, /* a branch that stays busy this long is left to its agents */
};

/* Running operations on branches */

/* Another database session, usually an agent's, is working on the prepared branch. Tries again soon, and leaves
 * the branch to the agents after BUSY_MS. */
static void commit_busy(struct txn_branch *b, enum branch_op op)
{
    uint64_t now = clock_now_ms();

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
static void commit_end_operation(struct commit *c, struct txn_branch *b)
{
    enum branch_op op = b->op;

    b->op = OP_NONE;
    b->state = branch_next(op, b->answer);
    commit_note_ended(c, b);
    if (b->answer == ANSWER_BUSY)
        commit_busy(b, op);
    if ((op == OP_ASK || op == OP_PREPARE) && (b->answer == ANSWER_YES || b->answer == ANSWER_READ_ONLY))
        client_note_write(c->txn->client, b->resource, b->wrote);
    /* Commit a read-only branch now, as part of its vote, because the server can still refuse the COMMIT with a
     * serialization failure (40001). Only a server that never does so has readers with locks. */
    if (op == OP_ASK && b->answer == ANSWER_READ_ONLY)
        commit_start(c, b, b->only_locks && c->txn->n_branches > 1 ? OP_HOLD : OP_COMMIT_READ_ONLY);
    else if (op == OP_PREPARE && b->answer == ANSWER_READ_ONLY)
        commit_start(c, b, OP_ASK);
    else if (b->answer == ANSWER_MISSED)
        commit_start(c, b, op == OP_PREPARE ? OP_PREPARE : OP_ASK);
    if (op == OP_PREPARE && b->state == BRANCH_PREPARED && c->n_prepared++ == 0)
        crash_point(CRASH_CLIENT_ONE_PREPARED);
    if (op == OP_COMMIT_PREPARED && b->state == BRANCH_COMMITTED && c->n_committed++ == 0)
        crash_point(CRASH_CLIENT_ONE_COMMITTED);
}

/* Ends the operation at its deadline, and reports a timeout instead of the driver's error, which would only
 * blame the closed connection. A COMMIT in doubt keeps the driver's text, because that says what to do. */
static void commit_abandon(struct commit *c, struct txn_branch *b)
{
    bool votes = c->phase == PHASE_VOTE || c->phase == PHASE_STAGE;
    const char *setting = votes ? "the transaction timeout" : "the commit timeout";
    uint32_t ms = commit_phase_timeout_ms(c, c->phase);
    enum branch_op op = b->op;

    b->driver->abandon(b);
    if (b->answer == ANSWER_LOST)
        b->detail = cause_of_code(TX_ETIMEOUT);
    if (b->answer == ANSWER_LOST && op != OP_STATUS && op != OP_COMMIT)
        err_set(&b->cause, TX_EROLLBACK, "%s: %s: no answer within %u ms, see %s", b->resource,
                branch_op_text(op), ms, setting);
    else if (b->answer == ANSWER_LOST && op == OP_COMMIT)
        err_wrap(&b->cause, b->cause.code, "no answer within %u ms, see %s", ms, setting);
    commit_end_operation(c, b);
}

static void commit_run_branch(struct commit *c, struct txn_branch *b, uint64_t now)
{
    if (b->again_ms != 0 && now >= b->again_ms) {
        b->again_ms = 0;
        commit_start(c, b, b->again_op);
    }
    while (b->op != OP_NONE && b->driver->step(b))
        commit_end_operation(c, b);
    if (now < c->deadline_ms)
        return;
    if (b->again_ms != 0)
        b->state = BRANCH_LEFT;
    b->again_ms = 0;
    while (b->op != OP_NONE)
        commit_abandon(c, b);
}

/* Returns true while an operation of any branch is in progress. */
static bool commit_run_branches(struct commit *c)
{
    uint64_t now = clock_now_ms();
    bool running = false;

    for (size_t i = 0; i < c->txn->n_branches; i++) {
        struct txn_branch *b = commit_get_branch(c, i);

        commit_run_branch(c, b, now);
        running |= b->op != OP_NONE || b->again_ms != 0;
    }
    return running;
}

/* PHASE_ROLLBACK and PHASE_HAND_OVER */

static bool commit_is_unprepared(const struct txn_branch *b)
{
    return b->state == BRANCH_ACTIVE || b->state == BRANCH_WRITER || b->state == BRANCH_REFUSED;
}

/* Returns whether a branch that needs no pooler holds locks that agents cannot release. */
static bool commit_holds_locks(const struct commit *c)
{
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        const struct txn_branch *b = commit_get_branch(c, i);

        if (b->kind == BRANCH_DIRECT && !b->is_pooled &&
            (commit_is_unprepared(b) || b->state == BRANCH_HOLDING))
            return true;
    }
    return commit_is_attached(c, RANK_LOCKER);
}

/* A joined transaction cannot ask for an ABORT. Its refusal lists these branches, and its caller does so. */
static void commit_leave_pooled(struct commit *c)
{
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        struct txn_branch *b = commit_get_branch(c, i);

        if (b->state == BRANCH_PREPARED && b->is_pooled)
            b->state = BRANCH_LEFT;
    }
}

/* All sessions of a pooler may be waiting for the locks of the other branches. So while those locks are held,
 * the pooled branches wait for a second run of this phase. */
static void commit_enter_rollback(struct commit *c)
{
    bool skips_pooled = commit_holds_locks(c);

    if (c->txn->join != NULL)
        commit_leave_pooled(c);
    if (commit_is_pooled(c) && !skips_pooled)
        commit_keep_resending(c, VERDICT_ABORT);
    if (commit_is_pooled(c))
        commit_end_readers(c);
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        struct txn_branch *b = commit_get_branch(c, i);

        if (b->state == BRANCH_PREPARED && !(b->is_pooled && skips_pooled))
            commit_start(c, b, OP_ROLLBACK_PREPARED);
        else if (commit_is_unprepared(b))
            commit_start(c, b, OP_ROLLBACK);
    }
}

static size_t commit_pending_rollbacks(const struct commit *c)
{
    size_t n = 0;

    for (size_t i = 0; i < c->txn->n_branches; i++)
        n += commit_get_branch(c, i)->rollback_pending;
    return n;
}

/* Returns whether a server has refused to roll back a branch that had voted yes. The usual reason is that the
 * server does not find the branch: an agent was faster, or somebody has committed it by hand. */
static bool commit_refused(const struct commit *c)
{
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        if (commit_get_branch(c, i)->state == BRANCH_LEFT && commit_get_branch(c, i)->answer == ANSWER_NO)
            return true;
    }
    return false;
}

/* After the rollback, decides whether to ask the coordinator to log an ABORT. That is needed if a branch could
 * not be rolled back, or if an earlier request may have left a "staged" record in the log. It also keeps a late
 * request to a service from joining. */
static bool commit_step_rollback(struct commit *c)
{
    size_t lost = commit_count(c, BRANCH_DIRECT, BRANCH_LEFT) + commit_count(c, BRANCH_DIRECT, BRANCH_UNKNOWN) +
                  commit_pending_rollbacks(c);
    bool asks = (lost > 0 || c->asked || c->txn->calls.has_unanswered) && c->verdict != VERDICT_ABORT;

    if (commit_is_pooled(c))
        commit_enter(c, PHASE_ROLLBACK);
    else if (c->txn->join != NULL)
        commit_enter(c, PHASE_OVER);
    else
        commit_enter(c, asks || commit_refused(c) ? PHASE_HAND_OVER : PHASE_OVER);
    return true;
}

/* Asks the coordinator to abort, so that agents finish the remaining branches. A server that has refused a
 * rollback is up, so its agent can soon report the outcome, and the client waits for that. */
static void commit_enter_hand_over(struct commit *c)
{
    enum wire_wait wait = commit_refused(c) ? WAIT_COMPLETED : WAIT_DECIDED;

    if (commit_ask(c, VERDICT_ABORT, wait, true, c->deadline_ms, NULL) != TX_OK)
        commit_enter(c, PHASE_OVER);
}

/* Returns whether any branch is certain never to commit. */
static bool commit_rolled_back(const struct commit *c)
{
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        const struct txn_branch *b = commit_get_branch(c, i);

        if (!b->rollback_pending && (b->state == BRANCH_ROLLED_BACK || b->state == BRANCH_REFUSED))
            return true;
    }
    return false;
}

/* ◆ A restored group does not presume ABORT for a session from before the restore; an operator decides. The
 * operator may commit if all branches are still prepared. So the outcome is in doubt unless one is rolled
 * back. */
static void commit_not_handed_over(struct commit *c, const struct tx_error *e)
{
    if (c->code == TX_EROLLBACK && !commit_rolled_back(c))
        c->code = err_set(&c->error, TX_EINDOUBT,
                          "no branch of %s could be rolled back, so an operator decides it: %s", c->txn->text,
                          e->msg);
}

/* Waits for the answer to the ABORT request. The outcome is an abort, whether a coordinator answered or not.
 * Either nobody ever asked for a commit, or the ABORT is logged, or the transaction was staged and one branch
 * will never be prepared. The one exception: an operator may have forced a commit in the meantime. */
static bool commit_step_hand_over(struct commit *c)
{
    char reason[TEXT_LIMIT + 1];
    struct tx_error e;
    int rc;

    if (!rpc_step(&c->rpc))
        return false;
    rc = commit_answer(c, reason, &e);
    if (rpc_is_unanswered(rc))
        commit_keep_resending(c, VERDICT_ABORT);
    if (rc == TX_ESESSION)
        commit_not_handed_over(c, &e);
    if (rc == TX_OK && c->verdict == VERDICT_COMMIT)
        c->code = err_set(&c->error, TX_EHEURISTIC,
                          "%s was committed by force while it was rolled back here; see txadmin", c->txn->text);
    commit_enter(c, PHASE_OVER);
    return true;
}

/* the state machine */

static void commit_enter_over(struct commit *c)
{
    bool commit = c->verdict == VERDICT_COMMIT;
    const char *colon = *c->heuristic_text != '\0' ? ": " : "";

    commit_end_readers(c);
    if (c->code == TX_ETIMEOUT && c->waits_for_order)
        c->code = TX_OK;
    if (c->code != TX_OK && c->code != TX_EROLLBACK && c->code != TX_ETIMEOUT)
        return;
    if (c->heuristic == HEURISTIC_HAZARD)
        c->code = err_set(
            &c->error, TX_EHAZARD,
            "decided: %s; a branch may have been finished against the decision, see txadmin show %s%s%s",
            commit ? "commit" : "rollback", c->txn->text, colon, c->heuristic_text);
    else if (c->heuristic == (commit ? HEURISTIC_ROLLBACK : HEURISTIC_COMMIT))
        c->code = err_set(&c->error, TX_EHEURISTIC,
                          "decided: %s; a branch was finished against the decision, see txadmin show %s%s%s",
                          commit ? "commit" : "rollback", c->txn->text, colon, c->heuristic_text);
    else if (c->ended.code != TX_OK)
        c->code = err_set(&c->error, c->ended.code, "rolled back, but %snot all of it: %s",
                          c->ended.code == TX_EHAZARD ? "perhaps " : "", c->ended.msg);
}

/* `enter` begins a phase. `step` runs when no branch has an operation in progress; it returns false if the
 * phase still waits for an answer. */
static const struct {
    void (*enter)(struct commit *c);
    bool (*step)(struct commit *c);
} phases[] = {
    [PHASE_IDENTIFY] = {commit_enter_identify, commit_step_identify},
    [PHASE_CALLER] = {commit_enter_caller, commit_step_caller},
    [PHASE_CHECK] = {commit_enter_check, commit_step_check},
    [PHASE_VOTE] = {commit_enter_vote, commit_step_vote},
    [PHASE_STAGE] = {commit_enter_stage, commit_step_stage},
    [PHASE_CONFIRM] = {commit_enter_confirm, commit_step_confirm},
    [PHASE_UNSTAGE] = {commit_enter_unstage, commit_step_unstage},
    [PHASE_SINGLE] = {commit_enter_single, commit_step_single},
    [PHASE_DECIDE] = {commit_enter_decide, commit_step_decide},
    [PHASE_CARRY_OUT] = {commit_enter_carry_out, commit_step_carry_out},
    [PHASE_AWAIT] = {commit_enter_await, commit_step_await},
    [PHASE_YIELD] = {commit_enter_yield, commit_step_yield},
    [PHASE_ROLLBACK] = {commit_enter_rollback, commit_step_rollback},
    [PHASE_HAND_OVER] = {commit_enter_hand_over, commit_step_hand_over},
    [PHASE_EXPLAIN] = {commit_enter_explain, commit_step_explain},
    [PHASE_OVER] = {commit_enter_over, NULL},
};

/* Begins the phase that commit_enter() has chosen. That phase may choose the next one at once. */
static void commit_begin_phase(struct commit *c)
{
    while (c->is_entering && (c->txn->closing == NULL || c->phase <= PHASE_VOTE)) {
        c->is_entering = false;
        phases[c->phase].enter(c);
    }
}

/* Advances the statements of closing.h. When they are over, it restarts the time limit of a phase that has
 * waited for them, and notes if one may have committed its own branch. */
static void commit_run_closing(struct commit *c)
{
    c->closing_due_ms = UINT64_MAX;
    if (c->txn->closing == NULL || !closing_step(c->txn, &c->closing_due_ms))
        return;
    if (c->is_entering)
        c->deadline_ms = clock_now_ms() + commit_phase_timeout_ms(c, c->phase);
    if (txn_is_damaged(c->txn) && c->ended.code != TX_EHEURISTIC)
        c->ended = c->txn->failure;
}

bool commit_step(struct commit *c)
{
    for (;;) {
        commit_run_closing(c);
        commit_begin_phase(c);
        if (c->calling)
            (void)rpc_step(&c->rpc); /* resends what is due, also while branches are busy */
        if (commit_run_branches(c) || (c->txn->closing != NULL && c->phase >= PHASE_VOTE))
            return false;
        if (c->phase == PHASE_OVER)
            return true;
        if (!phases[c->phase].step(c))
            return false;
    }
}

static void commit_reset(struct commit *c, struct txn *t)
{
    memset(c, 0, sizeof *c);
    c->txn = t;
    calls_close(t);
    if (txn_is_damaged(t))
        c->ended = t->failure;
}

void commit_init(struct commit *c, struct txn *t, enum txn_return when)
{
    commit_reset(c, t);
    c->when = when;
    c->commits = true;
    commit_begin(c);
}

void commit_init_rollback(struct commit *c, struct txn *t)
{
    commit_reset(c, t);
    commit_begin(c);
}

void commit_give_up(struct commit *c)
{
    c->when = TXN_DECISION_LOGGED;
    c->probed = true;
    closing_give_up(c->txn);
    if (c->phase == PHASE_VOTE || c->phase == PHASE_STAGE || c->phase == PHASE_SINGLE ||
        c->phase == PHASE_YIELD)
        c->deadline_ms = clock_now_ms();
    else if (c->phase == PHASE_AWAIT)
        commit_enter(c, PHASE_OVER);
}

size_t commit_wants(struct commit *c, struct pollfd *fds, uint64_t *until_ms, bool *calling)
{
    size_t n = 0;
    uint64_t due;

    *until_ms = c->deadline_ms;
    *calling = c->calling || c->txn->closing != NULL;
    if (c->txn->closing != NULL && (c->closing_due_ms < *until_ms || clock_now_ms() >= *until_ms))
        *until_ms = c->closing_due_ms;
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        struct txn_branch *b = commit_get_branch(c, i);

        if (b->again_ms != 0 && b->again_ms < *until_ms)
            *until_ms = b->again_ms;
        if (b->op == OP_NONE)
            continue;
        *calling |= b->kind == BRANCH_REMOTE;
        n += b->driver->wants(b, &fds[n], until_ms);
    }
    due = c->calling ? rpc_due_ms(&c->rpc) : c->again_ms;
    if (due != 0 && due < *until_ms)
        *until_ms = due;
    return n;
}

/* Disconnects prepared branches that only their own database session can finish, so agents can take over.
 */
static void commit_leave(struct commit *c)
{
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        struct txn_branch *b = commit_get_branch(c, i);

        if (b->state == BRANCH_PREPARED && branch_is_attached(b) && b->place == NULL)
            b->driver->leave(b);
    }
}

static void commit_let_go(struct commit *c)
{
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        if (commit_get_branch(c, i)->driver->let_go != NULL)
            commit_get_branch(c, i)->driver->let_go(commit_get_branch(c, i));
    }
}

/* Reports to the leader at once that the direct branches are finished, because a snapshot or a Redis
 * branch may wait for that. */
static void commit_report_resolved(struct commit *c)
{
    const struct wire_message m = {.type = WIRE_RESOLVED, .outcome = {c->txn->id}};

    if (rpc_start(&c->rpc, c->txn->client->rpcs, NULL, &m, NULL, c->deadline_ms, NULL) == TX_OK)
        rpc_end(&c->rpc);
}

/* Releases the transaction's named locks. Acknowledging the transaction would release them too, but later, and
 * a change of leaders can lose an acknowledgement. */
static void commit_unlock(struct commit *c, bool resolved)
{
    const struct wire_message m = {.type = WIRE_LOCK,
                                   .lock = {c->txn->id, {.op = resolved ? LOCK_FINISHED : LOCK_RELEASE}}};

    if (c->txn->lock_requests > 0)
        resends_add(&c->txn->client->session.resends, &m);
}

/* Acknowledges the transaction if the caller knows its outcome. A one-phase commit is acknowledged even if its
 * outcome is unknown: the ledger has no record of it, and must not presume an abort. Also reports the
 * transaction as resolved if the coordinator knows it and this client has finished all its direct branches. */
void commit_release(struct commit *c)
{
    bool prepared = c->asked && c->n_prepared > 0;
    size_t open = commit_count(c, BRANCH_DIRECT, BRANCH_LEFT) + commit_count(c, BRANCH_DIRECT, BRANCH_UNKNOWN) +
                  commit_count(c, BRANCH_DIRECT, BRANCH_PREPARED);

    commit_leave(c);
    commit_let_go(c);
    if (c->calling)
        commit_asked(c, TX_ETIMEOUT);
    if (c->report_at_once && prepared && open == 0)
        commit_report_resolved(c);
    /* Keep the id if a branch may have been prepared, because a restored group leaves that to an operator. */
    c->txn->unlogged = !c->asked && c->code != TX_EROLLBACK && c->txn->join == NULL && c->n_prepared == 0 &&
                       commit_pending_rollbacks(c) == 0;
    if (c->code == TX_EINDOUBT && c->asked) {
        session_doubt(&c->txn->client->session, c->txn->id.session);
        return;
    }
    commit_unlock(c, prepared && open == 0);
    session_over(&c->txn->client->session, &c->txn->local_id, prepared && open == 0);
}
