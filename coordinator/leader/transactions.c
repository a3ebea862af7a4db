/* transactions: keeps the table of transactions, and carries out the actions of their state machines. */
#include "coordinator/leader/transactions.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/commit_pause.h"
#include "coordinator/leader/decision_facts.h"
#include "coordinator/leader/joins.h"
#include "coordinator/leader/lineage.h"
#include "coordinator/leader/parallel_commit.h"
#include "coordinator/leader/quota.h"
#include "coordinator/leader/recovery.h"
#include "coordinator/leader/resources.h"
#include "coordinator/leader/restore_xid.h"
#include "coordinator/leader/suspects.h"
#include "coordinator/leader/tasks.h"
#include "coordinator/leader/txn_name.h"
#include "coordinator/ledger/ledger_locks.h"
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

/* All transactions in a list get the same delay, so appending keeps the list sorted. */
static void schedule(struct leader *ld, struct leader_txn *t)
{
    t->seldom = is_left_to_agents(ld, t);
    t->due_ms = ld->now + (t->seldom ? RESEND_MS : shortest_timer_ms(ld) / 4);
    DL_APPEND(*schedule_of(ld, t), t);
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
        txn_name_keep(ld, &t->id, &t->label);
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
    commit_pause_forget(ld, t);
    DL_DELETE(*schedule_of(ld, t), t);
    if (t->ending_queued)
        DL_DELETE2(ld->ends, t, end_prev, end_next);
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
}

/* Answers */

void transactions_ask_again(struct leader *ld, struct leader_txn *t)
{
    for (size_t i = 0; i < t->n_waiters; i++)
        leader_reply_unknown(ld, &t->waiters[i].to);
    leader_txn_keep_waiters(t, 0);
}

static void explain_presumed_abort(const struct leader *ld, uint64_t session, struct wire_decided *out)
{
    const struct session *s = ledger_session(ld->ledger, session);
    /* A closed session may leave the ledger at once, so a missing one counts as closed. */
    bool has_expired = s != NULL && s->state == SESSION_EXPIRED;

    out->reason = has_expired ? "session expired" : "session closed";
    out->cause = has_expired ? WIRE_CAUSE_UNAVAILABLE : WIRE_CAUSE_REFUSED;
}

/* Adds the cause. The log may have cut the reason short, so this leader's own copy is better. */
static void explain_logged_abort(const struct decision *decision, const struct leader_txn *t,
                                 char resource[NAME_LIMIT + 1], struct wire_decided *out)
{
    if (decision_facts_get_cause(txn_name_skip(decision), &out->cause, resource))
        out->resource = resource;
    if (t != NULL && t->reason != NULL && out->reason != NULL &&
        strncmp(t->reason, out->reason, strlen(out->reason)) == 0)
        out->reason = t->reason;
    out->reason = suspects_reword(out->reason);
}

/* Returns the verdict of the record or the transaction; if neither has one, the presumed ABORT. `t` may be
 * NULL. */
static enum verdict transactions_final_verdict(const struct decision *decision, const struct leader_txn *t)
{
    if (decision != NULL)
        return decision->verdict;
    if (t != NULL && (t->commit.state == COMMIT_RESOLVING || t->commit.state == COMMIT_ENDING))
        return t->commit.verdict; /* an operator's FORGET has just deleted the record */
    return VERDICT_ABORT;
}

/* Returns what the agent has reported about the worst heuristic outcome, or NULL. */
static const char *explain_heuristic(const struct decision *decision, char text[TEXT_LIMIT + 1])
{
    for (size_t i = 0; decision->heuristic != HEURISTIC_NONE && i < decision->n_branches; i++) {
        const struct decision_branch *b = &decision->branches[i];

        if (b->heuristic == decision->heuristic && b->heuristic_text != NULL) {
            snprintf(text, TEXT_LIMIT + 1, "%s: %s", b->resource, b->heuristic_text);
            return text;
        }
    }
    return NULL;
}

void transactions_answer(struct leader *ld, const struct txid *id, const struct leader_txn *t,
                         const struct reply_to *to)
{
    const struct decision *decision = ledger_decision(ld->ledger, id->session, id->sequence);
    struct wire_message m = {.type = WIRE_DECIDED};
    char text[TEXT_LIMIT + 1];
    uint8_t calls[CALL_LIMIT / 8];

    m.decided.verdict = (uint8_t)transactions_final_verdict(decision, t);
    m.decided.completed = t == NULL || commit_fsm_completed(&t->commit);
    m.decided.report_at_once = commit_pause_hurries(ld) || (t != NULL && commit_fsm_awaits_client(&t->commit));
    if (decision != NULL) {
        m.decided.heuristic = (uint8_t)decision->heuristic;
        m.decided.reason =
            decision->verdict == VERDICT_COMMIT ? explain_heuristic(decision, text) : txn_name_reason(decision);
        if (decision->verdict == VERDICT_ABORT)
            explain_logged_abort(decision, t, text, &m.decided);
    } else if (m.decided.verdict == VERDICT_ABORT) {
        explain_presumed_abort(ld, id->session, &m.decided);
    }
    if (m.decided.verdict == VERDICT_ABORT)
        m.decided.joined_calls = joins_list_calls(ld, id, calls);
    leader_reply(ld, to, &m);
    crash_point(CRASH_COORD_ANSWERED);
}

bool transactions_can_answer(const struct leader_txn *t, uint8_t wait)
{
    return wait == WAIT_DECIDED || (wait == WAIT_WRITERS ? commit_fsm_completed_up_to(&t->commit, ORDER_FIRST)
                                                         : commit_fsm_completed(&t->commit));
}

static void answer_waiters(struct leader *ld, struct leader_txn *t)
{
    size_t left = 0;

    for (size_t i = 0; i < t->n_waiters; i++) {
        if (transactions_can_answer(t, t->waiters[i].wait))
            transactions_answer(ld, &t->id, t, &t->waiters[i].to);
        else
            t->waiters[left++] = t->waiters[i];
    }
    leader_txn_keep_waiters(t, left);
}

/* Tasks */

/* TASK_PREPARE carries the evidence that the client sent. All other tasks get the evidence from the
 * transaction's record. That record stays until every branch is finished. An operator's FORGET can end it
 * earlier only if all branches are heuristic, and transactions_heuristic() has finished those. */
static struct wire_task branch_task_item(const struct leader *ld, const struct task *task)
{
    const struct branch_task *branch_task =
        (const struct branch_task *)((const char *)task - offsetof(struct branch_task, task));
    const struct leader_txn *t = branch_task->leader_txn;
    const struct commit_branch *b = &t->commit.branches[branch_task - t->tasks];

    return (struct wire_task){.kind = branch_task->kind,
                              .id = t->id,
                              .label = t->label,
                              .branch = b->number,
                              .branch_kind = b->kind,
                              .resource = b->resource,
                              .owner = branch_task->kind == TASK_PREPARE ? branch_task->owner : NULL,
                              .evidence =
                                  branch_task->kind == TASK_PREPARE
                                      ? b->evidence
                                      : ledger_branch_evidence(ld->ledger, &t->id, b->number, b->resource)};
}

void transactions_queue(struct leader *ld, struct leader_txn *t, struct commit_branch *b, enum task_kind kind)
{
    struct branch_task *branch_task = leader_txn_get_task(t, b);
    struct task *task = &branch_task->task;

    if (!tasks_due(ld, task))
        return;
    branch_task->noted = false;
    if (branch_task->kind != (uint8_t)kind)
        task->stuck = false;
    branch_task->kind = (uint8_t)kind;
    task->urgent = t->n_waiters > 0;
    if (kind == TASK_PREPARE)
        task->for_whom = FOR_OWNING_AGENT;
    else /* votes on a staged branch come from one agent, whose server is also the one that is checked */
        task->for_whom = kind == TASK_RESOLVE_STAGED ? FOR_FIRST_OR_ANY : FOR_OWNING_AGENT_OR_ANY;
    task->id = &t->id;
    task->is_remote = b->kind == BRANCH_REMOTE;
    task->resource = b->resource;
    task->item = branch_task_item;
    tasks_add(ld, task);
}

const char *transactions_awaited(const struct leader *ld, const struct leader_txn *t, enum commit_order order)
{
    const struct commit_branch *b = commit_fsm_awaited(&t->commit, order);

    if (b != NULL)
        return b->resource;
    if (order == ORDER_FIRST || t->origin != ORIGIN_OPERATOR || t->commit.verdict != VERDICT_COMMIT)
        return NULL;
    return recovery_awaited(ld, &t->id, &t->commit, order);
}

/* Returns whether agents may finish the branch. A direct branch is left to its client for a while, which is
 * faster because it has the connection. */
static bool for_agents(const struct leader *ld, const struct leader_txn *t, const struct commit_branch *b)
{
    if (transactions_awaited(ld, t, (enum commit_order)b->order) != NULL)
        return false;
    return !commit_branch_is_with_client(b) || t->commit.agents_finish || t->client_session == NULL ||
           ld->now - t->since_ms >= ld->options.grace_ms;
}

static void hand_out_branch(struct leader *ld, struct leader_txn *t, struct commit_branch *b)
{
    if (b->state == BRANCH_FINISHING && for_agents(ld, t, b) && !joins_hand_out(ld, t, b->number))
        transactions_queue(ld, t, b, t->commit.verdict == VERDICT_COMMIT ? TASK_COMMIT : TASK_ROLLBACK);
}

static void transactions_hand_out(struct leader *ld, struct leader_txn *t)
{
    for (size_t i = 0; i < t->commit.n; i++)
        hand_out_branch(ld, t, &t->commit.branches[i]);
}

static void ask_votes(struct leader *ld, struct leader_txn *t)
{
    for (size_t i = 0; i < t->commit.n; i++)
        if (t->commit.branches[i].state == BRANCH_VOTING)
            transactions_queue(ld, t, &t->commit.branches[i], TASK_PREPARE);
}

void transactions_agents_finish(struct leader *ld, struct leader_txn *t)
{
    t->commit.agents_finish = true;
    if (t->commit.state == COMMIT_RESOLVING)
        transactions_hand_out(ld, t);
}

void transactions_seen(struct leader *ld, struct leader_txn *t, struct commit_branch *b)
{
    if (t->commit.state == COMMIT_RESOLVING)
        hand_out_branch(ld, t, b);
}

void transactions_learn_owning_agent(struct leader *ld, struct leader_txn *t, struct commit_branch *b,
                                     const char *address)
{
    if (!leader_txn_set_owning_agent(t, b, address) || b->state != BRANCH_FINISHING)
        return;
    leader_txn_cancel_task(t, b);
    leader_txn_get_task(t, b)->task.tries = 0;
    transactions_seen(ld, t, b);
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

/* Recovery and operators know a branch only from a scan, so its service comes from the joins. */
static void name_services(const struct leader *ld, const struct leader_txn *t, struct branch_ref *branches,
                          size_t n)
{
    for (struct branch_ref *b = branches; b < branches + n; b++) {
        if (!branch_is_joined(b->number))
            continue;
        b->service = leader_txn_get_service(t, commit_fsm_find(&t->commit, b->number, b->resource));
        if (b->service == NULL)
            b->service = joins_find_service(ld, &t->id, b->number);
    }
}

static void transactions_propose(struct leader *ld, struct leader_txn *t)
{
    char text[TEXT_LIMIT + 1], facts[TEXT_LIMIT + 1], with_services[TEXT_LIMIT + 1];
    struct branch_ref branches[BRANCH_LIMIT];
    size_t n = commit_fsm_decided_branches(&t->commit, branches);
    struct record r = {.type = RECORD_DECIDE, .session = t->id.session, .sequence = t->id.sequence};

    if (t->commit.verdict == VERDICT_ABORT) {
        n = leave_unknown_out(ld, branches, n);
        r.decide.reason = decision_facts_put_cause(&t->failure, t->blamed, t->reason, facts);
    } else if (t->commit.verdict == VERDICT_COMMIT) {
        crash_point(CRASH_COORD_ALL_VOTED);
        r.decide.reason = decision_facts_put_ranks(branches, n, facts);
    }
    name_services(ld, t, branches, n);
    r.decide.reason =
        decision_facts_put_services(branches, n, r.decide.reason, txn_name_room(t->label), with_services);
    r.decide.verdict = (uint8_t)t->commit.verdict;
    r.decide.origin = (uint8_t)t->origin;
    r.decide.agents_finish = t->commit.agents_finish;
    r.decide.reason = txn_name_join(t->label, r.decide.reason, text);
    r.decide.n_branches = n;
    r.decide.branches = branches;
    t->proposal_id = leader_log(ld, &r);
}

static void queue_end(struct leader *ld, struct leader_txn *t)
{
    if (t->ending_queued)
        return;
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

        if (lineage_delaying_end(ld, t) != NULL)
            continue;
        crash_point(CRASH_COORD_BEFORE_END);
        t->proposal_id = leader_log(ld, &r);
        t->ending_queued = false;
        DL_DELETE2(ld->ends, t, end_prev, end_next);
    }
}

/* If too many heuristic outcomes are kept already, the transaction stays unfinished and counts in its client's
 * quota until an operator has deleted some. Otherwise a client could fill the ledger by having branches
 * committed that it never prepared: each of them leaves a heuristic outcome. */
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
        ask_votes(ld, t);
    if (actions & COMMIT_DO_RESOLVE_STAGED)
        parallel_commit_inspect(ld, t);
    if ((actions & COMMIT_DO_PROPOSE) && !commit_pause_delay(ld, t))
        transactions_propose(ld, t);
    if (actions & COMMIT_DO_ANSWER)
        answer_waiters(ld, t);
    if (actions & COMMIT_DO_HAND_OUT)
        transactions_hand_out(ld, t);
    if ((actions & COMMIT_DO_COMPLETE) && commit_fsm_completed_up_to(&t->commit, ORDER_FIRST))
        answer_waiters(ld, t);
    if (actions & COMMIT_DO_END)
        queue_end(ld, t);
    if (actions & COMMIT_DO_DROP)
        transactions_drop(ld, t);
}

void transactions_step(struct leader *ld, struct leader_txn *t, enum commit_event event)
{
    transactions_do(ld, t, commit_fsm_step(&t->commit, event));
}

/* Replaces the transaction's verdict and branches by the logged ones, because another proposal may have won.
 * The evidence is not copied; it stays in the record. */
static void transactions_load_decision(struct leader *ld, struct leader_txn *t, const struct decision *decision)
{
    struct branch_ref branches[BRANCH_LIMIT];

    for (size_t i = 0; i < decision->n_branches; i++) {
        const struct decision_branch *from = &decision->branches[i];
        const struct commit_branch *known = commit_fsm_find(&t->commit, from->number, from->resource);

        branches[i] = (struct branch_ref){.number = from->number,
                                          .kind = from->kind,
                                          .resource = from->resource,
                                          .agent = known != NULL ? leader_txn_get_owning_agent(t, known) : NULL,
                                          .service = known != NULL ? leader_txn_get_service(t, known) : NULL};
        if (decision->verdict == VERDICT_COMMIT)
            branches[i].rank = (uint8_t)decision_facts_get_rank(txn_name_skip(decision), i);
    }
    leader_txn_set_branches(t, branches, decision->n_branches);
    for (size_t i = 0; i < decision->n_branches; i++) {
        struct commit_branch *b = &t->commit.branches[i];
        enum commit_order order =
            decision->verdict == VERDICT_COMMIT ? resources_commit_order(ld, b->resource) : ORDER_FIRST;

        b->state = decision->branches[i].heuristic == HEURISTIC_NONE ? BRANCH_FINISHING : BRANCH_DONE;
        if (order > b->order)
            b->order = (uint8_t)order;
    }
    t->commit.verdict = decision->verdict;
    t->commit.agents_finish = t->commit.agents_finish || decision->agents_finish;
    t->origin = decision->origin;
    t->since_ms = ld->now;
}

void transactions_adopt(struct leader *ld, const struct decision *decision)
{
    struct leader_txn_start start = {
        .id = decision->id, .origin = decision->origin, .agents_finish = decision->agents_finish};
    struct leader_txn *t;

    if (ledger_branch_status(ld->ledger, &decision->id) == STATUS_LOST)
        return;
    t = transactions_add(ld, &start);
    txn_name_keep(ld, &t->id, &t->label);
    if (decision->verdict == VERDICT_STAGED) {
        parallel_commit_resume(ld, t);
        return;
    }
    transactions_load_decision(ld, t, decision);
    transactions_step(ld, t, COMMIT_DECISION_LOGGED);
}

void transactions_decided(struct leader *ld, const struct record *r, const struct ledger_result *result)
{
    const struct decision *decision = ledger_decision(ld->ledger, r->session, r->sequence);
    struct leader_txn *t = transactions_find(ld, r->session, r->sequence);

    crash_point(CRASH_COORD_APPLIED);
    if (t == NULL) {
        if (decision != NULL && !decision->ended)
            transactions_adopt(ld, decision);
        return;
    }
    if (t->commit.state >= COMMIT_RESOLVING)
        return;
    if (result->verdict == VERDICT_STAGED) {
        parallel_commit_applied(ld, t, r);
        return;
    }
    if (result->verdict == VERDICT_NONE)
        leader_txn_keep_waiters(t, 0); /* the client has acknowledged the transaction, so nobody waits */
    if (result->verdict == VERDICT_NONE || decision == NULL) {
        transactions_step(ld, t, COMMIT_PRESUMED);
        return;
    }
    restore_xid_decided(ld, &t->id, decision);
    transactions_load_decision(ld, t, decision);
    transactions_step(ld, t, COMMIT_DECISION_LOGGED);
}

struct leader_txn *transactions_ending(const struct leader *ld, const struct record *r)
{
    struct leader_txn *t = transactions_find(ld, r->session, r->sequence);

    return t != NULL && (t->commit.state == COMMIT_RESOLVING || t->commit.state == COMMIT_ENDING) ? t : NULL;
}

void transactions_ended(struct leader *ld, const struct record *r)
{
    struct leader_txn *t = transactions_ending(ld, r);

    if (t != NULL)
        transactions_step(ld, t, COMMIT_ENDED);
}

/* The branch is finished once its heuristic outcome is in the log. That holds even if another leader proposed
 * the record, or if the task was resent meanwhile. */
void transactions_heuristic(struct leader *ld, const struct record *r)
{
    const struct decision *decision = ledger_decision(ld->ledger, r->session, r->sequence);
    struct leader_txn *t = transactions_find(ld, r->session, r->sequence);
    struct commit_branch *b;

    if (t == NULL) {
        if (decision != NULL && !decision->ended)
            transactions_adopt(ld, decision);
        return;
    }
    b = commit_fsm_find(&t->commit, r->heuristic.branch, r->heuristic.resource);
    if (b != NULL && b->state == BRANCH_FINISHING) {
        leader_txn_cancel_task(t, b);
        transactions_do(ld, t, commit_fsm_report(&t->commit, b));
    }
}

/* Sessions */

/* The client is gone, so agents must finish its branches. A transaction without a decision will never be
 * committed: the end of the session is in the log (the fence). The fence does not abort a staged transaction,
 * but its client can no longer report whether the branches are prepared, so agents must find out. */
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
            transactions_hand_out(ld, t);
    }
}

static void transactions_client_finished(struct leader *ld, struct leader_txn *t)
{
    if (t->commit.state != COMMIT_RESOLVING || t->origin == ORIGIN_OPERATOR)
        return;
    for (size_t i = 0; i < t->commit.n; i++) {
        struct commit_branch *b = &t->commit.branches[i];

        if (!commit_branch_is_with_client(b))
            continue;
        if (t->commit.verdict == VERDICT_COMMIT && b->state == BRANCH_FINISHING)
            lineage_note_commit(ld, t, b, NULL);
        leader_txn_cancel_task(t, b);
    }
    transactions_do(ld, t, commit_fsm_report_direct(&t->commit));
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

/* Time */

static const char *resource_without_vote(const struct leader_txn *t)
{
    for (size_t i = 0; i < t->commit.n; i++)
        if (t->commit.branches[i].state == BRANCH_VOTING)
            return t->commit.branches[i].resource;
    return "";
}

static void transactions_check_timers(struct leader *ld, struct leader_txn *t)
{
    if (t->commit.state == COMMIT_RESOLVING) {
        transactions_hand_out(ld, t);
    } else if (commit_fsm_staged(&t->commit)) {
        parallel_commit_check_timers(ld, t);
    } else if (t->commit.state == COMMIT_PREPARING) {
        if (ld->now - t->since_ms < ld->options.vote_timeout_ms) {
            ask_votes(ld, t);
            return;
        }
        transactions_blame(t, resource_without_vote(t), WIRE_CAUSE_UNAVAILABLE);
        transactions_reason(t, "resource %s did not vote within %u ms", resource_without_vote(t),
                            ld->options.vote_timeout_ms);
        t->origin = ORIGIN_COORDINATOR;
        t->cause = CAUSE_VOTE_TIMEOUT;
        transactions_step(ld, t, COMMIT_OVERDUE);
    }
}

static void transactions_check_due(struct leader *ld, struct leader_txn **list)
{
    while (*list != NULL && (*list)->due_ms <= ld->now) {
        struct leader_txn *t = *list;

        DL_DELETE(*list, t);
        schedule(ld, t);
        transactions_check_timers(ld, t);
    }
}

void transactions_tick(struct leader *ld)
{
    transactions_check_due(ld, &ld->due);
    transactions_check_due(ld, &ld->due_seldom);
}

/* The proposal may be lost, so the senders must ask again. A staged transaction continues without them. */
static void transactions_proposal_lost(struct leader *ld, struct leader_txn *t)
{
    transactions_ask_again(ld, t);
    if (ledger_branch_status(ld->ledger, &t->id) == STATUS_STAGED)
        parallel_commit_resume(ld, t);
    else
        transactions_step(ld, t, COMMIT_LOST);
}

void transactions_lost(struct leader *ld, uint64_t proposal_id)
{
    struct leader_txn *t, *next;

    HASH_ITER(hh, ld->txns, t, next)
    {
        if (t->proposal_id != proposal_id)
            continue;
        if (t->commit.state == COMMIT_STAGING || t->commit.state == COMMIT_DECIDING)
            transactions_proposal_lost(ld, t);
        else if (t->commit.state == COMMIT_ENDING && !t->ending_queued)
            transactions_step(ld, t, COMMIT_LOST);
    }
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
