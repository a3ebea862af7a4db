/* commit_prepare: phase one. It finds out which branches wrote, collects their votes, and commits a single
 * writer in one phase. See commit.h. */
#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "libtx/shared/util/crash_point.h"
#include "libtx/txn/commit/commit_internal.h"
#include "libtx/txn/commit/parallel_commit.h"
#include "libtx/txn/commit/service_vote.h"
#include "libtx/txn/commit/vote_rules.h"
#include "libtx/txn/core/time_limit.h"
#include "libtx/txn/requests/identify.h"
#include "libtx/txn/requests/refusals.h"

enum { SLOW_MS = 100 }; /* in a faster service, PHASE_CALLER is not worth its round trip */

/* PHASE_IDENTIFY. It asks about one resource, and then the commit begins again. */

static void commit_ask_identity(struct commit *c)
{
    uint64_t deadline_ms = txn_limit_wait(c->txn, clock_now_ms() + IDENTIFY_WAIT_MS);

    c->deadline_ms = MAX(c->deadline_ms, deadline_ms);
    c->identifying->is_identified = true;
    (void)identify_start(&c->rpc, c->txn->client, c->txn->waiter, c->identifying->resource, deadline_ms);
}

/* Returns false while the request of commit_ask_identity() is open. */
static bool commit_take_identity(struct commit *c)
{
    if (c->identifying == NULL)
        return true;
    if (rpc_is_open(&c->rpc) && !rpc_step(&c->rpc))
        return false;
    if (rpc_is_open(&c->rpc))
        c->identifying->is_drained =
            identify_take(&c->rpc, c->txn->client, c->identifying->resource, &c->identifying->served);
    c->identifying = NULL;
    return true;
}

void commit_enter_identify(struct commit *c)
{
    commit_ask_identity(c);
}

bool commit_step_identify(struct commit *c)
{
    if (!commit_take_identity(c))
        return false;
    commit_begin(c);
    return true;
}

/* PHASE_CALLER. It asks the leader whether the caller still waits, because requests that have queued for a row
 * would otherwise each prepare in vain. Without a reply the service prepares anyway. */

static bool commit_is_slow_service(const struct txn *t)
{
    return t->join != NULL && !t->join->has_asked && t->n_branches > 0 &&
           clock_now_ms() - t->begun_ms >= SLOW_MS;
}

void commit_enter_caller(struct commit *c)
{
    const struct wire_message m = {.type = WIRE_VOTING, .voting = {.id = c->txn->local_id, .root = c->txn->id}};

    c->txn->join->has_asked = true;
    (void)rpc_start(&c->rpc, c->txn->client->rpcs, c->txn->waiter, &m, NULL, c->deadline_ms, NULL);
}

bool commit_step_caller(struct commit *c)
{
    static const struct tx_error gone = {TX_EROLLBACK, "the caller's transaction is over"};
    const struct wire_message *reply;

    if (rpc_is_open(&c->rpc) && !rpc_step(&c->rpc))
        return false;
    if (rpc_is_open(&c->rpc) && rpc_result(&c->rpc, &reply, NULL) == TX_OK &&
        reply->outcome_is.outcome != TX_OUTCOME_PENDING)
        txn_fail_with(c->txn, &gone, cause_of_code(TX_ETIMEOUT));
    rpc_end(&c->rpc);
    commit_begin(c);
    return true;
}

/* PHASE_CHECK. An application, its driver or its connection pool may have ended a branch by itself. So this
 * phase comes before anything is prepared, committed or rolled back. */

static bool commit_is_in_branch(struct txn_branch *b)
{
    return b->driver->in_branch == NULL || b->driver->in_branch(b);
}

static void commit_after_check(struct commit *c)
{
    commit_advance(c, c->commits ? EVENT_COMMIT_WANTED : EVENT_ROLLBACK_WANTED);
}

void commit_begin(struct commit *c)
{
    bool may_commit = c->commits && c->txn->failure.code == TX_OK && !txn_is_past_deadline(c->txn);

    if (may_commit && (c->identifying = identify_find_due(c->txn)) != NULL) {
        commit_advance(c, EVENT_IDENTITY_DUE);
        return;
    }
    if (may_commit && commit_is_slow_service(c->txn)) {
        commit_advance(c, EVENT_SLOW_SERVICE);
        return;
    }
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        if (!commit_is_in_branch(commit_get_branch(c, i))) {
            commit_advance(c, EVENT_CHECK_DUE);
            return;
        }
    }
    commit_after_check(c);
}

void commit_enter_check(struct commit *c)
{
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        if (!commit_is_in_branch(commit_get_branch(c, i)))
            commit_start(c, commit_get_branch(c, i), OP_CHECK);
    }
}

bool commit_step_check(struct commit *c)
{
    commit_after_check(c);
    return true;
}

/* PHASE_VOTE */

static void commit_repeat_failure(struct commit *c)
{
    c->code = err_set(&c->error, TX_EROLLBACK, "rolled back: %s", c->txn->failure.msg);
    c->cause = c->txn->failure_cause;
}

/* Fails a transaction that is cut off from the group. It blames no resource, because a binding would then
 * discard a healthy connection. */
static void commit_refuse_for_outage(struct commit *c, const char *what)
{
    struct tx_error e;

    c->cause = cause_of_code(txn_refuse_for_outage(c->txn, what, &e));
    c->code = err_set(&c->error, TX_EROLLBACK, "rolled back: %s", e.msg);
}

/* Checks everything that can be checked without a message. If a branch cannot take part, the transaction is
 * rolled back. */
static bool commit_ready(struct commit *c)
{
    struct txn *t = c->txn;

    if (txn_is_expired(t)) {
        c->cause = txn_time_out(t, "", &c->error);
        c->code = TX_EROLLBACK;
    } else if (t->join != NULL && clock_now_ms() > t->join->until_ms) {
        const char *outage = tx_explain_timeout(t->client, (unsigned)(clock_now_ms() - t->begun_ms));

        c->code = err_set(&c->error, TX_EROLLBACK, "rolled back: the caller's transaction has timed out; %s",
                          outage != NULL ? outage : "shorten it, or raise its timeout");
    }
    if (t->unenlisted.error.code != TX_OK && txn_find_branch(t, t->unenlisted.resource) == NULL)
        txn_fail_with(t, &t->unenlisted.error, t->unenlisted.cause);
    if (t->failure.code != TX_OK)
        commit_repeat_failure(c);
    if (open_txns_victim(&t->listed) != NULL)
        commit_fail(c, TX_EROLLBACK, open_txns_victim(&t->listed));
    for (size_t i = 0; i < t->n_branches; i++) {
        struct txn_branch *b = t->branches[i];

        if (b->state == BRANCH_ACTIVE && b->driver->ready(b))
            continue;
        commit_fail_branch(c, b);
    }
    return c->code == TX_OK;
}

/* Lets other threads wait for this one's request for the decision, if several branches are about to prepare.
 * Batching would delay the release of named locks, and a joined transaction sends no request. */
static void commit_announce_decision(const struct commit *c, size_t writers)
{
    struct txn *t = c->txn;

    if (writers > 1 && commit_remote(c) == 0 && t->lock_requests == 0 && t->join == NULL && !txn_is_cut_off(t))
        rpcs_expect_decision(t->client->rpcs, t->waiter);
}

static enum branch_op commit_choose_first_op(const struct txn *t, struct txn_branch *b)
{
    bool may_skip = txn_is_lone(t) && !commit_has_written(b) && b->driver->expects_reader != NULL;

    return may_skip && b->driver->expects_reader(b) ? OP_COMMIT_READ_ONLY : OP_ASK;
}

/* Starts the vote of each direct branch. Known or expected writers skip OP_ASK and prepare at once, which saves
 * a round trip. A branch that may be the only writer is still asked, because it could commit in one phase. A
 * guess alone never leads to two-phase commit, because PREPARE can fail in cases in which COMMIT would
 * succeed. */
static void commit_begin_vote(struct commit *c)
{
    struct txn *t = c->txn;
    size_t writers = 0, known = 0;
    bool prepares_at_once;

    for (size_t i = 0; i < t->n_branches; i++) {
        writers += commit_writes(c, t->branches[i]);
        known += commit_has_written(t->branches[i]);
    }
    prepares_at_once =
        (known > 1 || t->logged || commit_remote(c) > 0) && !refusals_concern(t) && !txn_is_cut_off(t);
    commit_announce_decision(c, writers);
    for (size_t i = 0; i < t->n_branches; i++) {
        struct txn_branch *b = t->branches[i];

        if (b->kind == BRANCH_DIRECT)
            commit_start(c, b,
                         prepares_at_once && commit_writes(c, b) ? OP_PREPARE : commit_choose_first_op(t, b));
    }
}

void commit_enter_vote(struct commit *c)
{
    if (!commit_ready(c)) {
        commit_advance(c, EVENT_REFUSED);
        return;
    }
    crash_point(CRASH_CLIENT_BEFORE_PREPARE);
    if (commit_can_stage(c))
        commit_advance(c, EVENT_CAN_STAGE);
    else
        commit_begin_vote(c);
}

/* Returns the first branch that voted no or whose vote was lost; NULL: all voted yes. */
static struct txn_branch *commit_failed_vote(const struct commit *c)
{
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        struct txn_branch *b = commit_get_branch(c, i);

        if (b->state == BRANCH_REFUSED || b->state == BRANCH_UNKNOWN || b->state == BRANCH_ROLLED_BACK)
            return b;
    }
    return NULL;
}

/* Returns whether PostgreSQL has refused to prepare `no` what it would commit in one phase, and only presumed
 * writers have made two phases necessary. */
static bool commit_has_presumed_too_much(const struct commit *c, const struct txn_branch *no)
{
    size_t presumed = 0;

    if (strcmp(no->detail.sqlstate, "0A000") != 0 && strcmp(no->detail.sqlstate, "55000") != 0)
        return false;
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        struct txn_branch *b = commit_get_branch(c, i);

        if (b != no && commit_has_written(b) && !b->is_presumed)
            return false;
        presumed += b->is_presumed;
    }
    return presumed > 0 && !c->txn->logged && commit_remote(c) == 0;
}

/* Fails the commit for a branch's vote. If a presumption is to blame, the client makes none from now on, so
 * that a retry can succeed. */
static void commit_fail_vote(struct commit *c, struct txn_branch *no)
{
    if (commit_has_presumed_too_much(c, no)) {
        const struct tx_error refusal = no->cause;

        err_set(&no->cause, refusal.code, "retry if only one branch has changed rows: %s", refusal.msg);
        c->txn->client->counts_writes = true;
        no->detail.is_temporary = 1;
    }
    commit_fail_branch(c, no);
}

/* Returns a branch whose connection leads to a different database than its resource's agent serves, or NULL. */
static struct txn_branch *commit_find_wrong_database(const struct commit *c)
{
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        if (commit_get_branch(c, i)->state == BRANCH_PREPARED &&
            identify_branch_mismatch(commit_get_branch(c, i)))
            return commit_get_branch(c, i);
    }
    return NULL;
}

/* Returns a branch that the leader would refuse because of a drain, or NULL. The leader never hears of a
 * reader.
 */
static struct txn_branch *commit_find_drained(const struct commit *c)
{
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        struct txn_branch *b = commit_get_branch(c, i);

        if (b->is_drained && (b->state == BRANCH_WRITER || b->kind == BRANCH_REMOTE))
            return b;
    }
    return NULL;
}

static void commit_refuse_drained(struct commit *c)
{
    const char *resource = commit_find_drained(c)->resource;

    c->code = err_set(&c->error, TX_EROLLBACK, "rolled back: " DRAIN_REFUSAL_TEXT, resource, resource);
    c->cause = cause_blame(cause_of_code(TX_EUNREACHABLE), resource);
}

static void commit_prepare_writers(struct commit *c, size_t writers)
{
    commit_announce_decision(c, writers);
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        if (commit_get_branch(c, i)->state == BRANCH_WRITER)
            commit_start(c, commit_get_branch(c, i), OP_PREPARE);
    }
}

/* Sets *culprit to the branch that has voted no or is in the wrong database, or to NULL. Compares databases
 * only if no branch has voted no, because a mismatch overwrites the branch's error. */
static struct vote_facts commit_gather_facts(struct commit *c, struct txn_branch **culprit)
{
    const struct txn *t = c->txn;
    size_t writers = commit_count(c, BRANCH_DIRECT, BRANCH_WRITER);
    struct txn_branch *no = commit_failed_vote(c);
    struct txn_branch *wrong = no == NULL && writers == 0 ? commit_find_wrong_database(c) : NULL;

    *culprit = no != NULL ? no : wrong;
    return (struct vote_facts){
        .writers = writers,
        .prepared = commit_count(c, BRANCH_DIRECT, BRANCH_PREPARED),
        .remote = commit_remote(c),
        .has_failed = t->failure.code != TX_OK,
        .has_no = no != NULL,
        .has_wrong_database = wrong != NULL,
        .is_identified = wrong != NULL && wrong->is_identified,
        .has_locks = t->lock_requests > 0,
        .needs_log = t->logged,
        .lacks_session = c->decision == DECISION_IMPOSSIBLE,
        .is_failing = rpcs_is_failing(t->client->rpcs),
        .is_service = t->join != NULL,
        .is_too_long = t->join != NULL && writers == 0 && service_vote_is_too_long(c),
        .has_drained = commit_find_drained(c) != NULL,
        .can_stage = no == NULL && writers > 1 && commit_can_stage(c),
    };
}

/* Names the reason why a commit needs the group. */
static const char *commit_name_need(const struct vote_facts *f)
{
    if (f->is_service)
        return "a service's vote";
    if (f->has_locks)
        return "a named lock";
    if (f->remote > 0)
        return "the commit of a remote branch";
    return f->writers + f->prepared > 1 ? "a write to a second database" : "reading the transaction's id";
}

bool commit_step_vote(struct commit *c)
{
    struct txn_branch *culprit;
    struct vote_facts facts;
    struct vote_step step;

    if (!commit_take_identity(c))
        return false;
    facts = commit_gather_facts(c, &culprit);
    step = vote_rules_apply(&facts);
    switch (step.action) {
    case VOTE_ADVANCE:
        assert(step.event != EVENT_PREPARED || commit_count(c, BRANCH_DIRECT, BRANCH_ACTIVE) == 0);
        break;
    case VOTE_ASK_IDENTITY:
        assert(culprit != NULL);
        c->identifying = culprit;
        commit_ask_identity(c);
        break;
    case VOTE_PREPARE_WRITERS:
        commit_prepare_writers(c, facts.writers);
        break;
    case VOTE_REFUSE_FAILED:
        commit_repeat_failure(c);
        break;
    case VOTE_REFUSE_BRANCH:
        assert(culprit != NULL);
        commit_fail_vote(c, culprit);
        break;
    case VOTE_REFUSE_OUTAGE:
        commit_refuse_for_outage(c, commit_name_need(&facts));
        break;
    case VOTE_REFUSE_TOO_LONG:
        service_vote_refuse(c);
        break;
    case VOTE_REFUSE_DRAINED:
        commit_refuse_drained(c);
        break;
    }
    if (step.event != EVENT_NONE)
        commit_advance(c, step.event);
    return true;
}

/* PHASE_SINGLE */

static struct txn_branch *commit_single(const struct commit *c)
{
    size_t i = 0;

    while (commit_get_branch(c, i)->state == BRANCH_READ_ONLY ||
           commit_get_branch(c, i)->state == BRANCH_HOLDING)
        i++;
    return commit_get_branch(c, i);
}

void commit_enter_single(struct commit *c)
{
    commit_start(c, commit_single(c), OP_COMMIT);
    crash_point(CRASH_CLIENT_ONE_PHASE_SENT);
}

bool commit_step_single(struct commit *c)
{
    struct txn_branch *b = commit_single(c);

    if (b->state == BRANCH_COMMITTED) {
        c->decision = DECISION_ONE_PHASE;
        commit_advance(c, EVENT_DONE);
    } else if (b->state == BRANCH_REFUSED && b->needs_agent != NULL) {
        commit_refuse_for_outage(c, b->needs_agent);
        commit_advance(c, EVENT_REFUSED);
    } else if (b->state == BRANCH_REFUSED) {
        commit_fail_branch(c, b);
        commit_advance(c, EVENT_REFUSED);
    } else {
        commit_fail(c, TX_EINDOUBT, b->cause.msg);
        commit_advance(c, EVENT_NO_REPLY);
    }
    return true;
}
