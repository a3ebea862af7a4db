/* branch: applies events to one branch, calls its resource as the state machine's rules require, and
 * handles the answers. See agent.h. */
#include <stdio.h>
#include <string.h>
#include <utlist.h>

#include "libtx/shared/util/crash_point.h"
#include "libtx/shared/util/invariant.h"
#include "participant/agent/agent.h"

enum {
    AGENT_BACKOFF_MS = 100,
    AGENT_BACKOFF_MAX_MS = 5000,
    AGENT_STUCK_MS = 1600, /* the pause between retries has grown to this after three seconds of them */
    AGENT_RETRIES = 1024,  /* how many branches of a resource are retried in one tick */
    AGENT_FAILING_MAX = 8, /* AGENT_RETRIES is halved at most this many times while retries fail */
};

void agent_explain(struct agent_branch *branch, struct wire_cause cause, const char *text)
{
    branch->cause = cause;
    branch_table_set_text(&branch->text, text);
}

/* Actions of the rules */

static void agent_answered(void *arg, const struct rm_answer *answer);

static void agent_report_branch(struct agent_branch *branch, int kind, const char *text)
{
    struct wire_report report = {.kind = (uint8_t)kind,
                                 .id = branch->key.id,
                                 .branch = (uint16_t)branch->key.number,
                                 .resource = branch->resource->name,
                                 .age_ms = kind == REPORT_FOUND ? branch->age_ms : 0,
                                 .evidence = branch->evidence,
                                 .text = text,
                                 .cause = branch->cause};

    if (kind == 0 || !branch->asked)
        return;
    agent_report(branch->agent, &report);
}

void agent_log(const struct agent_branch *branch, enum log_level level, const char *event, const char *text)
{
    char id[TXID_TEXT_SIZE], count[32] = "";
    struct log_limiter *lines = &branch->agent->lines;

    if (level != LOG_DEBUG && !log_limiter_allows(lines, agent_now(branch->agent)))
        return;
    if (level != LOG_DEBUG && lines->left_out > 0) {
        snprintf(count, sizeof count, " left_out=%u", lines->left_out);
        lines->left_out = 0;
    }
    txid_format(&branch->key.id, id);
    if (branch->label != NULL)
        log_line(level, event,
                 "transaction=%s branch=%u resource=%s state=%s%s text=\"%s\" transaction_name=\"%s\"", id,
                 (unsigned)branch->key.number, branch->resource->name, branch_state_name(branch->state), count,
                 text, branch->label);
    else
        log_line(level, event, "transaction=%s branch=%u resource=%s state=%s%s text=\"%s\"", id,
                 (unsigned)branch->key.number, branch->resource->name, branch_state_name(branch->state), count,
                 text);
}

static void agent_report_stuck(struct agent_branch *branch)
{
    if (branch->stuck != NULL && branch->text != NULL && strcmp(branch->stuck, branch->text) == 0)
        return;
    branch_table_set_text(&branch->stuck, branch->text);
    agent_log(branch, LOG_WARN, "stuck", branch->text);
    agent_report_branch(branch, REPORT_STUCK, branch->text);
}

static void agent_retry_later(struct agent_branch *branch)
{
    unsigned twice = branch->backoff_ms * 2;

    branch->backoff_ms = twice == 0 ? AGENT_BACKOFF_MS : twice;
    if (branch->backoff_ms > AGENT_BACKOFF_MAX_MS)
        branch->backoff_ms = AGENT_BACKOFF_MAX_MS;
    branch->retry_ms = agent_now(branch->agent) + branch->backoff_ms;
    branch_table_pause(branch);
}

/* Carries out the actions that need the branch's gid: prepare, find, resolve, commit and rollback. */
static void agent_do_by_gid(struct agent_branch *branch, unsigned actions)
{
    const struct rm_ops *ops = branch->resource->ops;
    char gid[GID_SIZE];
    struct rm_prepared what = {gid, branch->evidence, branch->by_application, branch->statements != NULL};
    struct rm_find_request request = {gid, branch->rm_branch,
                                      (actions & DO_RESOLVE_STAGED) != 0 ? branch->backend : NULL};

    gid_format(&branch->key.id, (unsigned)branch->key.number, gid);
    branch->called_us = clock_now_us();
    if ((actions & DO_PREPARE) != 0) {
        crash_point(CRASH_AGENT_BEFORE_PREPARE);
        ops->prepare(branch->rm_branch, gid, agent_answered, branch);
    } else if ((actions & (DO_FIND_PREPARED | DO_RESOLVE_STAGED)) != 0) {
        ops->find_prepared(branch->resource->rm, &request, agent_answered, branch);
    } else if ((actions & DO_COMMIT) != 0) {
        crash_point(CRASH_AGENT_BEFORE_COMMIT);
        ops->commit(branch->resource->rm, &what, agent_answered, branch);
    } else if ((actions & DO_ROLLBACK) != 0) {
        crash_point(CRASH_AGENT_BEFORE_ROLLBACK);
        ops->rollback(branch->resource->rm, &what, agent_answered, branch);
    }
}

/* ◆ Returns false if the action must not reach the present server. It has then applied an event to the branch
 * instead. */
static bool agent_pass_gate(struct agent_branch *branch, unsigned actions)
{
    const char *why = agent_why_unchecked(branch->resource);

    if ((actions & DO_ROLLBACK) != 0 && branch->generation != 0 &&
        branch->generation != agent_generation(branch->resource)) {
        agent_event(branch, ON_RECONNECTED);
        return false;
    }
    /* ◆ Wait for a new order after an outage, during which an operator may have given the branch up and redone
     * its change. */
    if ((actions & DO_COMMIT) != 0 && why == NULL && branch->has_old_order) {
        agent_event(branch, ON_RECONNECTED);
        return false;
    }
    /* ◆ If this server lacks commits, a staged branch that is missing here may still be prepared on another. */
    if (why == NULL && (actions & DO_RESOLVE_STAGED) != 0)
        why = rm_gate_refusal(branch->resource->gate, 0);
    if (why == NULL)
        return true;
    if (branch->state != AT_LOOKING)
        agent_explain(branch, WIRE_CAUSE_UNAVAILABLE, why);
    agent_event(branch, ON_UNKNOWN);
    return false;
}

/* Lets the main entry try before an alias, so that two sessions seldom compete for the branch. An alias yields
 * only once, because the main entry's resource may be down. */
static bool agent_must_yield(const struct agent_branch *branch)
{
    const struct agent_branch *main_entry;

    if (branch->key.alias == 0 || branch->backoff_ms != 0)
        return false;
    main_entry = branch_table_find(&branch->agent->branches, &branch->key.id, (uint16_t)branch->key.number);
    return main_entry != NULL && !branch_is_final(main_entry->state);
}

static void agent_do(struct agent_branch *branch, unsigned actions)
{
    const unsigned on_any_connection = DO_FIND_PREPARED | DO_RESOLVE_STAGED | DO_COMMIT | DO_ROLLBACK;

    if ((actions & on_any_connection) != 0 && agent_must_yield(branch))
        agent_retry_later(branch);
    else if ((actions & DO_PREPARE) != 0 ||
             ((actions & on_any_connection) != 0 && agent_pass_gate(branch, actions)))
        agent_do_by_gid(branch, actions);
    if ((actions & DO_ONE_PHASE) != 0) {
        crash_point(CRASH_AGENT_BEFORE_COMMIT);
        branch->resource->ops->one_phase(branch->rm_branch, agent_answered, branch);
    }
    if ((actions & DO_ABANDON) != 0)
        branch->resource->ops->abandon(branch->rm_branch, agent_answered, branch);
    if ((actions & DO_REPORT) != 0)
        agent_report_branch(branch, branch_report(branch->state), branch->text);
    if ((actions & DO_REPORT_NO) != 0)
        agent_report_branch(branch, REPORT_REFUSED,
                            branch->text != NULL ? branch->text : "the branch was rolled back before");
    if ((actions & DO_REPORT_FOUND) != 0)
        agent_report_branch(branch, REPORT_FOUND, NULL);
    if ((actions & DO_REPORT_STUCK) != 0)
        agent_report_stuck(branch);
    if ((actions & DO_RETRY_LATER) != 0)
        agent_retry_later(branch);
    if ((actions & DO_ANSWER) != 0)
        agent_exec_answer_finish(branch);
}

/* Whether a branch in this state still needs its struct rm_branch. */
static bool agent_needs_rm_branch(enum agent_branch_state s)
{
    return s == AT_ACTIVE || s == AT_ABANDONING || s == AT_DROPPING_DUPLICATE || s == AT_ONE_PHASE ||
           s == AT_PREPARING || s == AT_LOOKING || s == AT_ROLLBACK_PENDING || s == AT_COMMIT_PENDING;
}

void agent_note_verdict(struct agent_branch *branch, enum verdict verdict)
{
    if (verdict == VERDICT_NONE || branch->verdict == verdict)
        return;
    branch->verdict = verdict;
    decision_cache_note(&branch->agent->decisions, &branch->key.id, verdict);
}

/* If the agent knows of no abort, only the leader can judge whether a commit was against the decision. It also
 * asks again before it counts a hazard that lacks only a proof. */
static void agent_log_heuristic(struct agent_branch *branch, enum agent_branch_state before)
{
    bool is_aborted =
        branch->verdict == VERDICT_ABORT || (branch->statements != NULL && branch->statements->finish_asked);

    if (before == AT_ROLLING_BACK && !is_aborted)
        agent_log(branch, LOG_INFO, "already_committed",
                  "committed since a scan saw it; the leader raises an alarm if it had decided otherwise");
    else if (branch->cause.reason == WIRE_REASON_UNPROVEN && !branch->was_unproven)
        agent_log(branch, LOG_INFO, "unproven", branch->text);
    else
        agent_log(branch, LOG_WARN, "heuristic", branch->text);
    branch->was_unproven = branch->cause.reason == WIRE_REASON_UNPROVEN;
}

static void agent_entered(struct agent_branch *branch, enum agent_branch_state before)
{
    if (branch->rm_branch != NULL && !agent_needs_rm_branch(branch->state)) {
        branch->resource->ops->end(branch->rm_branch);
        branch->rm_branch = NULL;
    }
    if (branch->state == before)
        return;
    branch_table_moved(&branch->agent->branches, branch);
    branch->seen_ms = agent_now(branch->agent);
    branch->retry_ms = branch->retry_ms == 0 ? 0 : agent_now(branch->agent);
    if (!branch_is_final(branch->state))
        return;
    branch->ended_ms = agent_now(branch->agent);
    branch->backoff_ms = 0;
    branch->generation = 0;
    /* A branch in AT_UNRESOLVED keeps `stuck`, so that the next failure does not report the same reason again.
     */
    if (branch->state == AT_UNRESOLVED)
        return;
    if (branch->stuck != NULL)
        agent_log(branch, LOG_INFO, "unstuck", branch->text);
    branch_table_set_text(&branch->stuck, NULL);
    if (branch->state == AT_HEURISTIC_COMMIT || branch->state == AT_HEURISTIC_ROLLBACK ||
        branch->state == AT_HAZARD)
        agent_log_heuristic(branch, before);
}

static bool agent_is_in_phase_two(const struct agent_branch *branch)
{
    return branch->state == AT_COMMITTING || branch->state == AT_ROLLING_BACK;
}

/* Reports to a new leader why the branch is stuck. A leader resends the task if the ledger has the decision. A
 * presumed abort is not in the ledger, so a leader knows of that branch only while scans report it. */
static void agent_repeat_stuck(struct agent_branch *branch, enum branch_event event)
{
    bool scanned = event == ON_FOUND && branch->state == AT_ROLLING_BACK;

    if (scanned)
        agent_report_branch(branch, REPORT_FOUND, NULL);
    if (scanned || event == ON_TASK_COMMIT || event == ON_TASK_ROLLBACK)
        agent_report_branch(branch, REPORT_STUCK, branch->stuck);
}

const struct branch_rule *agent_event(struct agent_branch *branch, enum branch_event event)
{
    const struct branch_rule *rule = branch_on(branch->state, event);
    enum agent_branch_state before = branch->state;

    if (rule == NULL) {
        (void)INVARIANT(branch_event_is_foreign(event));
        /* Log only the coordinator's requests; an application gets an error reply. */
        if (event <= ON_TASK_RESOLVE_STAGED)
            agent_log(branch, LOG_WARN, "refused", branch_event_name(event));
        return NULL;
    }
    /* A rollback that succeeds shows that the branch was still prepared, so the leader did not act on an
     * outdated scan, and the decision is ABORT. A failed one shows nothing. So it does not count if the leader
     * has forgotten the transaction; its task then names a generation. A service's branch shows nothing either,
     * because a COMMIT leaves out those of duplicate requests. */
    if (before == AT_ROLLING_BACK && branch->asked && !branch_is_joined((unsigned)branch->key.number) &&
        (event == ON_DONE || (event == ON_FAILED && branch->generation == 0)))
        agent_note_verdict(branch, VERDICT_ABORT);
    branch->state = rule->next;
    if (event == ON_INCOMPLETE && branch->text == NULL)
        agent_explain(branch, WIRE_CAUSE_UNAVAILABLE,
                      "a statement is under way or missing: the agent was restarted meanwhile");
    agent_log(branch, LOG_DEBUG, branch_event_name(event), rule->reason);
    agent_entered(branch, before);
    if (branch->state == before && agent_is_in_phase_two(branch) && branch->stuck != NULL)
        agent_repeat_stuck(branch, event);
    agent_do(branch, rule->actions);
    return rule;
}

/* Answers of the resources */

static void agent_crash_points(const struct agent_branch *branch, enum rm_outcome outcome)
{
    enum agent_branch_state s = branch->state;

    if (s == AT_RESOLVING)
        crash_point(CRASH_AGENT_RESOLVING);
    if (outcome != RM_DONE)
        return;
    if (s == AT_PREPARING)
        crash_point(CRASH_AGENT_PREPARED);
    else if (s == AT_COMMITTING || s == AT_ONE_PHASE)
        crash_point(CRASH_AGENT_COMMITTED);
    else if (s == AT_ROLLING_BACK)
        crash_point(CRASH_AGENT_ROLLED_BACK);
}

/* Explains why a branch turned out not to be prepared. If the agent itself tried to prepare it, the error of
 * that attempt is the better explanation. */
static const char *agent_not_prepared_text(const struct agent_branch *branch, const struct rm_answer *answer)
{
    if (branch->text == NULL && answer->outcome == RM_NOT_FOUND)
        return "the agent was restarted, or rolled the branch back; its work is lost";
    return branch->text;
}

static void agent_note_text(struct agent_branch *branch, const struct rm_answer *answer)
{
    const char *text = branch->state == AT_LOOKING ? agent_not_prepared_text(branch, answer) : answer->text;

    if (text != branch->text && (branch->state != AT_ABANDONING || answer->outcome != RM_DONE))
        agent_explain(branch, branch->state == AT_LOOKING ? WIRE_CAUSE_UNAVAILABLE : answer->cause, text);
}

/* Keeps the damage for the application's request to roll back, so that it does not repeat the transaction. */
static void agent_note_damage(struct agent_branch *branch, const char *text)
{
    agent_log(branch, LOG_WARN, "heuristic", text);
    if (branch->statements == NULL)
        return;
    branch->statements->damage = TX_EHEURISTIC;
    branch->statements->damage_text = text;
}

bool agent_may_retry(const struct branch_quota *quota)
{
    return quota->retried < (unsigned)AGENT_RETRIES >> quota->failing;
}

static void agent_pace_retries(struct branch_quota *quota, enum rm_outcome outcome)
{
    if (outcome == RM_FAILED && quota->failing < AGENT_FAILING_MAX)
        quota->failing++;
    else if (outcome == RM_DONE && quota->failing > 0)
        quota->failing--;
}

/* Returns whether a temporary failure has lasted so long that operators must learn its reason. If the whole
 * resource is down, its own error explains every branch. */
static bool agent_failure_lasts(const struct agent_branch *branch, const struct rm_answer *answer)
{
    return answer->outcome == RM_UNKNOWN && answer->text != NULL && agent_is_in_phase_two(branch) &&
           branch->backoff_ms >= AGENT_STUCK_MS && branch->resource->up;
}

static void agent_answered(void *arg, const struct rm_answer *answer)
{
    static const enum branch_event answer_events[] = {
        [RM_DONE] = ON_DONE,
        [RM_READ_ONLY] = ON_ANSWERED_READ_ONLY,
        [RM_REFUSED] = ON_ANSWERED_REFUSED,
        [RM_NOT_FOUND] = ON_ANSWERED_NOT_FOUND,
        [RM_HEURISTIC_COMMIT] = ON_ANSWERED_HEURISTIC_COMMIT,
        [RM_HEURISTIC_ROLLBACK] = ON_ANSWERED_HEURISTIC_ROLLBACK,
        [RM_HAZARD] = ON_ANSWERED_HAZARD,
        [RM_UNKNOWN] = ON_UNKNOWN,
        [RM_FAILED] = ON_FAILED,
    };
    struct agent_branch *branch = arg;

    if (branch->agent->closing)
        return;
    stats_note_answer(&branch->agent->stats, &branch->resource->stats, branch, answer->outcome);
    agent_pace_retries(branch->quota, answer->outcome);
    agent_crash_points(branch, answer->outcome);
    if (answer->evidence != NULL)
        branch_table_set_text(&branch->evidence, answer->evidence);
    agent_note_text(branch, answer);
    if (answer->damage != NULL)
        agent_note_damage(branch, answer->damage);
    agent_event(branch, agent_failure_lasts(branch, answer) ? ON_FAILED : answer_events[answer->outcome]);
}

void agent_fail_branch(struct agent_branch *branch, struct wire_cause cause, const char *why)
{
    if (branch->agent->closing || branch->state != AT_ACTIVE)
        return;
    agent_explain(branch, cause, why);
    agent_event(branch, ON_LOST);
}

void agent_branch_lost(void *arg, const char *why)
{
    agent_fail_branch(arg, WIRE_CAUSE_UNAVAILABLE, why);
}

void agent_retry_now(struct resource *r)
{
    struct agent_branch *branch;

    DL_FOREACH(r->agent->branches.lists[BRANCHES_OPEN], branch)
    {
        if (branch->resource == r && branch->retry_ms != 0)
            branch->retry_ms = agent_now(r->agent);
    }
}

void agent_expire_orders(struct resource *r)
{
    for (struct agent_branch *b = r->agent->branches.lists[BRANCHES_OPEN]; b != NULL; b = b->next)
        b->has_old_order = b->has_old_order || b->resource == r;
}

void agent_abandon(struct resource *r, struct wire_cause cause, const char *why)
{
    struct agent_branch *branch, *next;

    DL_FOREACH_SAFE(r->agent->branches.lists[BRANCHES_OPEN], branch, next)
    {
        if (branch->resource != r || branch->state != AT_ACTIVE)
            continue;
        agent_explain(branch, cause, why);
        agent_event(branch, ON_TIMEOUT);
    }
}

bool agent_is_busy(const struct resource *r)
{
    return r->quota.n > 0;
}
