/* commit_decide: asks the coordinator for the decision, and does phase two of a commit. See commit.h. */
#include <stdio.h>

#include "libtx/shared/util/crash_point.h"
#include "libtx/txn/commit/commit_internal.h"
#include "libtx/txn/commit/commit_order.h"
#include "libtx/txn/requests/identify.h"

enum {
    /* The end of the commit timeout that is reserved for asking only for the decision, in case the remote
     * branches are slow to finish. */
    DECIDED_MS = 1000,
    AWAIT_PAUSE_MS = 100,
};

/* asking the coordinator */

/* Returns whether a direct branch is or was prepared, or may be. */
static bool commit_was_prepared(const struct txn_branch *b)
{
    return b->kind == BRANCH_DIRECT && (b->state == BRANCH_PREPARED || b->state == BRANCH_UNKNOWN ||
                                        b->state == BRANCH_COMMITTED || b->state == BRANCH_LEFT);
}

/* Returns the branch's evidence, or NULL if it has none or its vote was lost. A branch whose vote was lost may
 * never have been prepared, so after a crash its xid may belong to another transaction. */
static const char *commit_evidence(const struct txn_branch *b)
{
    return b->state == BRANCH_UNKNOWN || *b->evidence == '\0' ? NULL : b->evidence;
}

/* Lists the branches for a request to the coordinator. A request to stage lists all branches, which are about
 * to be prepared, and the sessions that work in them. A request to abort lists the direct branches that may be
 * prepared, and the remote ones with `rollback_pending` set. The client has already asked the agents of the
 * other remote branches, and an agent rolls back a branch that it hears nothing about. */
size_t commit_refs(const struct commit *c, enum verdict verdict, struct branch_ref *refs)
{
    bool stage = verdict == VERDICT_STAGED;
    size_t n = 0;

    for (size_t i = 0; i < c->txn->n_branches; i++) {
        const struct txn_branch *b = commit_get_branch(c, i);

        if (!stage && !commit_was_prepared(b) && !b->rollback_pending &&
            (b->kind == BRANCH_DIRECT || verdict == VERDICT_ABORT))
            continue;
        if (calls_get_ref(b) != NULL) {
            refs[n++] = *calls_get_ref(b);
            continue;
        }
        refs[n++] = (struct branch_ref){b->number,
                                        b->kind,
                                        b->resource,
                                        stage ? b->session : commit_evidence(b),
                                        b->agent,
                                        b->early_vote,
                                        (uint8_t)commit_rank(b),
                                        NULL,
                                        NULL};
    }
    return n;
}

void commit_request(struct commit *c, enum verdict verdict, enum wire_wait wait, bool agents_finish,
                    struct branch_ref *refs, struct wire_message *m)
{
    *m = (struct wire_message){.type = WIRE_DECIDE};
    m->decide.id = c->txn->id;
    m->decide.label = c->txn->listed.name;
    m->decide.verdict = (uint8_t)verdict;
    m->decide.wait = (uint8_t)wait;
    m->decide.agents_finish = agents_finish;
    m->decide.n_branches = commit_refs(c, verdict, refs);
    m->decide.branches = refs;
}

int commit_ask(struct commit *c, enum verdict verdict, enum wire_wait wait, bool agents_finish,
               uint64_t deadline_ms, struct tx_error *e)
{
    struct app_session *s = &c->txn->client->session;
    struct branch_ref refs[BRANCH_LIMIT];
    struct wire_message m;
    int rc;

    commit_request(c, verdict, wait, agents_finish, refs, &m);
    c->proposed = verdict;
    c->wait = wait;
    session_acks_take(s, c->txn->id.session, &c->acks, &m.decide.acks);
    rc = rpc_start(&c->rpc, s->rpcs, c->txn->waiter, &m, NULL, deadline_ms, e);
    c->calling = rc == TX_OK;
    if (rc != TX_OK)
        session_acks_missed(s, &c->acks);
    return rc;
}

/* Returns whether a coordinator may have accepted the request. ◆ A group that answers TX_ESESSION has not. But
 * it may have been restored from a backup, so the group from before the restore may have accepted an earlier
 * attempt. */
static bool commit_was_taken(const struct commit *c, int rc)
{
    return rc == TX_ESESSION ? c->rpc.sent_before : c->rpc.sent;
}

void commit_asked(struct commit *c, int rc)
{
    struct app_session *s = &c->txn->client->session;

    rpc_end(&c->rpc);
    c->asked |= commit_was_taken(c, rc);
    c->calling = false;
    if (rc == TX_OK)
        session_acks_delivered(s, &c->acks);
    else
        session_acks_missed(s, &c->acks);
    if (rc == TX_ESESSION)
        session_lost(s, c->txn->id.session);
}

int commit_answer(struct commit *c, char *reason, struct tx_error *e)
{
    const struct wire_message *reply;
    int rc = rpc_result(&c->rpc, &reply, e);

    if (rc == TX_OK && reply->decided.verdict == VERDICT_STAGED && c->proposed != VERDICT_STAGED)
        rc = err_set(e, TX_EPROTO, "the coordinator answered \"staged\" to a decision");
    if (rc == TX_OK) {
        c->verdict = (enum verdict)reply->decided.verdict;
        c->completed = reply->decided.completed;
        c->report_at_once = reply->decided.report_at_once;
        if (c->verdict == VERDICT_ABORT) {
            c->abort_cause = cause_of_decision(&reply->decided);
            identify_note_abort(c->txn, &reply->decided);
        }
        calls_take_joined(&c->txn->calls, reply->decided.joined_calls);
        if (reply->decided.heuristic > c->heuristic)
            c->heuristic = (enum heuristic)reply->decided.heuristic;
        if (c->verdict == VERDICT_COMMIT && reply->decided.reason != NULL)
            snprintf(c->heuristic_text, sizeof c->heuristic_text, "%s", reply->decided.reason);
        snprintf(reason, TEXT_LIMIT + 1, "%s",
                 reply->decided.reason != NULL ? reply->decided.reason : "the coordinator's decision");
    }
    commit_asked(c, rc);
    return rc;
}

int commit_poll_answer(struct commit *c, char *reason, struct tx_error *e)
{
    if (rpc_step(&c->rpc))
        return commit_answer(c, reason, e);
    if (clock_now_ms() < c->deadline_ms)
        return RPC_PENDING;
    commit_asked(c, TX_ETIMEOUT);
    return TX_ETIMEOUT;
}

void commit_keep_resending(struct commit *c, enum verdict verdict)
{
    struct branch_ref refs[BRANCH_LIMIT];
    struct wire_message m;

    commit_request(c, verdict, WAIT_DECIDED, true, refs, &m);
    resends_add(&c->txn->client->session.resends, &m);
}

/* PHASE_DECIDE */

/* Asks the coordinator to commit. If there are direct branches, the request waits only for the decision,
 * because this client commits them. Otherwise one request can return both decision and completion. */
void commit_enter_decide(struct commit *c)
{
    bool direct = commit_count(c, BRANCH_DIRECT, BRANCH_PREPARED) > 0;
    bool logged = c->when == TXN_DECISION_LOGGED && !commit_has_order(c);
    enum wire_wait wait = direct || logged ? WAIT_DECIDED : WAIT_COMPLETED;
    uint64_t deadline_ms = c->deadline_ms;
    struct tx_error e;
    int rc;

    crash_point(CRASH_CLIENT_ALL_PREPARED);
    c->waits_for_order = c->when == TXN_DECISION_LOGGED && !logged;
    if (c->waits_for_order)
        c->when = TXN_COMPLETED;
    if (wait == WAIT_COMPLETED && deadline_ms > clock_now_ms() + 2 * DECIDED_MS)
        deadline_ms -= DECIDED_MS;
    if (!direct && c->txn->lock_requests == 0) /* batching would delay lock release */
        rpcs_expect_decision(c->txn->client->rpcs, c->txn->waiter);
    rc = commit_ask(c, VERDICT_COMMIT, wait,
                    logged || (commit_is_pooled(c) && !commit_is_attached(c, RANK_LOCKER)), deadline_ms, &e);
    if (rc == TX_OK)
        crash_point(CRASH_CLIENT_COMMIT_SENT);
    else
        commit_apply_answer(c, rc, NULL, &e);
}

/* The coordinator does not know the session. (For a session that merely expired it would have answered ABORT.)
 * So the session belongs to a group that lost its data, and that group may have committed the transaction. */
static void commit_session_gone(struct commit *c, const struct tx_error *e)
{
    c->code = err_set(&c->error, TX_EINDOUBT,
                      "an operator has to find out the outcome of %s, whose branches stay prepared: %s",
                      c->txn->text, e->msg);
    commit_enter(c, PHASE_OVER);
}

/* No decision arrived. If no coordinator can have taken the request, nobody can have decided to commit, so the
 * transaction is rolled back. If a request that also waited for the branches timed out, asks for the decision
 * alone. Otherwise the outcome is in doubt, and the client keeps asking in the background: perhaps no
 * coordinator has heard of this transaction, and then nobody else would ever decide it. */
static void commit_undecided(struct commit *c, int rc, const struct tx_error *e)
{
    if (!c->asked) {
        c->code = err_set(&c->error, TX_EROLLBACK, "rolled back: %s", e->msg);
        c->cause = cause_of_code(rc);
        commit_enter(c, PHASE_ROLLBACK);
    } else if (rc == TX_ESESSION) {
        commit_session_gone(c, e);
    } else if (rc != TX_ETIMEOUT || c->wait != WAIT_COMPLETED || clock_now_ms() >= c->deadline_ms ||
               commit_ask(c, VERDICT_COMMIT, WAIT_DECIDED, false, c->deadline_ms, NULL) != TX_OK) {
        if (c->proposed == VERDICT_COMMIT)
            commit_keep_resending(c, VERDICT_COMMIT);
        c->code =
            err_set(&c->error, TX_EINDOUBT, "the outcome of %s is not known yet, look it up by this id: %s",
                    c->txn->text, e->msg);
        commit_enter(c, rc == TX_ETIMEOUT && commit_remote(c) > 0 ? PHASE_EXPLAIN : PHASE_OVER);
    }
}

/* PHASE_EXPLAIN */

/* Looks up the outcome, to find out who caused the timeout. A commit waits for the agents' votes, but a look-up
 * does not. So if the coordinator answers the look-up, an agent is late. */
void commit_enter_explain(struct commit *c)
{
    struct wire_message m = {.type = WIRE_OUTCOME, .outcome = {c->txn->id}};

    c->calling =
        rpc_start(&c->rpc, c->txn->client->rpcs, c->txn->waiter, &m, NULL, c->deadline_ms, NULL) == TX_OK;
}

static void commit_blame_agents(struct commit *c)
{
    char names[128] = "";
    size_t n = 0;

    for (size_t i = 0; i < c->txn->n_branches && n < sizeof names; i++) {
        const struct txn_branch *b = commit_get_branch(c, i);

        if (b->kind == BRANCH_REMOTE)
            n += (size_t)snprintf(names + n, sizeof names - n, "%s%s", n > 0 ? " or " : "", b->resource);
    }
    err_set(&c->error, TX_EINDOUBT,
            "the outcome of %s is not known yet, look it up by this id: no answer from the agent of %s within "
            "%u ms, see the commit timeout",
            c->txn->text, names, (unsigned)c->txn->client->commit_timeout_ms);
}

bool commit_step_explain(struct commit *c)
{
    const struct wire_message *reply;

    if (c->calling && !rpc_step(&c->rpc))
        return false;
    if (c->calling && rpc_result(&c->rpc, &reply, NULL) == TX_OK)
        commit_blame_agents(c);
    if (c->calling)
        rpc_end(&c->rpc);
    c->calling = false;
    commit_enter(c, PHASE_OVER);
    return true;
}

void commit_apply_answer(struct commit *c, int rc, const char *reason, const struct tx_error *e)
{
    char why[TEXT_LIMIT + 32];

    if (rc != TX_OK) {
        commit_undecided(c, rc, e);
    } else if (c->verdict == VERDICT_COMMIT) {
        commit_enter(c, PHASE_CARRY_OUT);
    } else {
        if (c->code == TX_OK)
            c->cause = txn_fit_cause(c->txn, c->abort_cause);
        snprintf(why, sizeof why, "rolled back: %s", reason);
        commit_fail(c, TX_EROLLBACK, why);
        commit_enter(c, PHASE_ROLLBACK);
    }
}

bool commit_step_decide(struct commit *c)
{
    char reason[TEXT_LIMIT + 1];
    struct tx_error e;
    int rc;

    if (!rpc_step(&c->rpc))
        return false;
    rc = commit_answer(c, reason, &e);
    if (rc == TX_OK && c->verdict == VERDICT_COMMIT)
        crash_point(CRASH_CLIENT_DECIDED);
    commit_apply_answer(c, rc, reason, &e);
    return true;
}

/* PHASE_CARRY_OUT and PHASE_AWAIT */

/* Commits a prepared branch, or leaves it to the agents if the caller does not wait for it. But it always
 * commits a branch that only its own database session can finish (MariaDB). */
static void commit_carry_out(struct commit *c, struct txn_branch *b)
{
    if (c->when == TXN_DECISION_LOGGED && !branch_is_attached(b))
        b->state = BRANCH_LEFT;
    else
        commit_start(c, b, OP_COMMIT_PREPARED);
}

/* Leaves the remaining branches to the leader, which keeps their order. */
static void commit_leave_rest(struct commit *c)
{
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        struct txn_branch *b = commit_get_branch(c, i);

        if (b->state != BRANCH_PREPARED)
            continue;
        if (branch_is_attached(b))
            b->driver->leave(b);
        b->state = BRANCH_LEFT;
    }
}

/* Commits the direct branches of the next rank.
 *
 * If the leader is waiting for the direct branches, the client asks for completion only in PHASE_AWAIT, so that
 * this request can also report them as finished. Unlike WIRE_RESOLVED, that request is resent, also to a new
 * leader. */
void commit_enter_carry_out(struct commit *c)
{
    enum branch_rank rank = commit_next_rank(c);
    bool skips_pooled = commit_is_attached(c, rank), has_more = false;

    if (commit_must_yield(c)) {
        commit_enter(c, PHASE_YIELD);
        return;
    }
    if (commit_is_behind_agents(c, rank)) {
        commit_leave_rest(c);
        return;
    }
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        struct txn_branch *b = commit_get_branch(c, i);

        if (b->state == BRANCH_PREPARED && commit_rank(b) == rank && !(b->is_pooled && skips_pooled))
            commit_carry_out(c, b);
        else
            has_more |= b->state == BRANCH_PREPARED;
    }
    if (has_more || c->when == TXN_DECISION_LOGGED)
        return;
    if (commit_remote(c) > 0 && !c->completed && !c->report_at_once)
        (void)commit_ask(c, VERDICT_COMMIT, WAIT_COMPLETED, false, c->deadline_ms, NULL);
}

bool commit_step_carry_out(struct commit *c)
{
    bool left = commit_count(c, BRANCH_DIRECT, BRANCH_LEFT) > 0;

    if (commit_count(c, BRANCH_DIRECT, BRANCH_PREPARED) > 0) {
        commit_enter(c, PHASE_CARRY_OUT);
        return true;
    }
    if (c->when == TXN_DECISION_LOGGED) {
        commit_enter(c, PHASE_OVER);
        return true;
    }
    if (!left)
        crash_point(CRASH_CLIENT_ALL_COMMITTED);
    if (!left && (c->completed || commit_remote(c) == 0))
        commit_enter(c, PHASE_OVER);
    else
        commit_enter(c, PHASE_AWAIT);
    return true;
}

/* Starts waiting for the agents to finish their branches. Keeps the call that PHASE_CARRY_OUT began, unless
 * agents must now finish direct branches too. */
void commit_enter_await(struct commit *c)
{
    bool left = commit_count(c, BRANCH_DIRECT, BRANCH_LEFT) > 0;

    c->again_ms = 0;
    if (c->calling && !left)
        return;
    if (c->calling)
        commit_asked(c, TX_ETIMEOUT);
    if (!left && c->n_committed > 0)
        session_resolved(&c->txn->client->session, &c->txn->id);
    (void)commit_ask(c, VERDICT_COMMIT, WAIT_COMPLETED, left, c->deadline_ms, NULL);
}

/* Reports TX_ETIMEOUT: the transaction is committed, but a branch is unfinished, because time ran out or a
 * restored group has lost the decision. */
static void commit_unfinished(struct commit *c, int rc)
{
    const char *resource = "another resource";
    bool left = commit_count(c, BRANCH_DIRECT, BRANCH_LEFT) > 0;

    for (size_t i = 0; i < c->txn->n_branches; i++) {
        const struct txn_branch *b = commit_get_branch(c, i);

        if (left ? b->state == BRANCH_LEFT : b->kind == BRANCH_REMOTE)
            resource = b->resource;
    }
    c->code =
        err_set(&c->error, TX_ETIMEOUT, "committed; the branch on %s is not finished yet, %s", resource,
                rc == TX_ESESSION ? "and the coordinators' data was restored from before that: an operator "
                                    "finishes it, see txadmin resolve"
                                  : "its agent will finish it");
    commit_enter(c, PHASE_OVER);
}

static void commit_answered(struct commit *c)
{
    char reason[TEXT_LIMIT + 1];
    struct tx_error e;
    int rc = commit_answer(c, reason, &e);

    if (rc == TX_OK && c->completed)
        commit_enter(c, PHASE_OVER);
    else if (clock_now_ms() < c->deadline_ms && (rc == TX_OK || rpc_is_unanswered(rc)))
        c->again_ms = clock_now_ms() + AWAIT_PAUSE_MS;
    else
        commit_unfinished(c, rc);
}

bool commit_step_await(struct commit *c)
{
    if (c->calling && rpc_step(&c->rpc))
        commit_answered(c);
    else if (!c->calling && c->again_ms == 0)
        commit_unfinished(c, TX_ETIMEOUT); /* sending the request failed */
    else if (!c->calling && clock_now_ms() >= c->again_ms)
        commit_enter_await(c);
    else
        return false;
    return true;
}
