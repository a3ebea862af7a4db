/* transactions: keeps the table of transactions, and carries out the actions of their state machines. */
#include "coordinator/leader/txn/transactions.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "coordinator/leader/txn/answers.h"
#include "coordinator/leader/txn/branch_tasks.h"
#include "coordinator/leader/txn/decision_notes.h"
#include "coordinator/leader/txn/labels.h"
#include "coordinator/leader/txn/quota.h"
#include "coordinator/ledger/ledger_locks.h"
#include "coordinator/ledger/nonce_line.h"
#include "libtx/shared/util/crash_point.h"

/* The table of transactions */

struct leader_txn *transactions_find(const struct leader *ld, uint64_t session, uint64_t sequence)
{
    struct leader_txn_key key = {.session = session, .sequence = sequence};
    struct leader_txn *t;

    HASH_FIND(hh, ld->txns, &key, sizeof key, t);
    return t;
}

bool transactions_full(const struct leader *ld)
{
    return HASH_COUNT(ld->txns) >= ld->options.max_transactions;
}

/* Returns the shortest of a transaction's timeouts. */
static uint64_t shortest_timer_ms(const struct leader *ld)
{
    uint64_t ms = RESEND_MS;

    if (ld->options.grace_ms < ms)
        ms = ld->options.grace_ms;
    if (ld->options.vote_timeout_ms < ms)
        ms = ld->options.vote_timeout_ms;
    return ms;
}

/* Returns whether all branches are left to agents, and no request waits for the transaction. Then its only
 * timer is the one for resending tasks. After a long outage nearly all transactions are in this state, and
 * there may be a hundred thousand, so the leader checks them less often. */
static bool is_left_to_agents(const struct leader *ld, const struct leader_txn *t)
{
    return t->commit.state == COMMIT_RESOLVING && t->n_waiters == 0 &&
           ld->now - t->since_ms >= ld->options.grace_ms;
}

static struct leader_txn **schedule_of(struct leader *ld, const struct leader_txn *t)
{
    return t->seldom ? &ld->due_seldom : &ld->due;
}

/* Appends the transaction to the list for its next check. That keeps the list sorted, because all in it get the
 * same delay. */
static void schedule(struct leader *ld, struct leader_txn *t)
{
    t->seldom = is_left_to_agents(ld, t);
    t->due_ms = ld->now + (t->seldom ? RESEND_MS : shortest_timer_ms(ld) / 4);
    DL_APPEND(*schedule_of(ld, t), t);
}

struct leader_txn *transactions_next_due(struct leader *ld)
{
    struct leader_txn *t = ld->due != NULL && ld->due->due_ms <= ld->now ? ld->due : ld->due_seldom;

    if (t == NULL || t->due_ms > ld->now)
        return NULL;
    DL_DELETE(*schedule_of(ld, t), t);
    schedule(ld, t);
    return t;
}

struct leader_txn *transactions_add(struct leader *ld, const struct leader_txn_start *start)
{
    struct leader_txn *t = leader_alloc(1, sizeof *t);
    struct client_session *cs;

    t->id = start->id;
    t->origin = start->origin;
    t->started_ms = t->since_ms = ld->now;
    commit_fsm_init(&t->commit, start->verdict, start->agents_finish, NULL, 0);
    leader_txn_set_branches(t, start->branches, start->n);
    HASH_ADD(hh, ld->txns, id.session, sizeof(struct leader_txn_key), t);
    schedule(ld, t);
    cs = leader_find_session(ld, t->id.session);
    t->client_session = cs;
    if (cs != NULL)
        DL_APPEND2(cs->txns, t, session_prev, session_next);
    quota_join(ld, t);
    if (start->origin != ORIGIN_CLIENT) /* a client's own request already carries the label */
        labels_keep(ld, &t->id, &t->label);
    return t;
}

static void leave_session(struct leader_txn *t)
{
    if (t->client_session != NULL)
        DL_DELETE2(t->client_session->txns, t, session_prev, session_next);
    t->client_session = NULL;
}

static void transactions_drop(struct leader *ld, struct leader_txn *t)
{
    leave_session(t);
    quota_leave(ld, t);
    ld->hooks->forget_verdict(ld, t);
    DL_DELETE(*schedule_of(ld, t), t);
    if (t->ending_queued)
        DL_DELETE2(*(t->is_held ? &ld->held_ends : &ld->ends), t, end_prev, end_next);
    HASH_DEL(ld->txns, t);
    leader_txn_release(t);
    free(t);
}

void transactions_reason(struct leader_txn *t, const char *format, ...)
{
    char text[TEXT_LIMIT + 1];
    va_list args;

    if (t->reason != NULL)
        return;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    leader_txn_set_text(&t->reason, text);
}

void transactions_blame(struct leader_txn *t, const char *resource, struct wire_cause failure)
{
    if (t->reason != NULL)
        return;
    leader_txn_set_text(&t->blamed, resource);
    t->failure = failure;
    if (failure.reason == WIRE_REASON_UNSTATED) /* the log keeps the resource only together with a cause */
        t->failure.reason = WIRE_REASON_REFUSED;
}

/* Proposals */

/* Removes branches in resources that are not registered. Nobody would ever report on them, so the record would
 * stay forever. If such a resource gets an agent later, that agent's scan asks what to do. */
static size_t leave_unknown_out(const struct leader *ld, struct branch_ref *branches, size_t n)
{
    size_t left = 0;

    for (size_t i = 0; i < n; i++)
        if (ledger_get_resource(ld->ledger, branches[i].resource) != NULL)
            branches[left++] = branches[i];
    return left;
}

/* Sets the service of each joined branch. If the transaction does not name it, looks it up among the admitted
 * joins. That happens when recovery or an operator decides, because a scan reports no service. */
static void name_services(const struct leader *ld, const struct leader_txn *t, struct branch_ref *branches,
                          size_t n)
{
    for (struct branch_ref *b = branches; b < branches + n; b++) {
        if (!branch_is_joined(b->number))
            continue;
        b->service = leader_txn_get_service(t, commit_fsm_find(&t->commit, b->number, b->resource));
        if (b->service == NULL)
            b->service = ld->hooks->find_service(ld, &t->id, b->number);
    }
}

static void transactions_propose(struct leader *ld, struct leader_txn *t)
{
    struct decision_notes notes = {.cause = t->failure, .reason = t->reason};
    char text[TEXT_LIMIT + 1], with_nonce[TEXT_LIMIT + 1];
    struct branch_ref branches[BRANCH_LIMIT];
    size_t n = commit_fsm_decided_branches(&t->commit, branches);
    struct record r = {.type = RECORD_DECIDE, .session = t->id.session, .sequence = t->id.sequence};

    if (t->commit.verdict == VERDICT_ABORT)
        n = leave_unknown_out(ld, branches, n);
    else if (t->commit.verdict == VERDICT_COMMIT)
        crash_point(CRASH_COORD_ALL_VOTED);
    name_services(ld, t, branches, n);
    if (t->label != NULL)
        snprintf(notes.label, sizeof notes.label, "%s", t->label);
    if (t->blamed != NULL)
        snprintf(notes.blamed, sizeof notes.blamed, "%s", t->blamed);
    r.decide.verdict = (uint8_t)t->commit.verdict;
    r.decide.origin = (uint8_t)t->origin;
    r.decide.agents_finish = t->commit.agents_finish;
    r.decide.reason = decision_notes_format(&notes, t->commit.verdict, branches, n, text);
    r.decide.reason =
        nonce_line_put(ledger_session(ld->ledger, t->id.session), &t->id, r.decide.reason, with_nonce);
    r.decide.n_branches = n;
    r.decide.branches = branches;
    t->proposal_id = leader_log(ld, &r);
}

static void queue_end(struct leader *ld, struct leader_txn *t)
{
    if (t->ending_queued)
        return;
    if (t->commit.verdict == VERDICT_ABORT)
        ld->hooks->note_abort(ld, t);
    t->ending_queued = true;
    DL_APPEND2(ld->ends, t, end_prev, end_next);
    leader_propose_soon(ld);
    if (locker_find(ledger_locks(ld->ledger), t->id.session, t->id.sequence) != NULL)
        (void)leader_barrier(ld); /* the end record releases locks, so propose it at once */
}

void transactions_flush(struct leader *ld)
{
    struct leader_txn *t, *next;

    DL_FOREACH_SAFE2(ld->ends, t, next, end_next)
    {
        struct record r = {.type = RECORD_END, .session = t->id.session, .sequence = t->id.sequence};

        DL_DELETE2(ld->ends, t, end_prev, end_next);
        t->is_held = ld->hooks->delaying_end(ld, t) != NULL;
        if (t->is_held) {
            DL_APPEND2(ld->held_ends, t, end_prev, end_next);
            continue;
        }
        crash_point(CRASH_COORD_BEFORE_END);
        t->proposal_id = leader_log(ld, &r);
        t->ending_queued = false;
    }
}

void transactions_retry_ends(struct leader *ld)
{
    for (struct leader_txn *t = ld->held_ends; t != NULL; t = t->end_next)
        t->is_held = false;
    DL_CONCAT2(ld->held_ends, ld->ends, end_prev, end_next);
    ld->ends = ld->held_ends;
    ld->held_ends = NULL;
    leader_propose_soon(ld);
    (void)leader_barrier(ld); /* propose at once, because others may wait for their named locks */
}

/* Logs nothing if too many heuristic outcomes are kept already. The transaction then stays unfinished, and
 * counts in its client's quota until an operator has deleted some. Otherwise a client could fill the ledger by
 * having branches committed that it never prepared: each of them leaves a heuristic outcome. */
void transactions_note_heuristic(struct leader *ld, struct leader_txn *t, struct commit_branch *b,
                                 enum heuristic kind, const char *text)
{
    struct branch_task *branch_task = leader_txn_get_task(t, b);
    struct record r = {.type = RECORD_HEURISTIC, .session = t->id.session, .sequence = t->id.sequence};

    if (branch_task->noted || b->state != BRANCH_FINISHING)
        return;
    if (!quota_keep_heuristic(ld, b->resource)) {
        transactions_problem(
            t, b, "too many heuristic outcomes are kept already: forget some of them with txadmin forget");
        return;
    }
    branch_task->noted = true;
    r.heuristic.branch = b->number;
    r.heuristic.kind = (uint8_t)kind;
    r.heuristic.resource = b->resource;
    r.heuristic.text = text;
    (void)leader_log(ld, &r);
}

void transactions_problem(struct leader_txn *t, const struct commit_branch *b, const char *text)
{
    leader_txn_set_text(&leader_txn_get_task(t, b)->problem, text);
}

/* Steps */

void transactions_do(struct leader *ld, struct leader_txn *t, unsigned actions)
{
    quota_update(ld, t);
    if (actions & COMMIT_DO_PREPARE)
        branch_tasks_ask_votes(ld, t);
    if (actions & COMMIT_DO_RESOLVE_STAGED)
        branch_tasks_inspect(ld, t);
    if ((actions & COMMIT_DO_PROPOSE) && !ld->hooks->delay_verdict(ld, t))
        transactions_propose(ld, t);
    if (actions & COMMIT_DO_ANSWER)
        answers_send_due(ld, t);
    if (actions & COMMIT_DO_HAND_OUT)
        branch_tasks_hand_out(ld, t);
    if ((actions & COMMIT_DO_COMPLETE) && commit_fsm_completed_up_to(&t->commit, ORDER_FIRST))
        answers_send_due(ld, t);
    if (actions & COMMIT_DO_END)
        queue_end(ld, t);
    if (actions & COMMIT_DO_DROP)
        transactions_drop(ld, t);
}

void transactions_step(struct leader *ld, struct leader_txn *t, enum commit_event event)
{
    transactions_do(ld, t, commit_fsm_step(&t->commit, event));
}

/* Sessions */

/* Aborts a transaction that waits for votes, because the end of its session is in the log (the fence). The
 * fence does not abort a staged transaction, so agents must find out whether its branches are prepared. */
void transactions_session_over(struct leader *ld, struct client_session *cs)
{
    struct leader_txn *t, *next;

    DL_FOREACH_SAFE2(cs->txns, t, next, session_next)
    {
        leave_session(t);
        if (t->commit.state == COMMIT_PREPARING)
            transactions_step(ld, t, COMMIT_PRESUMED);
        else if (t->commit.state == COMMIT_STAGED)
            transactions_step(ld, t, COMMIT_CLIENT_SILENT);
        else if (t->commit.state == COMMIT_RESOLVING)
            branch_tasks_hand_out(ld, t);
    }
}

/* Only agents report on an operator's decision, because each of its branches gets a heuristic outcome. */
static bool takes_client_reports(const struct leader_txn *t)
{
    return t->commit.state == COMMIT_RESOLVING && t->origin != ORIGIN_OPERATOR;
}

static void note_client_finished(struct leader *ld, struct leader_txn *t, const struct commit_branch *b)
{
    ld->hooks->note_finished(ld, t, b);
    if (t->commit.verdict == VERDICT_COMMIT && b->state == BRANCH_FINISHING)
        ld->hooks->note_commit(ld, t, b, NULL);
    leader_txn_cancel_task(t, b);
}

static void transactions_client_finished(struct leader *ld, struct leader_txn *t)
{
    if (!takes_client_reports(t))
        return;
    for (size_t i = 0; i < t->commit.n; i++) {
        if (commit_branch_is_with_client(&t->commit.branches[i]))
            note_client_finished(ld, t, &t->commit.branches[i]);
    }
    transactions_do(ld, t, commit_fsm_report_direct(&t->commit));
}

void transactions_finish_branch(struct leader *ld, const struct client_session *cs,
                                const struct finished_branch *finished)
{
    struct leader_txn *t = transactions_find(ld, cs->id, finished->sequence);

    if (t == NULL || !takes_client_reports(t) || t->commit.verdict != VERDICT_COMMIT)
        return;
    for (struct commit_branch *b = t->commit.branches; b < t->commit.branches + t->commit.n; b++) {
        if (b->number == finished->number && b->state == BRANCH_FINISHING && commit_branch_is_with_client(b)) {
            note_client_finished(ld, t, b);
            transactions_do(ld, t, commit_fsm_report(&t->commit, b));
            return;
        }
    }
}

/* Looks up each number of a short range. For a long one, walks the session's transactions instead. */
void transactions_resolved(struct leader *ld, struct client_session *cs, const struct range *range)
{
    struct leader_txn *t, *next;

    if (range->from <= range->to && range->to - range->from < 16) {
        for (uint64_t i = 0; i <= range->to - range->from; i++) {
            t = transactions_find(ld, cs->id, range->from + i);
            if (t != NULL)
                transactions_client_finished(ld, t);
        }
        return;
    }
    DL_FOREACH_SAFE2(cs->txns, t, next, session_next)
    {
        if (t->id.sequence >= range->from && t->id.sequence <= range->to)
            transactions_client_finished(ld, t);
    }
}

void transactions_leave_session(struct client_session *cs)
{
    while (cs->txns != NULL)
        leave_session(cs->txns);
}

void transactions_clear(struct leader *ld, bool notify)
{
    struct leader_txn *t, *next;

    HASH_ITER(hh, ld->txns, t, next)
    {
        for (size_t i = 0; notify && i < t->n_waiters; i++)
            leader_reply_deposed(ld, &t->waiters[i].to);
        transactions_drop(ld, t);
    }
}
