/* view/next: chooses and words the sentence about a transaction's next step. */
#include "coordinator/leader/view/next.h"

#include <stdarg.h>
#include <string.h>
#include <sys/param.h>

#include "coordinator/leader/agents/open_branches.h"
#include "coordinator/leader/core/balance.h"
#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/core/routes.h"
#include "coordinator/leader/recovery/lineage.h"
#include "coordinator/leader/recovery/recovery.h"
#include "coordinator/leader/recovery/silence.h"
#include "coordinator/leader/txn/branch_tasks.h"
#include "coordinator/leader/txn/suspects.h"
#include "coordinator/leader/txn/transactions.h"
#include "coordinator/leader/view/obstacle.h"
#include "libtx/shared/db/kind.h"
#include "libtx/shared/util/utf8.h"

/* Appends to the sentence. */
static void say(struct view *v, const char *format, ...) __attribute__((format(printf, 2, 3)));
static void say(struct view *v, const char *format, ...)
{
    size_t n = strlen(v->next);
    va_list args;

    va_start(args, format);
    utf8_vformat(v->next + n, sizeof v->next - n, format, args);
    va_end(args);
}

/* Says `before` and what keeps the resource from working. Returns false, and says nothing, if it works. */
static bool say_obstacle(struct view *v, const char *before, const char *resource, const char *purpose)
{
    char obstacle[VIEW_OBSTACLE_SIZE];

    if (!view_obstacle(v->ld, resource, purpose, obstacle))
        return false;
    say(v, "%s%s", before, obstacle);
    return true;
}

static uint64_t seconds_left(uint64_t limit_ms, uint64_t gone_ms)
{
    return gone_ms >= limit_ms ? 0 : (limit_ms - gone_ms + 999) / 1000;
}

/* Choosing a branch */

static bool is_with_client(const struct view *v, const struct leader_branch *b)
{
    return view_branch_is_finishing(b->state) && v->txn != NULL && v->txn->client_session != NULL &&
           b->kind == BRANCH_DIRECT && !branch_is_joined(b->number) && !v->txn->commit.agents_finish &&
           v->now - v->txn->since_ms < v->ld->options.grace_ms;
}

bool view_waits_for_another(const struct view *v, const struct leader_branch *b)
{
    return v->txn != NULL &&
           branch_tasks_awaited(v->ld, v->txn, resources_commit_order(v->ld, b->resource)) != NULL;
}

static bool is_preparing(const struct view *v, const struct leader_branch *b)
{
    (void)v;
    return b->state == VIEW_BRANCH_PREPARING;
}

static bool is_prepared(const struct view *v, const struct leader_branch *b)
{
    (void)v;
    return b->state == VIEW_BRANCH_PREPARED;
}

static bool is_finishing_now(const struct view *v, const struct leader_branch *b)
{
    return view_branch_is_finishing(b->state) && !view_waits_for_another(v, b);
}

static bool is_finishing_later(const struct view *v, const struct leader_branch *b)
{
    return view_branch_is_finishing(b->state) && view_waits_for_another(v, b);
}

enum trouble { TROUBLE_NONE, TROUBLE_ERROR, TROUBLE_OBSTACLE };

static enum trouble trouble_of(const struct view *v, const struct leader_branch *b)
{
    char obstacle[VIEW_OBSTACLE_SIZE];

    if (is_with_client(v, b))
        return TROUBLE_NONE;
    if (view_obstacle(v->ld, b->resource, "", obstacle))
        return TROUBLE_OBSTACLE;
    return b->problem != NULL ? TROUBLE_ERROR : TROUBLE_NONE;
}

/* Of the branches that match, returns the first with the worst trouble, because the others end by themselves.
 * Returns NULL if none matches. */
static const struct leader_branch *
find_worst(const struct view *v, bool (*matches)(const struct view *v, const struct leader_branch *b))
{
    const struct leader_branch *worst = NULL;

    for (const struct leader_branch *b = v->branches; b < v->branches + v->t.n_branches; b++) {
        if (matches(v, b) && (worst == NULL || trouble_of(v, b) > trouble_of(v, worst)))
            worst = b;
    }
    return worst;
}

/* Returns the agent that works on the branch. Its resource must have no obstacle. */
static const struct agent_resource *agent_of(const struct view *v, const struct leader_branch *b)
{
    const struct served_resource *s = resources_find(v->ld, b->resource);
    const struct commit_branch *listed =
        v->txn != NULL ? commit_fsm_find(&v->txn->commit, b->number, b->resource) : NULL;
    const struct branch_task *t = listed != NULL ? leader_txn_find_task(v->txn, listed) : NULL;
    const struct agent_resource *ar =
        t != NULL && t->task.id != NULL ? routes_preferred(v->ld, s, &t->task) : NULL;

    return ar != NULL && balance_is_responsive(v->ld, ar) ? ar : view_shown_agent(v->ld, s);
}

/* Returns what scans have seen of the branch; all zeros if nothing. */
static struct discovered_view find_discovered(const struct view *v, const struct leader_branch *b)
{
    for (const struct discovered_branch *d = recovery_branches_of(v->ld, &v->t.id); d != NULL;
         d = recovery_next_branch(d)) {
        const struct discovered_view f = recovery_view_branch(v->ld, d);

        if (f.number == b->number && strcmp(f.resource, b->resource) == 0)
            return f;
    }
    return (struct discovered_view){0};
}

/* Returns the time until the branch is given up if its client stays silent; UINT64_MAX: never. The agent has
 * reported the branch at `heard_ms`. */
static uint64_t branch_silence_left_ms(const struct view *v, struct silence_branch b, uint64_t heard_ms)
{
    b.age_ms += v->now - heard_ms;
    return silence_left_ms(v->ld, &b);
}

/* Returns the time until silence_timeout ends a branch; UINT64_MAX if the session would expire first. */
static uint64_t txn_silence_left_ms(const struct view *v)
{
    const struct txid *id = &v->t.id;
    uint64_t least_ms = UINT64_MAX, ms;

    for (const struct discovered_branch *d = recovery_branches_of(v->ld, id); d != NULL;
         d = recovery_next_branch(d)) {
        const struct discovered_view b = recovery_view_branch(v->ld, d);

        ms = branch_silence_left_ms(v, (struct silence_branch){id, b.number, b.resource, b.age_ms, true},
                                    b.heard_ms);
        least_ms = MIN(least_ms, ms);
    }
    for (const struct unprepared_branch *u = open_branches_of(v->ld, id); u != NULL;
         u = open_branches_next(u)) {
        const struct unprepared_view b = open_branches_view(u);

        ms = branch_silence_left_ms(v, (struct silence_branch){id, b.number, b.resource, b.age_ms, false},
                                    b.heard_ms);
        least_ms = MIN(least_ms, ms);
    }
    return least_ms;
}

/* Sentences */

static void next_open(struct view *v)
{
    char advice[VIEW_OBSTACLE_SIZE];
    uint64_t silence_left = txn_silence_left_ms(v);

    say(v, "waits for its application to commit or roll back, and keeps its locks until then");
    if (silence_left != UINT64_MAX)
        say(v, "; if it stays silent for %llu s more (silence_timeout), agents roll its remote branches back",
            (unsigned long long)seconds_left(silence_left, 0));
    else if (open_branches_of(v->ld, &v->t.id) != NULL)
        say(v, "; agents roll its remote branches back when its session ends");
    if (view_advise_on_direct(v->ld, &v->t.id, advice))
        say(v, ". If you cannot wait, %s", advice);
}

static void next_vote(struct view *v)
{
    const struct leader_branch *b = find_worst(v, is_preparing);

    if (b == NULL)
        return;
    if (!say_obstacle(v, "", b->resource, "vote"))
        say(v, "%s votes on %s's branch", agent_of(v, b)->agent->name, b->resource);
    say(v, "; without a vote it is rolled back in %llu s",
        (unsigned long long)seconds_left(v->ld->options.vote_timeout_ms, v->now - v->txn->since_ms));
}

static void next_in_branch(struct view *v, const struct leader_branch *b)
{
    bool commit = b->state == VIEW_BRANCH_COMMITTING;
    const char *agent;

    if (is_with_client(v, b)) {
        say(v, "the client (session %llu) %s %s's branch; in %llu s its agent takes over",
            (unsigned long long)v->t.id.session, commit ? "commits" : "rolls back", b->resource,
            (unsigned long long)seconds_left(v->ld->options.grace_ms, v->now - v->txn->since_ms));
        return;
    }
    if (say_obstacle(v, "", b->resource, commit ? "commit its branch" : "roll back its branch")) {
        const struct ledger_resource *r = ledger_get_resource(v->ld->ledger, b->resource);

        if (b->problem != NULL && r != NULL && kind_get(r->kind)->is_embedded)
            say(v, ". Its last report: %s", b->problem);
        return;
    }
    agent = agent_of(v, b)->agent->name;
    if (find_discovered(v, b).awaits_witnesses)
        say(v, "%s rolls back %s's branch once the databases have shown that the log is no old copy", agent,
            b->resource);
    else if (find_discovered(v, b).awaits_check)
        say(v, "%s checks that the server of %s has all commits, and then rolls back its branch", agent,
            b->resource);
    else if (b->problem != NULL)
        say(v, "%s tries again to %s %s's branch: %s", agent, commit ? "commit" : "roll back", b->resource,
            b->problem);
    else
        say(v, "%s %s %s's branch", agent, commit ? "commits" : "rolls back", b->resource);
}

/* Describes the branch that holds the transaction up. Returns false if there is none. */
static bool next_unfinished_branch(struct view *v)
{
    const struct leader_branch *b = find_worst(v, is_finishing_now), *later = find_worst(v, is_finishing_later);

    if (b == NULL)
        return false;
    next_in_branch(v, b);
    if (later != NULL)
        say(v, "; %s's branch commits only after that", later->resource);
    return true;
}

/* Adds what keeps a prepared branch's resource from working, because a decision alone does not free its
 * locks. */
static void add_prepared_obstacle(struct view *v)
{
    const struct leader_branch *b = find_worst(v, is_prepared);

    if (b != NULL)
        (void)say_obstacle(v, ". It also ", b->resource, "finish its branch");
}

static void next_in_doubt(struct view *v)
{
    uint64_t timeout = v->session != NULL ? v->session->transaction_timeout_ms : 0;
    uint64_t left = seconds_left(timeout, v->t.age_ms);
    uint64_t silence = leader_session_silence(v->ld, v->now, v->t.id.session);
    uint64_t silence_left = txn_silence_left_ms(v);
    char id[TXID_TEXT_SIZE];

    if (v->t.is_foreign) {
        txid_format(&v->t.id, id);
        say(v,
            "waits for an operator: this log never issued its session. Either the log is an old copy, or "
            "somebody else has prepared this name. Find out which, then run txadmin resolve %s commit or abort",
            id);
    } else if (v->t.left_to_operator) {
        txid_format(&v->t.id, id);
        say(v,
            "waits for an operator: its decision, if there was one, is not in the backup; txadmin resolve %s "
            "decides it if its databases prove the outcome",
            id);
    } else if (left == 0)
        say(v, "its timeout of %llu s is over: it is rolled back at the next scan of an agent",
            (unsigned long long)(timeout / 1000));
    else if (silence_left != UINT64_MAX)
        say(v,
            "waits for the client (session %llu, silent for %llu s) until its timeout in %llu s, or for %llu s "
            "more of silence (silence_timeout); then it is rolled back",
            (unsigned long long)v->t.id.session, (unsigned long long)(silence / 1000), (unsigned long long)left,
            (unsigned long long)seconds_left(silence_left, 0));
    else
        say(v,
            "waits for the client (session %llu, silent for %llu s) until its timeout in %llu s, or the "
            "session's "
            "at %llu s of silence; then it is rolled back",
            (unsigned long long)v->t.id.session, (unsigned long long)(silence / 1000), (unsigned long long)left,
            (unsigned long long)(v->session != NULL ? v->session->session_timeout_ms / 1000 : 0));
    add_prepared_obstacle(v);
}

/* Describes the wait for the client's report that all branches are prepared. If that report is lost, agents
 * inspect the branches. */
static void next_staged(struct view *v)
{
    uint64_t timeout = v->session != NULL ? v->session->transaction_timeout_ms : 0;

    say(v,
        "waits for the client (session %llu, silent for %llu s) to say that every branch is prepared, which "
        "commits it; in %llu s, or at the session's end, agents find out",
        (unsigned long long)v->t.id.session,
        (unsigned long long)(leader_session_silence(v->ld, v->now, v->t.id.session) / 1000),
        (unsigned long long)seconds_left(timeout, v->now - v->txn->since_ms));
}

/* Describes a branch whose state is unknown. */
static void next_inspected(struct view *v)
{
    const struct leader_branch *b = find_worst(v, is_preparing);
    const struct agent_resource *ar;

    if (b == NULL ||
        say_obstacle(v, "", b->resource, "find out whether its branch is prepared, and commits it if all are"))
        return;
    ar = agent_of(v, b);
    if (ar->server.standing == STANDING_BEHIND)
        say(v,
            "waits for an operator: the server of %s lacks commits, so it cannot prove whether its branch was "
            "prepared; see txadmin doctor",
            b->resource);
    else if (b->problem != NULL)
        say(v, "%s tries again to find out whether %s's branch is prepared: %s", ar->agent->name, b->resource,
            b->problem);
    else
        say(v,
            "%s ends the session that still works in %s's branch and finds out whether it is prepared; the "
            "transaction commits if all branches are",
            ar->agent->name, b->resource);
}

static void next_unchecked(struct view *v, const char *resource)
{
    say(v, "it ends when an agent of %s has checked its server%s", resource,
        v->txn->unconfirmed != 0 ? ", and a standby has caught up" : "");
    if (!say_obstacle(v, ", so it ", resource, "do that"))
        say(v, "; if that lasts, see txadmin resources");
}

static bool was_given_up(const struct view *v, const struct leader_branch *b)
{
    return b->heuristic != HEURISTIC_COMMIT && ledger_was_given_up(v->ld->ledger, &v->t.id, b->number);
}

static void next_of_heuristic(struct view *v)
{
    static const char *const steps[] = {
        [SUSPICION_NONE] = "every branch ended as decided, so there is nothing to repair; to drop this record,",
        [SUSPICION_BRANCH] = "waits for an operator: repair the data, then",
        [SUSPICION_FORCED_COMMIT] = "waits for an operator: the listed branches are committed; check that no "
                                    "other branch is missing, then",
        [SUSPICION_FORCED_ABORT] = "waits for an operator: the listed branches are rolled back, but its "
                                   "application may have been told that it committed; check the data, then",
    };
    const char *unscanned = view_find_unscanned(v->ld, v->decision);
    const struct leader_branch *given_up = find_worst(v, was_given_up);
    enum suspicion suspicion = suspects_judge(v->decision);
    char id[TXID_TEXT_SIZE];

    if (unscanned != NULL) {
        say(v, "%s may have a prepared branch that is not listed", unscanned);
        (void)say_obstacle(v, ", so it ", unscanned, "look for one");
        say(v, ". If %s is gone for good, run txadmin resource remove %s", unscanned, unscanned);
        if (suspicion == SUSPICION_NONE)
            return;
        say(v, ". After that it ");
    }
    txid_format(&v->t.id, id);
    if (given_up != NULL)
        say(v,
            "waits for an operator: once an agent reaches %s, check the data, and redo only what is missing "
            "and not prepared there; then run txadmin forget %s",
            given_up->resource, id);
    else
        say(v, "%s run txadmin forget %s", steps[suspicion], id);
}

static void next_of_record(struct view *v)
{
    const char *unchecked = v->txn != NULL ? lineage_delaying_end(v->ld, v->txn) : NULL;

    if (next_unfinished_branch(v))
        return;
    if (v->decision != NULL && v->decision->heuristic != HEURISTIC_NONE)
        next_of_heuristic(v);
    else if (unchecked != NULL)
        next_unchecked(v, unchecked);
    else if (v->decision != NULL && !v->decision->ended)
        say(v, "the coordinator logs that it is finished");
    else if (v->session != NULL && v->session->state == SESSION_OPEN)
        say(v, "waits for the client (session %llu) to acknowledge it; then its record is dropped",
            (unsigned long long)v->t.id.session);
    else
        say(v, "its record is dropped when its session's retention time is over");
}

static void next_forgotten(struct view *v)
{
    char id[TXID_TEXT_SIZE];

    txid_format(&v->t.id, id);
    say(v,
        "waits for an operator: the server of %s lacks commits, and this transaction's record is dropped. It "
        "may be committed in its other databases, so an abort could split it; see txadmin doctor, and txadmin "
        "resolve %s",
        v->t.lacking_resource, id);
}

static void next_unprovable(struct view *v, const char *broker)
{
    char id[TXID_TEXT_SIZE];

    txid_format(&v->t.id, id);
    say(v,
        "waits for an operator: its branch in the broker %s is prepared, but the log no longer has its "
        "outcome. It "
        "may have committed, so no abort is presumed. Find out, then run txadmin resolve %s commit or abort",
        broker, id);
    add_prepared_obstacle(v);
}

static void next_returned(struct view *v, const char *resource)
{
    char id[TXID_TEXT_SIZE];

    txid_format(&v->t.id, id);
    say(v,
        "waits for an operator: its branch in %s was given up, but is still prepared. If nobody has redone its "
        "change there, run txadmin resolve %s commit. Otherwise resolve it as abort, which rolls back only the "
        "branches that were given up",
        resource, id);
}

void view_next(struct view *v)
{
    enum commit_state state = v->txn != NULL ? v->txn->commit.state : COMMIT_NEW;
    const char *returned = recovery_find_returned(v->ld, &v->t.id);
    const char *broker = recovery_find_unprovable(v->ld, &v->t.id);

    v->next[0] = '\0';
    if (v->t.state == VIEW_TXN_OPEN)
        next_open(v);
    else if (v->t.doubt != NULL)
        say(v, "it is not rolled back yet, because %s", v->t.doubt);
    else if (returned != NULL)
        next_returned(v, returned);
    else if (broker != NULL)
        next_unprovable(v, broker);
    else if (v->t.lacking_resource != NULL)
        next_forgotten(v);
    else if (v->t.awaits_confirmation)
        say(v,
            "waits for an operator: the group from before the restore may still be at work in its database. If "
            "that group is gone, run txadmin confirm-restore; then agents finish it");
    else if (state == COMMIT_PREPARING)
        next_vote(v);
    else if (v->txn != NULL && v->txn->delayed != NULL)
        say(v, "the leader logs it when a snapshot or restore point stops holding commits");
    else if (state == COMMIT_STAGING)
        say(v, "a majority of the coordinators logs that it is staged");
    else if (state == COMMIT_STAGED)
        next_staged(v);
    else if (state == COMMIT_INSPECTING)
        next_inspected(v);
    else if (state == COMMIT_DECIDING)
        say(v, "a majority of the coordinators logs the decision");
    else if (v->status == STATUS_STAGED)
        say(v, "its client or agents decide it; ask the group's leader for more");
    else if (v->t.state == VIEW_TXN_COMMITTING || (v->status == STATUS_FOREIGN && !v->t.left_to_operator) ||
             (v->status != STATUS_LOST && (v->decision != NULL || v->status == STATUS_ABORT)))
        next_of_record(v);
    else
        next_in_doubt(v);
    v->t.next = v->next;
}
