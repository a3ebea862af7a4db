/* commit_decide: asks the coordinator for the decision, and does phase two of a commit. See commit.h. */
#include <stdio.h>

#include "libtx/shared/util/crash_point.h"
#include "libtx/txn/commit_internal.h"

enum {
    /* The end of the commit timeout that is reserved for asking only for the decision, in case the remote
     * branches are slow to finish. */
    DECIDED_MS = 1000,
    AWAIT_PAUSE_MS = 100,
};

/* asking the coordinator */

/* Returns whether a direct branch is or was prepared, or may be. */
static bool finish_was_prepared(const struct txn_branch *b)
{
    return b->kind == BRANCH_DIRECT && (b->state == BRANCH_PREPARED || b->state == BRANCH_UNKNOWN ||
                                        b->state == BRANCH_COMMITTED || b->state == BRANCH_LEFT);
}

/* Returns the branch's proof, or NULL if it has none or its vote was lost. A branch whose vote was lost may
 * never have been prepared, so after a crash its xid may belong to another transaction. */
static const char *finish_proof(const struct txn_branch *b)
{
    return b->state == BRANCH_UNKNOWN || *b->proof == '\0' ? NULL : b->proof;
}

/* Lists the branches for a request to the coordinator. A request to stage lists all branches, which are about
 * to be prepared, and the sessions that work in them. A request to abort lists the direct branches that may be
 * prepared, and the remote ones with `rollback_pending` set. The client has already asked the agents of the
 * other remote branches, and an agent rolls back a branch that it hears nothing about. */
static size_t finish_refs(const struct finish *f, enum verdict verdict, struct branch_ref *refs)
{
    bool stage = verdict == VERDICT_STAGED;
    size_t n = 0;

    for (size_t i = 0; i < f->txn->n_branches; i++) {
        const struct txn_branch *b = finish_branch(f, i);

        if (!stage && !finish_was_prepared(b) && !b->rollback_pending &&
            (b->kind == BRANCH_DIRECT || verdict == VERDICT_ABORT))
            continue;
        refs[n++] = (struct branch_ref){
            b->number, b->kind, b->resource, stage ? b->session : finish_proof(b), b->agent, b->early_vote};
    }
    return n;
}

void finish_request(struct finish *f, enum verdict verdict, enum wire_wait wait, bool agents_finish,
                    struct branch_ref *refs, struct wire_message *m)
{
    *m = (struct wire_message){.type = WIRE_DECIDE};
    m->decide.id = f->txn->id;
    m->decide.label = f->txn->label.text;
    m->decide.verdict = (uint8_t)verdict;
    m->decide.wait = (uint8_t)wait;
    m->decide.agents_finish = agents_finish;
    m->decide.n_branches = finish_refs(f, verdict, refs);
    m->decide.branches = refs;
}

int finish_ask(struct finish *f, enum verdict verdict, enum wire_wait wait, bool agents_finish,
               uint64_t deadline_ms, struct tx_error *e)
{
    struct app_session *s = &f->txn->client->session;
    struct branch_ref refs[BRANCH_LIMIT];
    struct wire_message m;
    int rc;

    finish_request(f, verdict, wait, agents_finish, refs, &m);
    f->proposed = verdict;
    f->wait = wait;
    session_acks_take(s, f->txn->id.session, &f->acks, &m.decide.acks);
    rc = call_start(&f->call, s->calls, f->txn->waiter, &m, NULL, WIRE_DECIDED, deadline_ms, e);
    f->calling = rc == TX_OK;
    if (rc != TX_OK)
        session_acks_missed(s, &f->acks);
    return rc;
}

/* Returns whether a coordinator may have accepted the request. ◆ A group that answers TX_ESESSION has not. But
 * it may have been restored from a backup, so the group from before the restore may have accepted an earlier
 * attempt. */
static bool finish_was_taken(const struct finish *f, int rc)
{
    return rc == TX_ESESSION ? f->call.sent_before : f->call.sent;
}

void finish_asked(struct finish *f, int rc)
{
    struct app_session *s = &f->txn->client->session;

    call_end(&f->call);
    f->asked |= finish_was_taken(f, rc);
    f->calling = false;
    if (rc == TX_OK)
        session_acks_delivered(s, &f->acks);
    else
        session_acks_missed(s, &f->acks);
    if (rc == TX_ESESSION)
        session_lost(s, f->txn->id.session);
}

int finish_answer(struct finish *f, char *reason, struct tx_error *e)
{
    const struct wire_message *reply;
    int rc = call_result(&f->call, &reply, e);

    if (rc == TX_OK && reply->decided.verdict == VERDICT_STAGED && f->proposed != VERDICT_STAGED)
        rc = err_set(e, TX_EPROTO, "the coordinator answered \"staged\" to a decision");
    if (rc == TX_OK) {
        f->verdict = (enum verdict)reply->decided.verdict;
        f->completed = reply->decided.completed;
        f->report_at_once = reply->decided.report_at_once;
        if (reply->decided.heuristic > f->heuristic)
            f->heuristic = (enum heuristic)reply->decided.heuristic;
        snprintf(reason, TEXT_LIMIT + 1, "%s",
                 reply->decided.reason != NULL ? reply->decided.reason : "the coordinator's decision");
    }
    finish_asked(f, rc);
    return rc;
}

void finish_keep_resending(struct finish *f, enum verdict verdict)
{
    struct branch_ref refs[BRANCH_LIMIT];
    struct wire_message m;

    finish_request(f, verdict, WAIT_DECIDED, true, refs, &m);
    resends_add(&f->txn->client->session.resends, &m);
}

/* PHASE_DECIDE */

/* Asks the coordinator to commit. If there are direct branches, the request waits only for the decision,
 * because this client commits them. Otherwise one request can return both decision and completion. */
void finish_enter_decide(struct finish *f)
{
    bool direct = finish_count(f, BRANCH_DIRECT, BRANCH_PREPARED) > 0;
    bool logged = f->when == TXN_DECISION_LOGGED;
    enum wire_wait wait = direct || logged ? WAIT_DECIDED : WAIT_COMPLETED;
    uint64_t deadline_ms = f->deadline_ms;
    struct tx_error e;
    int rc;

    crash_point(CRASH_CLIENT_ALL_PREPARED);
    if (wait == WAIT_COMPLETED && deadline_ms > call_now_ms() + 2 * DECIDED_MS)
        deadline_ms -= DECIDED_MS;
    if (!direct && f->txn->lock_requests == 0) /* batching would delay lock release */
        calls_expect_decision(f->txn->client->calls, f->txn->waiter);
    rc = finish_ask(f, VERDICT_COMMIT, wait, logged, deadline_ms, &e);
    if (rc == TX_OK)
        crash_point(CRASH_CLIENT_COMMIT_SENT);
    else
        finish_apply_answer(f, rc, NULL, &e);
}

/* The coordinator does not know the session. (For a session that merely expired it would have answered ABORT.)
 * So the session belongs to a group that lost its data, and that group may have committed the transaction. */
static void finish_session_gone(struct finish *f, const struct tx_error *e)
{
    f->code = err_set(&f->error, TX_EINDOUBT,
                      "an operator has to find out the outcome of %s, whose branches stay prepared: %s",
                      f->txn->text, e->msg);
    finish_enter(f, PHASE_OVER);
}

/* No decision arrived. If no coordinator can have taken the request, nobody can have decided to commit, so the
 * transaction is rolled back. If a request that also waited for the branches timed out, asks for the decision
 * alone. Otherwise the outcome is in doubt, and the client keeps asking in the background: perhaps no
 * coordinator has heard of this transaction, and then nobody else would ever decide it. */
static void finish_undecided(struct finish *f, int rc, const struct tx_error *e)
{
    if (!f->asked) {
        f->code = err_set(&f->error, TX_EROLLBACK, "rolled back: %s", e->msg);
        finish_enter(f, PHASE_ROLLBACK);
    } else if (rc == TX_ESESSION) {
        finish_session_gone(f, e);
    } else if (rc != TX_ETIMEOUT || f->wait != WAIT_COMPLETED || call_now_ms() >= f->deadline_ms ||
               finish_ask(f, VERDICT_COMMIT, WAIT_DECIDED, false, f->deadline_ms, NULL) != TX_OK) {
        if (f->proposed == VERDICT_COMMIT)
            finish_keep_resending(f, VERDICT_COMMIT);
        f->code =
            err_set(&f->error, TX_EINDOUBT, "the outcome of %s is not known yet, ask tx_client_outcome(): %s",
                    f->txn->text, e->msg);
        finish_enter(f, rc == TX_ETIMEOUT && finish_remote(f) > 0 ? PHASE_EXPLAIN : PHASE_OVER);
    }
}

/* PHASE_EXPLAIN */

/* Asks for the outcome, to find out who caused the timeout. A coordinator answers this question at once, but a
 * commit only after the agents have prepared. So an answer now means that an agent is late. */
void finish_enter_explain(struct finish *f)
{
    struct wire_message m = {.type = WIRE_OUTCOME, .outcome = {f->txn->id}};

    f->calling = call_start(&f->call, f->txn->client->calls, f->txn->waiter, &m, NULL, WIRE_OUTCOME_IS,
                            f->deadline_ms, NULL) == TX_OK;
}

static void finish_blame_agents(struct finish *f)
{
    char names[128] = "";
    size_t n = 0;

    for (size_t i = 0; i < f->txn->n_branches && n < sizeof names; i++) {
        const struct txn_branch *b = finish_branch(f, i);

        if (b->kind == BRANCH_REMOTE)
            n += (size_t)snprintf(names + n, sizeof names - n, "%s%s", n > 0 ? " or " : "", b->resource);
    }
    err_set(
        &f->error, TX_EINDOUBT,
        "the outcome of %s is not known yet, ask tx_client_outcome(): no answer from the agent of %s within "
        "%u ms, see commit_timeout_ms",
        f->txn->text, names, (unsigned)f->txn->client->commit_timeout_ms);
}

bool finish_step_explain(struct finish *f)
{
    const struct wire_message *reply;

    if (f->calling && !call_step(&f->call))
        return false;
    if (f->calling && call_result(&f->call, &reply, NULL) == TX_OK)
        finish_blame_agents(f);
    if (f->calling)
        call_end(&f->call);
    f->calling = false;
    finish_enter(f, PHASE_OVER);
    return true;
}

void finish_apply_answer(struct finish *f, int rc, const char *reason, const struct tx_error *e)
{
    char why[TEXT_LIMIT + 32];

    if (rc != TX_OK) {
        finish_undecided(f, rc, e);
    } else if (f->verdict == VERDICT_COMMIT) {
        finish_enter(f, PHASE_CARRY_OUT);
    } else {
        snprintf(why, sizeof why, "rolled back: %s", reason);
        finish_fail(f, TX_EROLLBACK, why);
        finish_enter(f, PHASE_ROLLBACK);
    }
}

bool finish_step_decide(struct finish *f)
{
    char reason[TEXT_LIMIT + 1];
    struct tx_error e;
    int rc;

    if (!call_step(&f->call))
        return false;
    rc = finish_answer(f, reason, &e);
    if (rc == TX_OK && f->verdict == VERDICT_COMMIT)
        crash_point(CRASH_CLIENT_DECIDED);
    finish_apply_answer(f, rc, reason, &e);
    return true;
}

/* PHASE_CARRY_OUT and PHASE_AWAIT */

/* Commits a prepared branch, or leaves it to the agents if the caller does not wait for it. But it always
 * commits a branch that only its own database session can finish (MariaDB). */
static void finish_carry_out(struct finish *f, struct txn_branch *b)
{
    if (f->when == TXN_DECISION_LOGGED && b->driver->leave == NULL)
        b->state = BRANCH_LEFT;
    else
        finish_start(f, b, OP_COMMIT_PREPARED);
}

void finish_enter_carry_out(struct finish *f)
{
    for (size_t i = 0; i < f->txn->n_branches; i++) {
        if (finish_branch(f, i)->state == BRANCH_PREPARED)
            finish_carry_out(f, finish_branch(f, i));
    }
    if (f->when == TXN_DECISION_LOGGED)
        return;
    if (finish_remote(f) > 0 && !f->completed)
        (void)finish_ask(f, VERDICT_COMMIT, WAIT_COMPLETED, false, f->deadline_ms, NULL);
}

bool finish_step_carry_out(struct finish *f)
{
    bool left = finish_count(f, BRANCH_DIRECT, BRANCH_LEFT) > 0;

    if (f->when == TXN_DECISION_LOGGED) {
        finish_enter(f, PHASE_OVER);
        return true;
    }
    if (!left)
        crash_point(CRASH_CLIENT_ALL_COMMITTED);
    if (!left && (f->completed || finish_remote(f) == 0))
        finish_enter(f, PHASE_OVER);
    else
        finish_enter(f, PHASE_AWAIT);
    return true;
}

/* Starts waiting for the agents to finish their branches. Keeps the call that PHASE_CARRY_OUT began, unless
 * agents must now finish direct branches too. */
void finish_enter_await(struct finish *f)
{
    bool left = finish_count(f, BRANCH_DIRECT, BRANCH_LEFT) > 0;

    f->again_ms = 0;
    if (f->calling && !left)
        return;
    if (f->calling)
        finish_asked(f, TX_ETIMEOUT);
    (void)finish_ask(f, VERDICT_COMMIT, WAIT_COMPLETED, left, f->deadline_ms, NULL);
}

/* Reports TX_ETIMEOUT: the transaction is committed, but a branch is unfinished, because time ran out or a
 * restored group has lost the decision. */
static void finish_unfinished(struct finish *f, int rc)
{
    const char *resource = "another resource";

    for (size_t i = 0; i < f->txn->n_branches; i++) {
        const struct txn_branch *b = finish_branch(f, i);

        if (b->state == BRANCH_LEFT || b->kind == BRANCH_REMOTE)
            resource = b->resource;
    }
    f->code =
        err_set(&f->error, TX_ETIMEOUT, "committed; the branch on %s is not finished yet, %s", resource,
                rc == TX_ESESSION ? "and the coordinators' data was restored from before that: an operator "
                                    "finishes it, see txadmin resolve"
                                  : "its agent will finish it");
    finish_enter(f, PHASE_OVER);
}

static void finish_answered(struct finish *f)
{
    char reason[TEXT_LIMIT + 1];
    struct tx_error e;
    int rc = finish_answer(f, reason, &e);

    if (rc == TX_OK && f->completed)
        finish_enter(f, PHASE_OVER);
    else if (call_now_ms() < f->deadline_ms && (rc == TX_OK || call_is_unanswered(rc)))
        f->again_ms = call_now_ms() + AWAIT_PAUSE_MS;
    else
        finish_unfinished(f, rc);
}

bool finish_step_await(struct finish *f)
{
    if (f->calling && call_step(&f->call))
        finish_answered(f);
    else if (!f->calling && f->again_ms == 0)
        finish_unfinished(f, TX_ETIMEOUT); /* the request could not even be sent */
    else if (!f->calling && call_now_ms() >= f->again_ms)
        finish_enter_await(f);
    else
        return false;
    return true;
}
