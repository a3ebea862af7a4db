/* The leader's invariants: its counts equal its lists, and its transactions and sessions agree with the ledger.
 */
#include "coordinator/leader/core/state.h"
#include "coordinator/leader/txn/transactions.h"
#include "coordinator/ledger/ledger.h"
#include "tests/invariants/invariants.h"

/* Returns how many tasks the lists have. */
static size_t check_tasks(const struct task_lists *lists)
{
    size_t n = 0, n_under_way = 0, n_silent = 0;

    for (enum task_place place = TASK_URGENT; place < TASK_PLACES; place++) {
        for (const struct task *task = lists->by_place[place]; task != NULL; task = task->next, n++) {
            MUST_HOLD(task->lists == lists && task->place == place);
            n_under_way += place == TASK_UNDER_WAY;
            n_silent += task->silent;
        }
    }
    MUST_HOLD(lists->n_under_way == n_under_way);
    MUST_HOLD(lists->n_silent == n_silent);
    return n;
}

/* Returns how many tasks, resources, agents and pairs of an agent and a resource it has visited. */
static size_t check_resources(const struct leader *ld)
{
    size_t n_tasks = 0, n_by_resource = 0, n_by_agent = 0;

    for (const struct served_resource *s = ld->served; s != NULL; s = s->hh.next) {
        n_tasks += check_tasks(&s->lists);
        for (const struct agent_resource *ar = s->agents; ar != NULL; ar = ar->resource_next, n_by_resource++) {
            MUST_HOLD(ar->served == s);
            n_tasks += check_tasks(&ar->lists);
        }
    }
    for (const struct known_agent *a = ld->agents; a != NULL; a = a->hh.next) {
        for (const struct agent_resource *ar = a->resources; ar != NULL; ar = ar->next, n_by_agent++)
            MUST_HOLD(ar->agent == a);
    }
    MUST_HOLD(n_by_resource == n_by_agent);
    return n_tasks + n_by_agent + HASH_COUNT(ld->served) + HASH_COUNT(ld->agents);
}

/* Returns how many transactions the list has. */
static size_t check_schedule(const struct leader_txn *list, bool is_seldom)
{
    size_t n = 0;

    for (const struct leader_txn *t = list; t != NULL; t = t->next, n++) {
        MUST_HOLD(t->seldom == is_seldom);
        MUST_HOLD(t->next == NULL || t->due_ms <= t->next->due_ms);
    }
    return n;
}

/* Returns how many transactions the sessions list. */
static size_t check_sessions(const struct leader *ld)
{
    size_t n = 0;

    for (const struct client_session *cs = ld->client_sessions; cs != NULL; cs = cs->hh.next) {
        const struct session *logged = ledger_session(ld->ledger, cs->id);

        MUST_HOLD(logged != NULL && logged->state == SESSION_OPEN && logged->nonce == cs->nonce);
        for (const struct leader_txn *t = cs->txns; t != NULL; t = t->session_next, n++)
            MUST_HOLD(t->client_session == cs && t->id.session == cs->id);
    }
    return n;
}

static bool is_decided(const struct leader_txn *t)
{
    return t->commit.state == COMMIT_RESOLVING || t->commit.state == COMMIT_ENDING;
}

/* Only a logged decision is carried out, and a transaction ends only after all its branches. */
static void check_transaction(const struct leader *ld, const struct leader_txn *t)
{
    const struct decision *logged = ledger_decision(ld->ledger, t->id.session, t->id.sequence);
    size_t n_finishing = 0;

    MUST_HOLD(t->commit.state != COMMIT_NEW && t->commit.state != COMMIT_OVER);
    if (t->commit.state == COMMIT_ENDING) /* an operator may have forgotten the record already */
        MUST_HOLD(logged == NULL || logged->verdict == t->commit.verdict);
    else if (t->commit.state == COMMIT_RESOLVING)
        MUST_HOLD(logged != NULL && logged->verdict == t->commit.verdict);
    else if (t->commit.state == COMMIT_STAGED || t->commit.state == COMMIT_INSPECTING)
        MUST_HOLD(logged != NULL && logged->verdict == VERDICT_STAGED);
    for (size_t i = 0; i < t->commit.n; i++)
        n_finishing += t->commit.branches[i].state == BRANCH_FINISHING;
    MUST_HOLD((n_finishing > 0) == (t->commit.state == COMMIT_RESOLVING));
}

static void check_transactions(const struct leader *ld)
{
    size_t n_scheduled = check_schedule(ld->due, false) + check_schedule(ld->due_seldom, true);
    size_t n_in_sessions = check_sessions(ld), n_with_session = 0, n_ending = 0, n_in_ends = 0;

    for (const struct leader_txn *t = ld->txns; t != NULL; t = t->hh.next) {
        check_transaction(ld, t);
        n_with_session += t->client_session != NULL;
        n_ending += t->ending_queued;
    }
    for (const struct leader_txn *t = ld->ends; t != NULL; t = t->end_next, n_in_ends++)
        MUST_HOLD(t->ending_queued && !t->is_held && t->commit.state == COMMIT_ENDING);
    for (const struct leader_txn *t = ld->held_ends; t != NULL; t = t->end_next, n_in_ends++)
        MUST_HOLD(t->ending_queued && t->is_held && t->commit.state == COMMIT_ENDING);
    MUST_HOLD(n_scheduled == HASH_COUNT(ld->txns));
    MUST_HOLD(n_in_sessions == n_with_session);
    MUST_HOLD(n_in_ends == n_ending);
}

/* The leader works on every unfinished record. Otherwise its branches would stay prepared. Only a staged
 * record from a backup is left to an operator. */
static bool check_decision(void *arg, const struct decision *d)
{
    const struct leader *const *ld = arg;

    if (!d->ended && !(d->verdict == VERDICT_STAGED && ledger_session_lost((*ld)->ledger, d->id.session))) {
        const struct leader_txn *t = transactions_find(*ld, d->id.session, d->id.sequence);

        MUST_HOLD(t != NULL && (d->verdict == VERDICT_STAGED || is_decided(t)));
    }
    return true;
}

static bool count_unsettled(void *n, const struct decision *d)
{
    *(size_t *)n += !d->ended || d->heuristic != HEURISTIC_NONE;
    return true;
}

static bool check_unsettled(void *n, const struct decision *d)
{
    MUST_HOLD(!d->ended || d->heuristic != HEURISTIC_NONE);
    --*(size_t *)n;
    return true;
}

size_t invariants_check_leader(const struct leader *ld)
{
    struct ledger_counts logged;
    size_t n_unlisted = 0;

    if (!ld->leading) {
        MUST_HOLD(ld->txns == NULL && ld->client_sessions == NULL && ld->agents == NULL);
        MUST_HOLD(ld->batch.n_records == 0);
        return 0;
    }
    ledger_count(ld->ledger, &logged);
    MUST_HOLD(HASH_COUNT(ld->client_sessions) == logged.open_sessions);
    check_transactions(ld);
    ledger_each_decision(ld->ledger, check_decision, &ld);
    ledger_each_decision(ld->ledger, count_unsettled, &n_unlisted);
    ledger_each_unsettled(ld->ledger, check_unsettled, &n_unlisted);
    MUST_HOLD(n_unlisted == 0);
    return check_resources(ld) + HASH_COUNT(ld->txns) + logged.open_sessions + logged.decisions;
}
