/* transactions: see transactions.h. */
#include "coordinator/leader/transactions.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/commit_pause.h"
#include "coordinator/leader/lineage.h"
#include "coordinator/leader/parallel_commit.h"
#include "coordinator/leader/quota.h"
#include "coordinator/leader/restore_xid.h"
#include "coordinator/leader/tasks.h"
#include "coordinator/leader/txn_name.h"
#include "coordinator/ledger/ledger_locks.h"
#include "libtx/shared/util/buf.h"
#include "libtx/shared/util/crash_point.h"

/* The memory of one transaction in flight: its branches, agents' work on them, and the callers that wait for an
 * answer. */

enum {
    /* The most requests that may wait for one transaction. A further one replaces the oldest. */
    WAITER_LIMIT = 4,
};

static char *flight_copy_text(const char *text)
{
    char *copy = leader_alloc(1, strlen(text) + 1);

    return strcpy(copy, text);
}

void flight_set_text(char **to, const char *text)
{
    free(*to);
    *to = text != NULL ? flight_copy_text(text) : NULL;
}

/* Branches */

static void free_branch_works(struct branch_task *tasks, size_t n)
{
    for (size_t i = 0; tasks != NULL && i < n; i++) {
        tasks_cancel(&tasks[i].task);
        free(tasks[i].problem);
        free((void *)(uintptr_t)tasks[i].task.who);
        free(tasks[i].evidence);
    }
    free(tasks);
}

static const char *best_evidence(const struct branch_ref *ref)
{
    return ref->early_vote != NULL ? ref->early_vote : ref->evidence;
}

/* The client reports the votes of direct branches, and the early votes of remote ones. */
static enum commit_branch_state reported_vote(const struct branch_ref *ref)
{
    return ref->kind == BRANCH_DIRECT || ref->early_vote != NULL ? BRANCH_VOTED_YES : BRANCH_VOTING;
}

/* Copies the branches and their strings into one allocation. */
static struct commit_branch *copy_branches(const struct branch_ref *branches, size_t n)
{
    size_t size = n * sizeof(struct commit_branch);
    struct commit_branch *copies;
    char *at;

    for (size_t i = 0; i < n; i++)
        size += packed_text_size(branches[i].resource) + packed_text_size(best_evidence(&branches[i]));
    if (size == 0)
        return NULL;
    copies = leader_alloc(1, size);
    at = (char *)(copies + n);
    for (size_t i = 0; i < n; i++) {
        struct branch_ref ref = branches[i];

        ref.resource = pack_text(&at, ref.resource);
        ref.evidence = pack_text(&at, best_evidence(&ref));
        commit_branch_init(&copies[i], &ref, reported_vote(&ref));
    }
    return copies;
}

void flight_set_branches(struct flight *f, const struct branch_ref *branches, size_t n)
{
    struct commit_branch *copies = copy_branches(branches, n);
    struct branch_task *old_works = f->tasks;
    size_t n_old = f->commit.n;

    shares_forget(f);
    free(f->commit.branches);
    f->tasks = NULL;
    f->commit.branches = copies;
    f->commit.n = n;
    for (size_t i = 0; i < n; i++)
        (void)flight_set_holder(f, &copies[i], branches[i].agent);
    free_branch_works(old_works, n_old); /* last, because `branches` may borrow their holders */
}

const char *flight_get_holder(const struct flight *f, const struct commit_branch *b)
{
    return f->tasks != NULL ? flight_find_task(f, b)->task.who : NULL;
}

bool flight_set_holder(struct flight *f, const struct commit_branch *b, const char *address)
{
    if (b->kind != BRANCH_REMOTE || address == NULL || *address == '\0' || flight_get_holder(f, b) != NULL)
        return false;
    flight_get_task(f, b)->task.who = flight_copy_text(address);
    return true;
}

struct branch_task *flight_get_task(struct flight *f, const struct commit_branch *b)
{
    if (f->tasks == NULL) {
        f->tasks = leader_alloc(f->commit.n, sizeof *f->tasks);
        for (size_t i = 0; i < f->commit.n; i++)
            f->tasks[i].flight = f;
    }
    return &f->tasks[b - f->commit.branches];
}

const struct branch_task *flight_find_task(const struct flight *f, const struct commit_branch *b)
{
    return f->tasks != NULL ? &f->tasks[b - f->commit.branches] : NULL;
}

void flight_cancel(struct flight *f, const struct commit_branch *b)
{
    if (f->tasks != NULL)
        tasks_cancel(&flight_get_task(f, b)->task);
}

const char *flight_keep_evidence(struct flight *f, const struct commit_branch *b, const char *evidence)
{
    struct branch_task *branch_task;

    if (evidence == NULL)
        return NULL;
    branch_task = flight_get_task(f, b);
    if (branch_task->evidence == NULL)
        flight_set_text(&branch_task->evidence, evidence);
    return branch_task->evidence;
}

/* Waiting callers */

void flight_wait(struct flight *f, const struct reply_to *to, uint8_t wait)
{
    struct flight_waiter *grown;

    if (f->n_waiters == WAITER_LIMIT) {
        memmove(&f->waiters[0], &f->waiters[1], (WAITER_LIMIT - 1) * sizeof f->waiters[0]);
        f->n_waiters--;
    } else {
        grown = leader_alloc(f->n_waiters + 1, sizeof *grown);
        if (f->n_waiters > 0)
            memcpy(grown, f->waiters, f->n_waiters * sizeof *grown);
        free(f->waiters);
        f->waiters = grown;
    }
    f->waiters[f->n_waiters++] = (struct flight_waiter){.to = *to, .wait = wait};
}

/* Keeps the first n waiting callers and removes the others. */
static void flight_keep_waiters(struct flight *f, size_t n)
{
    f->n_waiters = n;
    if (n > 0)
        return;
    free(f->waiters);
    f->waiters = NULL;
}

/* Frees everything that the flight owns, but not the flight. */
static void flight_release(struct flight *f)
{
    free_branch_works(f->tasks, f->commit.n);
    free(f->commit.branches);
    free(f->waiters);
    free(f->reason);
    free(f->label);
}

/* @MAIN PART */

/* The table of flights */

struct flight *flights_find(const struct leader *ld, uint64_t session, uint64_t sequence)
{
    struct flight_key key = {.session = session, .sequence = sequence};
    struct flight *f;

    HASH_FIND(hh, ld->flights, &key, sizeof key, f);
    return f;
}

bool flights_full(const struct leader *ld)
{
    return HASH_COUNT(ld->flights) >= ld->options.max_transactions;
}

/* Returns the shortest of a flight's timeouts. */
static uint64_t shortest_timer_ms(const struct leader *ld)
{
    uint64_t ms = RESEND_MS;

    if (ld->options.grace_ms < ms)
        ms = ld->options.grace_ms;
    if (ld->options.vote_timeout_ms < ms)
        ms = ld->options.vote_timeout_ms;
    return ms;
}

/* Returns whether all branches are left to agents, and no caller waits for the transaction. Then its only timer
 * is the one for resending work. After a long outage nearly all flights are in this state, and there may be a
 * hundred thousand, so the leader checks them less often. */
static bool is_left_to_agents(const struct leader *ld, const struct flight *f)
{
    return f->commit.state == COMMIT_RESOLVING && f->n_waiters == 0 &&
           ld->now - f->since_ms >= ld->options.grace_ms;
}

static struct flight **schedule_of(struct leader *ld, const struct flight *f)
{
    return f->seldom ? &ld->due_seldom : &ld->due;
}

/* All flights in a list get the same delay, so appending keeps the list sorted. */
static void schedule(struct leader *ld, struct flight *f)
{
    f->seldom = is_left_to_agents(ld, f);
    f->due_ms = ld->now + (f->seldom ? RESEND_MS : shortest_timer_ms(ld) / 4);
    DL_APPEND(*schedule_of(ld, f), f);
}

struct flight *flights_add(struct leader *ld, const struct flight_start *start)
{
    struct flight *f = leader_alloc(1, sizeof *f);
    struct client_session *client_session;

    f->id = start->id;
    f->origin = start->origin;
    f->started_ms = f->since_ms = ld->now;
    commit_fsm_init(&f->commit, start->verdict, start->agents_finish, NULL, 0);
    flight_set_branches(f, start->branches, start->n);
    HASH_ADD(hh, ld->flights, id.session, sizeof(struct flight_key), f);
    schedule(ld, f);
    client_session = leader_find_session(ld, f->id.session);
    f->client_session = client_session;
    if (client_session != NULL)
        DL_APPEND2(client_session->flights, f, sibling_prev, sibling_next);
    shares_join(ld, f);
    if (start->origin != ORIGIN_CLIENT) /* a client's own request already carries the label */
        naming_keep(ld, &f->id, &f->label);
    return f;
}

static void leave_session(struct flight *f)
{
    if (f->client_session != NULL)
        DL_DELETE2(f->client_session->flights, f, sibling_prev, sibling_next);
    f->client_session = NULL;
}

static void flights_drop(struct leader *ld, struct flight *f)
{
    leave_session(f);
    shares_leave(ld, f);
    pauses_forget(ld, f);
    DL_DELETE(*schedule_of(ld, f), f);
    if (f->ending_queued)
        DL_DELETE2(ld->ends, f, end_prev, end_next);
    HASH_DEL(ld->flights, f);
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

void flights_ask_again(struct leader *ld, struct flight *f)
{
    for (size_t i = 0; i < f->n_waiters; i++)
        leader_reply_unknown(ld, &f->waiters[i].to);
    flight_keep_waiters(f, 0);
}

static const char *over_reason(const struct leader *ld, uint64_t session)
{
    const struct session *s = ledger_session(ld->ledger, session);

    /* A closed session may leave the ledger at once, so a missing one counts as closed. */
    return s != NULL && s->state == SESSION_EXPIRED ? "session expired" : "session closed";
}

/* Returns the verdict of the record or the flight; if neither has one, the presumed ABORT. f may be NULL. */
static enum verdict flights_final_verdict(const struct decision *decision, const struct flight *f)
{
    if (decision != NULL)
        return decision->verdict;
    if (f != NULL && (f->commit.state == COMMIT_RESOLVING || f->commit.state == COMMIT_ENDING))
        return f->commit.verdict; /* an operator's FORGET has just deleted the record */
    return VERDICT_ABORT;
}

void flights_answer(struct leader *ld, const struct txid *id, const struct flight *f, const struct reply_to *to)
{
    const struct decision *decision = ledger_decision(ld->ledger, id->session, id->sequence);
    struct wire_message m = {.type = WIRE_DECIDED};

    m.decided.verdict = (uint8_t)flights_final_verdict(decision, f);
    m.decided.completed = f == NULL || commit_fsm_completed(&f->commit);
    m.decided.report_at_once = ld->now < ld->holds.hurry_until_ms;
    if (decision != NULL) {
        m.decided.heuristic = (uint8_t)decision->heuristic;
        m.decided.reason = naming_reason(decision);
    } else if (m.decided.verdict == VERDICT_ABORT) {
        m.decided.reason = over_reason(ld, id->session);
    }
    leader_reply(ld, to, &m);
    crash_point(CRASH_COORD_ANSWERED);
}

/* Answers callers that wait for the decision. If the transaction is completed, answers all others, too. */
static void answer_waiters(struct leader *ld, struct flight *f)
{
    bool completed = commit_fsm_completed(&f->commit);
    size_t left = 0;

    for (size_t i = 0; i < f->n_waiters; i++) {
        if (completed || f->waiters[i].wait == WAIT_DECIDED)
            flights_answer(ld, &f->id, f, &f->waiters[i].to);
        else
            f->waiters[left++] = f->waiters[i];
    }
    flight_keep_waiters(f, left);
}

/* Work */

/* TASK_PREPARE carries the evidence that the client sent. All other work gets the evidence from the transaction's
 * record. That record stays until every branch is finished. An operator's FORGET can end it earlier only if all
 * branches are heuristic, and flights_heuristic() has finished those. */
static struct wire_task branch_task_item(const struct leader *ld, const struct task *w)
{
    const struct branch_task *branch_task =
        (const struct branch_task *)((const char *)w - offsetof(struct branch_task, task));
    const struct flight *f = branch_task->flight;
    const struct commit_branch *b = &f->commit.branches[branch_task - f->tasks];

    return (struct wire_task){.kind = branch_task->kind,
                                   .id = f->id,
                                   .label = f->label,
                                   .branch = b->number,
                                   .branch_kind = b->kind,
                                   .resource = b->resource,
                                   .evidence =
                                       branch_task->kind == TASK_PREPARE
                                           ? b->evidence
                                           : ledger_branch_evidence(ld->ledger, &f->id, b->number, b->resource)};
}

void flights_queue(struct leader *ld, struct flight *f, struct commit_branch *b, enum task_kind kind)
{
    struct branch_task *branch_task = flight_get_task(f, b);
    struct task *task = &branch_task->task;

    if (!tasks_due(ld, task))
        return;
    branch_task->noted = false;
    if (branch_task->kind != (uint8_t)kind)
        task->stuck = false;
    branch_task->kind = (uint8_t)kind;
    task->urgent = f->n_waiters > 0;
    if (kind == TASK_PREPARE)
        task->for_whom = FOR_OWNING_AGENT;
    else /* votes on a staged branch come from one agent, whose server is also the one that is checked */
        task->for_whom = kind == TASK_RESOLVE_STAGED ? FOR_FIRST_OR_ANY : FOR_HOLDER_OR_ANY;
    task->id = &f->id;
    task->is_held = b->kind == BRANCH_REMOTE;
    task->resource = b->resource;
    task->item = branch_task_item;
    tasks_add(ld, task);
}

/* Returns whether agents may finish the branch. A direct branch is left to its client for a while, which is
 * faster because it has the connection. */
static bool for_agents(const struct leader *ld, const struct flight *f, const struct commit_branch *b)
{
    return b->kind == BRANCH_REMOTE || f->commit.agents_finish || f->client_session == NULL ||
           ld->now - f->since_ms >= ld->options.grace_ms;
}

static void flights_hand_out(struct leader *ld, struct flight *f)
{
    enum task_kind kind = f->commit.verdict == VERDICT_COMMIT ? TASK_COMMIT : TASK_ROLLBACK;

    for (size_t i = 0; i < f->commit.n; i++) {
        struct commit_branch *b = &f->commit.branches[i];

        if (b->state == BRANCH_FINISHING && for_agents(ld, f, b))
            flights_queue(ld, f, b, kind);
    }
}

static void ask_votes(struct leader *ld, struct flight *f)
{
    for (size_t i = 0; i < f->commit.n; i++)
        if (f->commit.branches[i].state == BRANCH_VOTING)
            flights_queue(ld, f, &f->commit.branches[i], TASK_PREPARE);
}

void flights_agents_finish(struct leader *ld, struct flight *f)
{
    f->commit.agents_finish = true;
    if (f->commit.state == COMMIT_RESOLVING)
        flights_hand_out(ld, f);
}

void flights_seen(struct leader *ld, struct flight *f, struct commit_branch *b)
{
    if (f->commit.state == COMMIT_RESOLVING && b->state == BRANCH_FINISHING && for_agents(ld, f, b))
        flights_queue(ld, f, b, f->commit.verdict == VERDICT_COMMIT ? TASK_COMMIT : TASK_ROLLBACK);
}

void flights_learn_holder(struct leader *ld, struct flight *f, struct commit_branch *b, const char *address)
{
    if (!flight_set_holder(f, b, address) || b->state != BRANCH_FINISHING)
        return;
    flight_cancel(f, b);
    flight_get_task(f, b)->task.tries = 0;
    flights_seen(ld, f, b);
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

static void flights_propose(struct leader *ld, struct flight *f)
{
    char text[TEXT_LIMIT + 1];
    struct branch_ref branches[BRANCH_LIMIT];
    size_t n = commit_fsm_decided_branches(&f->commit, branches);
    struct record r = {.type = RECORD_DECIDE, .session = f->id.session, .sequence = f->id.sequence};

    if (f->commit.verdict == VERDICT_ABORT)
        n = leave_unknown_out(ld, branches, n);
    else if (f->commit.verdict == VERDICT_COMMIT)
        crash_point(CRASH_COORD_ALL_VOTED);
    r.decide.verdict = (uint8_t)f->commit.verdict;
    r.decide.origin = (uint8_t)f->origin;
    r.decide.agents_finish = f->commit.agents_finish;
    r.decide.reason = naming_join(f->label, f->commit.verdict == VERDICT_ABORT ? f->reason : NULL, text);
    r.decide.n_branches = n;
    r.decide.branches = branches;
    f->ticket = leader_log(ld, &r);
}

static void queue_end(struct leader *ld, struct flight *f)
{
    if (f->ending_queued)
        return;
    f->ending_queued = true;
    DL_APPEND2(ld->ends, f, end_prev, end_next);
    leader_propose_soon(ld);
    if (locker_find(ledger_locks(ld->ledger), f->id.session, f->id.sequence) != NULL)
        (void)leader_barrier(ld); /* the end record releases locks, so propose it at once */
}

void flights_flush(struct leader *ld)
{
    struct flight *f, *next;

    DL_FOREACH_SAFE2(ld->ends, f, next, end_next)
    {
        struct record r = {.type = RECORD_END, .session = f->id.session, .sequence = f->id.sequence};

        if (lineage_delaying_end(ld, f) != NULL)
            continue;
        crash_point(CRASH_COORD_BEFORE_END);
        f->ticket = leader_log(ld, &r);
        f->ending_queued = false;
        DL_DELETE2(ld->ends, f, end_prev, end_next);
    }
}

/* If too many heuristic outcomes are kept already, the transaction stays unfinished and counts in its
 * client's share until an operator has deleted some. Otherwise a client could fill the ledger by having
 * branches committed that it never prepared: each of them leaves a heuristic outcome. */
void flights_note_heuristic(struct leader *ld, struct flight *f, struct commit_branch *b, enum heuristic kind,
                            const char *text)
{
    struct branch_task *branch_task = flight_get_task(f, b);
    struct record r = {.type = RECORD_HEURISTIC, .session = f->id.session, .sequence = f->id.sequence};

    if (branch_task->noted || b->state != BRANCH_FINISHING)
        return;
    if (!shares_keep_heuristic(ld, b->resource)) {
        flights_problem(
            f, b, "too many heuristic outcomes are kept already: forget some of them with txadmin forget");
        return;
    }
    branch_task->noted = true;
    r.heuristic.branch = b->number;
    r.heuristic.kind = (uint8_t)kind;
    r.heuristic.resource = b->resource;
    r.heuristic.text = text;
    (void)leader_log(ld, &r);
}

void flights_problem(struct flight *f, const struct commit_branch *b, const char *text)
{
    flight_set_text(&flight_get_task(f, b)->problem, text);
}

/* Steps */

void flights_do(struct leader *ld, struct flight *f, unsigned actions)
{
    shares_update(ld, f);
    if (actions & COMMIT_DO_PREPARE)
        ask_votes(ld, f);
    if (actions & COMMIT_DO_RESOLVE_STAGED)
        staged_resolve_branches(ld, f);
    if ((actions & COMMIT_DO_PROPOSE) && !pauses_delay(ld, f))
        flights_propose(ld, f);
    if (actions & COMMIT_DO_ANSWER)
        answer_waiters(ld, f);
    if (actions & COMMIT_DO_HAND_OUT)
        flights_hand_out(ld, f);
    if ((actions & COMMIT_DO_COMPLETE) && commit_fsm_completed(&f->commit))
        answer_waiters(ld, f);
    if (actions & COMMIT_DO_END)
        queue_end(ld, f);
    if (actions & COMMIT_DO_DROP)
        flights_drop(ld, f);
}

void flights_step(struct leader *ld, struct flight *f, enum commit_event event)
{
    flights_do(ld, f, commit_fsm_step(&f->commit, event));
}

/* Replaces the flight's verdict and branches by the logged ones, because another proposal may have won. The
 * evidence are not copied; they stay in the record. */
static void flights_load_decision(struct leader *ld, struct flight *f, const struct decision *decision)
{
    struct branch_ref branches[BRANCH_LIMIT];

    for (size_t i = 0; i < decision->n_branches; i++) {
        const struct decision_branch *from = &decision->branches[i];
        const struct commit_branch *known = commit_fsm_find(&f->commit, from->number, from->resource);

        branches[i] = (struct branch_ref){.number = from->number,
                                          .kind = from->kind,
                                          .resource = from->resource,
                                          .agent = known != NULL ? flight_get_holder(f, known) : NULL};
    }
    flight_set_branches(f, branches, decision->n_branches);
    for (size_t i = 0; i < decision->n_branches; i++)
        f->commit.branches[i].state =
            decision->branches[i].heuristic == HEURISTIC_NONE ? BRANCH_FINISHING : BRANCH_DONE;
    f->commit.verdict = decision->verdict;
    f->commit.agents_finish = f->commit.agents_finish || decision->agents_finish;
    f->origin = decision->origin;
    f->since_ms = ld->now;
}

void flights_adopt(struct leader *ld, const struct decision *decision)
{
    struct flight_start start = {
        .id = decision->id, .origin = decision->origin, .agents_finish = decision->agents_finish};
    struct flight *f;

    if (ledger_branch_status(ld->ledger, &decision->id) == STATUS_LOST)
        return;
    f = flights_add(ld, &start);
    naming_keep(ld, &f->id, &f->label);
    if (decision->verdict == VERDICT_STAGED) {
        staged_resume(ld, f);
        return;
    }
    flights_load_decision(ld, f, decision);
    flights_step(ld, f, COMMIT_DECISION_LOGGED);
}

void flights_decided(struct leader *ld, const struct record *r, const struct ledger_result *result)
{
    const struct decision *decision = ledger_decision(ld->ledger, r->session, r->sequence);
    struct flight *f = flights_find(ld, r->session, r->sequence);

    crash_point(CRASH_COORD_APPLIED);
    if (f == NULL) {
        if (decision != NULL && !decision->ended)
            flights_adopt(ld, decision);
        return;
    }
    if (f->commit.state >= COMMIT_RESOLVING)
        return;
    if (result->verdict == VERDICT_STAGED) {
        staged_applied(ld, f, r);
        return;
    }
    if (result->verdict == VERDICT_NONE)
        flight_keep_waiters(f, 0); /* the client has acknowledged the transaction, so nobody waits */
    if (result->verdict == VERDICT_NONE || decision == NULL) {
        flights_step(ld, f, COMMIT_PRESUMED);
        return;
    }
    horizons_decided(ld, &f->id, decision);
    flights_load_decision(ld, f, decision);
    flights_step(ld, f, COMMIT_DECISION_LOGGED);
}

struct flight *flights_ending(const struct leader *ld, const struct record *r)
{
    struct flight *f = flights_find(ld, r->session, r->sequence);

    return f != NULL && (f->commit.state == COMMIT_RESOLVING || f->commit.state == COMMIT_ENDING) ? f : NULL;
}

void flights_ended(struct leader *ld, const struct record *r)
{
    struct flight *f = flights_ending(ld, r);

    if (f != NULL)
        flights_step(ld, f, COMMIT_ENDED);
}

/* The branch is finished once its heuristic outcome is in the log. That holds even if another leader proposed
 * the record, or if the work was resent meanwhile. */
void flights_heuristic(struct leader *ld, const struct record *r)
{
    const struct decision *decision = ledger_decision(ld->ledger, r->session, r->sequence);
    struct flight *f = flights_find(ld, r->session, r->sequence);
    struct commit_branch *b;

    if (f == NULL) {
        if (decision != NULL && !decision->ended)
            flights_adopt(ld, decision);
        return;
    }
    b = commit_fsm_find(&f->commit, r->heuristic.branch, r->heuristic.resource);
    if (b != NULL && b->state == BRANCH_FINISHING) {
        flight_cancel(f, b);
        flights_do(ld, f, commit_fsm_report(&f->commit, b));
    }
}

/* Sessions */

/* The client is gone, so agents must finish its branches. A transaction without a decision will never be
 * committed: the end of the session is in the log (the fence). The fence does not abort a staged transaction,
 * but its client can no longer report whether the branches are prepared, so agents must find out. */
void flights_session_over(struct leader *ld, struct client_session *client_session)
{
    struct flight *f, *next;

    DL_FOREACH_SAFE2(client_session->flights, f, next, sibling_next)
    {
        leave_session(f);
        if (f->commit.state == COMMIT_PREPARING)
            flights_step(ld, f, COMMIT_PRESUMED);
        else if (f->commit.state == COMMIT_STAGED)
            flights_step(ld, f, COMMIT_CLIENT_SILENT);
        else if (f->commit.state == COMMIT_RESOLVING)
            flights_hand_out(ld, f);
    }
}

static void flights_client_finished(struct leader *ld, struct flight *f)
{
    if (f->commit.state != COMMIT_RESOLVING || f->origin == ORIGIN_OPERATOR)
        return;
    for (size_t i = 0; i < f->commit.n; i++) {
        struct commit_branch *b = &f->commit.branches[i];

        if (b->kind != BRANCH_DIRECT)
            continue;
        if (f->commit.verdict == VERDICT_COMMIT && b->state == BRANCH_FINISHING)
            lineage_note_commit(ld, f, b, NULL);
        flight_cancel(f, b);
    }
    flights_do(ld, f, commit_fsm_report_direct(&f->commit));
}

/* Looks up each number of a short range. For a long one, walks the session's flights instead. */
void flights_resolved(struct leader *ld, struct client_session *client_session, const struct range *range)
{
    struct flight *f, *next;

    if (range->from <= range->to && range->to - range->from < 16) {
        for (uint64_t i = 0; i <= range->to - range->from; i++) {
            f = flights_find(ld, client_session->id, range->from + i);
            if (f != NULL)
                flights_client_finished(ld, f);
        }
        return;
    }
    DL_FOREACH_SAFE2(client_session->flights, f, next, sibling_next)
    {
        if (f->id.sequence >= range->from && f->id.sequence <= range->to)
            flights_client_finished(ld, f);
    }
}

/* Time */

static const char *resource_without_vote(const struct flight *f)
{
    for (size_t i = 0; i < f->commit.n; i++)
        if (f->commit.branches[i].state == BRANCH_VOTING)
            return f->commit.branches[i].resource;
    return "";
}

static void flights_check_timers(struct leader *ld, struct flight *f)
{
    if (f->commit.state == COMMIT_RESOLVING) {
        flights_hand_out(ld, f);
    } else if (commit_fsm_staged(&f->commit)) {
        staged_tick(ld, f);
    } else if (f->commit.state == COMMIT_PREPARING) {
        if (ld->now - f->since_ms < ld->options.vote_timeout_ms) {
            ask_votes(ld, f);
            return;
        }
        flights_reason(f, "resource %s did not vote within %u ms", resource_without_vote(f),
                       ld->options.vote_timeout_ms);
        f->origin = ORIGIN_COORDINATOR;
        f->cause = CAUSE_VOTE_TIMEOUT;
        flights_step(ld, f, COMMIT_OVERDUE);
    }
}

static void flights_check_due(struct leader *ld, struct flight **list)
{
    while (*list != NULL && (*list)->due_ms <= ld->now) {
        struct flight *f = *list;

        DL_DELETE(*list, f);
        schedule(ld, f);
        flights_check_timers(ld, f);
    }
}

void flights_tick(struct leader *ld)
{
    flights_check_due(ld, &ld->due);
    flights_check_due(ld, &ld->due_seldom);
}

/* The proposal may be lost, so the callers must ask again. A staged transaction continues without them. */
static void flights_proposal_lost(struct leader *ld, struct flight *f)
{
    flights_ask_again(ld, f);
    if (ledger_branch_status(ld->ledger, &f->id) == STATUS_STAGED)
        staged_resume(ld, f);
    else
        flights_step(ld, f, COMMIT_LOST);
}

void flights_lost(struct leader *ld, uint64_t ticket)
{
    struct flight *f, *next;

    HASH_ITER(hh, ld->flights, f, next)
    {
        if (f->ticket != ticket)
            continue;
        if (f->commit.state == COMMIT_STAGING || f->commit.state == COMMIT_DECIDING)
            flights_proposal_lost(ld, f);
        else if (f->commit.state == COMMIT_ENDING && !f->ending_queued)
            flights_step(ld, f, COMMIT_LOST);
    }
}

void flights_clear(struct leader *ld, bool notify)
{
    struct flight *f, *next;

    HASH_ITER(hh, ld->flights, f, next)
    {
        for (size_t i = 0; notify && i < f->n_waiters; i++)
            leader_reply_deposed(ld, &f->waiters[i].to);
        flights_drop(ld, f);
    }
}
