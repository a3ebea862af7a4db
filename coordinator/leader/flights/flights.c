/* flights: see flights.h. */
#include "coordinator/leader/flights/flights.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/agents/agents.h"
#include "coordinator/leader/agents/queues.h"
#include "coordinator/leader/flights/flight.h"
#include "coordinator/leader/flights/moments.h"
#include "coordinator/leader/flights/pauses.h"
#include "coordinator/leader/flights/staged.h"
#include "coordinator/leader/naming/naming.h"
#include "coordinator/leader/shares/shares.h"
#include "coordinator/ledger/locks/lock_table.h"
#include "libtx/shared/log/crash.h"

/* The table */

struct flight *flights_find(const struct leader *d, uint64_t session, uint64_t sequence)
{
    struct flight_key key = {.session = session, .sequence = sequence};
    struct flight *f;

    HASH_FIND(hh, d->flights, &key, sizeof key, f);
    return f;
}

bool flights_full(const struct leader *d)
{
    return HASH_COUNT(d->flights) >= d->options.max_transactions;
}

/* Returns the shortest time after which anything can be due. */
static uint64_t shortest(const struct leader *d)
{
    uint64_t ms = RESEND_MS;

    if (d->options.grace_ms < ms)
        ms = d->options.grace_ms;
    if (d->options.vote_timeout_ms < ms)
        ms = d->options.vote_timeout_ms;
    return ms;
}

/* Returns whether agents have all branches, and nobody waits for the transaction. Then only one thing can
 * become due: handing out the work again. After a long outage nearly all flights are in this state, and there
 * may be a hundred thousand, so they are looked at less often. */
static bool is_left_to_agents(const struct leader *d, const struct flight *f)
{
    return f->commit.state == COMMIT_RESOLVING && f->n_waiters == 0 &&
           d->now - f->since_ms >= d->options.grace_ms;
}

static struct flight **schedule_of(struct leader *d, const struct flight *f)
{
    return f->seldom ? &d->due_seldom : &d->due;
}

/* All flights in a list are due after the same time, so appending keeps the list sorted. */
static void schedule(struct leader *d, struct flight *f)
{
    f->seldom = is_left_to_agents(d, f);
    f->due_ms = d->now + (f->seldom ? RESEND_MS : shortest(d) / 4);
    DL_APPEND(*schedule_of(d, f), f);
}

struct flight *flights_add(struct leader *d, const struct flight_start *start)
{
    struct flight *f = leader_alloc(1, sizeof *f);
    struct lease *lease;

    f->id = start->id;
    f->origin = start->origin;
    f->started_ms = f->since_ms = d->now;
    commit_init(&f->commit, start->verdict, start->agents_finish, NULL, 0);
    flight_set_branches(f, start->branches, start->n);
    HASH_ADD(hh, d->flights, id.session, sizeof(struct flight_key), f);
    schedule(d, f);
    HASH_FIND(hh, d->leases, &f->id.session, sizeof f->id.session, lease);
    f->lease = lease;
    if (lease != NULL)
        DL_APPEND2(lease->flights, f, mate_prev, mate_next);
    shares_join(d, f);
    if (start->origin != ORIGIN_CLIENT) /* a client's request brings the label */
        naming_keep(d, &f->id, &f->label);
    return f;
}

static void leave_lease(struct flight *f)
{
    if (f->lease != NULL)
        DL_DELETE2(f->lease->flights, f, mate_prev, mate_next);
    f->lease = NULL;
}

static void drop(struct leader *d, struct flight *f)
{
    leave_lease(f);
    shares_leave(d, f);
    pauses_forget(d, f);
    DL_DELETE(*schedule_of(d, f), f);
    if (f->ending_queued)
        DL_DELETE2(d->ends, f, end_prev, end_next);
    HASH_DEL(d->flights, f);
    flight_release(f);
    free(f);
}

void flights_reason(struct flight *f, const char *format, ...)
{
    char text[TEXT_LIMIT + 1];
    va_list args;

    if (f->reason != NULL)
        return;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    flight_set_text(&f->reason, text);
}

/* Answers */

void flights_ask_again(struct leader *d, struct flight *f)
{
    for (size_t i = 0; i < f->n_waiters; i++)
        leader_reply_unknown(d, &f->waiters[i].to);
    flight_keep_waiters(f, 0);
}

static const char *over_reason(const struct leader *d, uint64_t session)
{
    const struct session *s = ledger_session(d->ledger, session);

    /* A closed session may leave the ledger at once, so a missing one counts as closed. */
    return s != NULL && s->state == SESSION_EXPIRED ? "session expired" : "session closed";
}

/* Returns the verdict that stands. f may be NULL. Without a record and a flight, it is the presumed abort. */
static enum verdict what_stands(const struct decision *decision, const struct flight *f)
{
    if (decision != NULL)
        return decision->verdict;
    if (f != NULL && (f->commit.state == COMMIT_RESOLVING || f->commit.state == COMMIT_ENDING))
        return f->commit.verdict; /* an operator has just had the record deleted */
    return VERDICT_ABORT;
}

void flights_answer(struct leader *d, const struct txid *id, const struct flight *f, const struct reply_to *to)
{
    const struct decision *decision = ledger_decision(d->ledger, id->session, id->sequence);
    struct wire_message m = {.type = WIRE_DECIDED};

    m.decided.verdict = (uint8_t)what_stands(decision, f);
    m.decided.completed = f == NULL || commit_completed(&f->commit);
    m.decided.report_at_once = d->now < d->holds.hurry_until_ms;
    if (decision != NULL) {
        m.decided.heuristic = (uint8_t)decision->heuristic;
        m.decided.reason = naming_reason(decision);
    } else if (m.decided.verdict == VERDICT_ABORT) {
        m.decided.reason = over_reason(d, id->session);
    }
    leader_reply(d, to, &m);
    crash_point(CRASH_COORD_ANSWERED);
}

/* Answers callers that wait for the decision. If the transaction is completed, answers all others, too. */
static void answer_waiters(struct leader *d, struct flight *f)
{
    bool completed = commit_completed(&f->commit);
    size_t left = 0;

    for (size_t i = 0; i < f->n_waiters; i++) {
        if (completed || f->waiters[i].wait == WAIT_DECIDED)
            flights_answer(d, &f->id, f, &f->waiters[i].to);
        else
            f->waiters[left++] = f->waiters[i];
    }
    flight_keep_waiters(f, left);
}

/* Work */

/* A remote branch is prepared with the proof that its client sent. All other work gets the proof from the
 * transaction's record. That record stays until every branch is finished. An operator's FORGET can end it
 * earlier only if all branches are heuristic, and flights_heuristic() has finished those. */
static struct wire_work_item errand_item(const struct leader *d, const struct work *w)
{
    const struct errand *errand = (const struct errand *)((const char *)w - offsetof(struct errand, work));
    const struct flight *f = errand->flight;
    const struct commit_branch *b = &f->commit.branches[errand - f->errands];

    return (struct wire_work_item){
        .kind = errand->kind,
        .id = f->id,
        .label = f->label,
        .branch = b->number,
        .branch_kind = b->kind,
        .resource = b->resource,
        .proof = errand->kind == WORK_PREPARE ? b->proof : agents_proof(d, &f->id, b->number, b->resource)};
}

void flights_queue(struct leader *d, struct flight *f, struct commit_branch *b, enum work_kind kind)
{
    struct errand *errand = flight_errand(f, b);
    struct work *w = &errand->work;

    if (!queues_due(d, w))
        return;
    errand->noted = false;
    if (errand->kind != (uint8_t)kind)
        w->stuck = false;
    errand->kind = (uint8_t)kind;
    w->urgent = f->n_waiters > 0;
    w->for_whom = FOR_ANY;
    if (kind == WORK_PREPARE) /* that agent's connection has the branch */
        w->for_whom = w->who != NULL ? FOR_HOLDER : FOR_FIRST;
    w->resource = b->resource;
    w->item = errand_item;
    queues_add(d, w);
}

/* Returns whether agents may finish the branch. A direct branch is left to its client for a while, which is
 * faster because it has the connection. */
static bool for_agents(const struct leader *d, const struct flight *f, const struct commit_branch *b)
{
    return b->kind == BRANCH_REMOTE || f->commit.agents_finish || f->lease == NULL ||
           d->now - f->since_ms >= d->options.grace_ms;
}

static void hand_out(struct leader *d, struct flight *f)
{
    enum work_kind kind = f->commit.verdict == VERDICT_COMMIT ? WORK_COMMIT : WORK_ROLLBACK;

    for (size_t i = 0; i < f->commit.n; i++) {
        struct commit_branch *b = &f->commit.branches[i];

        if (b->state == BRANCH_FINISHING && for_agents(d, f, b))
            flights_queue(d, f, b, kind);
    }
}

static void ask_votes(struct leader *d, struct flight *f)
{
    for (size_t i = 0; i < f->commit.n; i++)
        if (f->commit.branches[i].state == BRANCH_VOTING)
            flights_queue(d, f, &f->commit.branches[i], WORK_PREPARE);
}

void flights_agents_finish(struct leader *d, struct flight *f)
{
    f->commit.agents_finish = true;
    if (f->commit.state == COMMIT_RESOLVING)
        hand_out(d, f);
}

void flights_seen(struct leader *d, struct flight *f, struct commit_branch *b)
{
    if (f->commit.state == COMMIT_RESOLVING && b->state == BRANCH_FINISHING && for_agents(d, f, b))
        flights_queue(d, f, b, f->commit.verdict == VERDICT_COMMIT ? WORK_COMMIT : WORK_ROLLBACK);
}

/* Proposals */

/* Removes branches in resources that are not registered. Nobody would ever report on them, so the record
 * could not go. If such a resource gets an agent later, that agent's scan asks what to do. */
static size_t leave_unknown_out(struct leader *d, size_t n)
{
    size_t left = 0;

    for (size_t i = 0; i < n; i++)
        if (ledger_resource(d->ledger, d->branches[i].resource) != NULL)
            d->branches[left++] = d->branches[i];
    return left;
}

static void propose(struct leader *d, struct flight *f)
{
    char text[TEXT_LIMIT + 1];
    size_t n = commit_decided_branches(&f->commit, d->branches);
    struct record r = {.type = RECORD_DECIDE, .session = f->id.session, .sequence = f->id.sequence};

    if (f->commit.verdict == VERDICT_ABORT)
        n = leave_unknown_out(d, n);
    else if (f->commit.verdict == VERDICT_COMMIT)
        crash_point(CRASH_COORD_ALL_VOTED);
    r.decide.verdict = (uint8_t)f->commit.verdict;
    r.decide.origin = (uint8_t)f->origin;
    r.decide.agents_finish = f->commit.agents_finish;
    r.decide.reason = naming_join(f->label, f->commit.verdict == VERDICT_ABORT ? f->reason : NULL, text);
    r.decide.n_branches = n;
    r.decide.branches = d->branches;
    f->ticket = leader_log(d, &r);
}

static void queue_end(struct leader *d, struct flight *f)
{
    if (f->ending_queued)
        return;
    f->ending_queued = true;
    DL_APPEND2(d->ends, f, end_prev, end_next);
    leader_lazily(d);
    if (locker_find(ledger_locks(d->ledger), f->id.session, f->id.sequence) != NULL)
        (void)leader_barrier(d); /* the end releases locks, so it must not wait */
}

void flights_flush(struct leader *d)
{
    struct flight *f, *next;

    DL_FOREACH_SAFE2(d->ends, f, next, end_next)
    {
        struct record r = {.type = RECORD_END, .session = f->id.session, .sequence = f->id.sequence};

        crash_point(CRASH_COORD_BEFORE_END);
        f->ticket = leader_log(d, &r);
        f->ending_queued = false;
        DL_DELETE2(d->ends, f, end_prev, end_next);
    }
}

/* If too many heuristic outcomes are kept already, the transaction stays unfinished and counts in its
 * client's share until an operator has deleted some. Otherwise a client could fill the ledger by having
 * branches committed that it never prepared: each of them leaves a heuristic outcome. */
void flights_note_heuristic(struct leader *d, struct flight *f, struct commit_branch *b, enum heuristic kind,
                            const char *text)
{
    struct errand *errand = flight_errand(f, b);
    struct record r = {.type = RECORD_HEURISTIC, .session = f->id.session, .sequence = f->id.sequence};

    if (errand->noted || b->state != BRANCH_FINISHING)
        return;
    if (!shares_keep_heuristic(d, b->resource)) {
        flights_problem(
            f, b, "too many heuristic outcomes are kept already: forget some of them with txadmin forget");
        return;
    }
    errand->noted = true;
    r.heuristic.branch = b->number;
    r.heuristic.kind = (uint8_t)kind;
    r.heuristic.resource = b->resource;
    r.heuristic.text = text;
    (void)leader_log(d, &r);
}

void flights_problem(struct flight *f, const struct commit_branch *b, const char *text)
{
    flight_set_text(&flight_errand(f, b)->problem, text);
}

/* Steps */

void flights_do(struct leader *d, struct flight *f, unsigned actions)
{
    shares_update(d, f);
    if (actions & COMMIT_DO_PREPARE)
        ask_votes(d, f);
    if (actions & COMMIT_DO_SETTLE)
        staged_settle(d, f);
    if ((actions & COMMIT_DO_PROPOSE) && !pauses_keep(d, f))
        propose(d, f);
    if (actions & COMMIT_DO_ANSWER)
        answer_waiters(d, f);
    if (actions & COMMIT_DO_HAND_OUT)
        hand_out(d, f);
    if ((actions & COMMIT_DO_COMPLETE) && commit_completed(&f->commit))
        answer_waiters(d, f);
    if (actions & COMMIT_DO_END)
        queue_end(d, f);
    if (actions & COMMIT_DO_DROP)
        drop(d, f);
}

static void step(struct leader *d, struct flight *f, enum commit_event event)
{
    flights_do(d, f, commit_step(&f->commit, event));
}

/* Replaces what was requested by the decision that stands. Even the branches may be those of another
 * proposal. Proofs stay in the record. */
static void take_over(struct leader *d, struct flight *f, const struct decision *decision)
{
    for (size_t i = 0; i < decision->n_branches; i++) {
        const struct decision_branch *from = &decision->branches[i];

        d->branches[i] =
            (struct branch_ref){.number = from->number, .kind = from->kind, .resource = from->resource};
    }
    flight_set_branches(f, d->branches, decision->n_branches);
    for (size_t i = 0; i < decision->n_branches; i++)
        f->commit.branches[i].state =
            decision->branches[i].heuristic == HEURISTIC_NONE ? BRANCH_FINISHING : BRANCH_DONE;
    f->commit.verdict = decision->verdict;
    f->commit.agents_finish = f->commit.agents_finish || decision->agents_finish;
    f->origin = decision->origin;
    f->since_ms = d->now;
}

/* A transaction that was staged before the group was restored from a backup is left to an operator. */
void flights_adopt(struct leader *d, const struct decision *decision)
{
    struct flight_start start = {
        .id = decision->id, .origin = decision->origin, .agents_finish = decision->agents_finish};
    struct flight *f;

    if (ledger_branch_standing(d->ledger, &decision->id) == STANDING_LOST)
        return;
    f = flights_add(d, &start);
    naming_keep(d, &f->id, &f->label);
    if (decision->verdict == VERDICT_STAGED) {
        staged_hold(d, f);
        return;
    }
    take_over(d, f, decision);
    step(d, f, COMMIT_STANDS);
}

void flights_decided(struct leader *d, const struct record *r, const struct ledger_result *result)
{
    const struct decision *decision = ledger_decision(d->ledger, r->session, r->sequence);
    struct flight *f = flights_find(d, r->session, r->sequence);

    crash_point(CRASH_COORD_APPLIED);
    if (f == NULL) {
        if (decision != NULL && !decision->ended)
            flights_adopt(d, decision);
        return;
    }
    if (f->commit.state >= COMMIT_RESOLVING)
        return;
    if (result->verdict == VERDICT_STAGED) {
        staged_applied(d, f, r);
        return;
    }
    if (result->verdict == VERDICT_NONE)
        flight_keep_waiters(f, 0); /* its client has acknowledged it, so nobody waits */
    if (result->verdict == VERDICT_NONE || decision == NULL) {
        step(d, f, COMMIT_PRESUMED);
        return;
    }
    moments_decided(d, &f->id, decision);
    take_over(d, f, decision);
    step(d, f, COMMIT_STANDS);
}

struct flight *flights_ending(const struct leader *d, const struct record *r)
{
    struct flight *f = flights_find(d, r->session, r->sequence);

    return f != NULL && (f->commit.state == COMMIT_RESOLVING || f->commit.state == COMMIT_ENDING) ? f : NULL;
}

void flights_ended(struct leader *d, const struct record *r)
{
    struct flight *f = flights_ending(d, r);

    if (f != NULL)
        step(d, f, COMMIT_ENDED);
}

/* The branch is finished once its heuristic outcome is in the log. This is also true for the next leader, and
 * if the entry came so late that the work was handed out again. */
void flights_heuristic(struct leader *d, const struct record *r)
{
    const struct decision *decision = ledger_decision(d->ledger, r->session, r->sequence);
    struct flight *f = flights_find(d, r->session, r->sequence);
    struct commit_branch *b;

    if (f == NULL) {
        if (decision != NULL && !decision->ended)
            flights_adopt(d, decision);
        return;
    }
    b = commit_find(&f->commit, r->heuristic.branch, r->heuristic.resource);
    if (b != NULL && b->state == BRANCH_FINISHING) {
        flight_cancel(f, b);
        flights_do(d, f, commit_report(&f->commit, b));
    }
}

/* Sessions */

/* The client is gone, so agents must finish its branches. A transaction without a decision will never be
 * committed: the end of the session is in the log (the fence). A staged transaction is not affected by that.
 * Its client will not say any more whether the branches are prepared, so agents must find out. */
void flights_session_over(struct leader *d, struct lease *lease)
{
    struct flight *f, *next;

    DL_FOREACH_SAFE2(lease->flights, f, next, mate_next)
    {
        leave_lease(f);
        if (f->commit.state == COMMIT_PREPARING)
            step(d, f, COMMIT_PRESUMED);
        else if (f->commit.state == COMMIT_STAGED)
            step(d, f, COMMIT_DOUBTED);
        else if (f->commit.state == COMMIT_RESOLVING)
            hand_out(d, f);
    }
}

static void resolved(struct leader *d, struct flight *f)
{
    if (f->commit.state != COMMIT_RESOLVING || f->origin == ORIGIN_OPERATOR)
        return;
    for (size_t i = 0; i < f->commit.n; i++)
        if (f->commit.branches[i].kind == BRANCH_DIRECT)
            flight_cancel(f, &f->commit.branches[i]);
    flights_do(d, f, commit_report_direct(&f->commit));
}

/* Walks through the range or through the session's flights, whichever is shorter. */
void flights_resolved(struct leader *d, struct lease *lease, const struct range *range)
{
    struct flight *f, *next;

    if (range->from <= range->to && range->to - range->from < 16) {
        for (uint64_t i = 0; i <= range->to - range->from; i++) {
            f = flights_find(d, lease->id, range->from + i);
            if (f != NULL)
                resolved(d, f);
        }
        return;
    }
    DL_FOREACH_SAFE2(lease->flights, f, next, mate_next)
    {
        if (f->id.sequence >= range->from && f->id.sequence <= range->to)
            resolved(d, f);
    }
}

/* Time */

static const char *voteless(const struct flight *f)
{
    for (size_t i = 0; i < f->commit.n; i++)
        if (f->commit.branches[i].state == BRANCH_VOTING)
            return f->commit.branches[i].resource;
    return "";
}

static void look(struct leader *d, struct flight *f)
{
    if (f->commit.state == COMMIT_RESOLVING) {
        hand_out(d, f);
    } else if (commit_staged(&f->commit)) {
        staged_look(d, f);
    } else if (f->commit.state == COMMIT_PREPARING) {
        if (d->now - f->since_ms < d->options.vote_timeout_ms) {
            ask_votes(d, f);
            return;
        }
        flights_reason(f, "resource %s did not vote within %u ms", voteless(f), d->options.vote_timeout_ms);
        f->origin = ORIGIN_COORDINATOR;
        f->cause = CAUSE_VOTE_TIMEOUT;
        step(d, f, COMMIT_OVERDUE);
    }
}

static void look_at_due(struct leader *d, struct flight **list)
{
    while (*list != NULL && (*list)->due_ms <= d->now) {
        struct flight *f = *list;

        DL_DELETE(*list, f);
        schedule(d, f);
        look(d, f);
    }
}

void flights_tick(struct leader *d)
{
    look_at_due(d, &d->due);
    look_at_due(d, &d->due_seldom);
}

/* The callers must ask again. But a staged transaction goes on without them. */
static void lost(struct leader *d, struct flight *f)
{
    flights_ask_again(d, f);
    if (ledger_branch_standing(d->ledger, &f->id) == STANDING_STAGED)
        staged_hold(d, f);
    else
        step(d, f, COMMIT_LOST);
}

void flights_lost(struct leader *d, uint64_t ticket)
{
    struct flight *f, *next;

    HASH_ITER(hh, d->flights, f, next)
    {
        if (f->ticket != ticket)
            continue;
        if (f->commit.state == COMMIT_STAGING || f->commit.state == COMMIT_DECIDING)
            lost(d, f);
        else if (f->commit.state == COMMIT_ENDING && !f->ending_queued)
            step(d, f, COMMIT_LOST);
    }
}

void flights_clear(struct leader *d, bool tell)
{
    struct flight *f, *next;

    HASH_ITER(hh, d->flights, f, next)
    {
        for (size_t i = 0; tell && i < f->n_waiters; i++)
            leader_reply_error(d, &f->waiters[i].to, TX_ENOTLEADER, "this coordinator has lost the lead");
        drop(d, f);
    }
}
