/* agent_branch: applies events to one branch, asks its resource for what the rules say, and handles the
 * answers. See agent.h. */
#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <utlist.h>

#include "libtx/shared/log/crash.h"
#include "participant/agent/agent.h"

enum {
    AGENT_BACKOFF_MS = 100,
    AGENT_BACKOFF_MAX_MS = 5000,
    AGENT_RETRIES = 1024,  /* how many branches of a resource are retried in one tick */
    AGENT_FAILING_MAX = 8, /* how often that number is halved, at most, while retries fail */
};

/* actions of the rules */

static void agent_answered(void *arg, const struct rm_answer *answer);

static void agent_tell(struct agent_branch *h, int kind, const char *text)
{
    struct wire_report report = {.kind = (uint8_t)kind,
                                 .id = h->key.id,
                                 .branch = (uint16_t)h->key.number,
                                 .resource = h->resource->name,
                                 .age_ms = kind == REPORT_FOUND ? h->age_ms : 0,
                                 .proof = h->proof,
                                 .text = text};

    if (kind == 0 || !h->asked)
        return;
    agent_report(h->agent, &report);
}

void agent_log(const struct agent_branch *h, enum log_level level, const char *event, const char *text)
{
    char id[TXID_TEXT_SIZE], count[32] = "";
    struct log_share *lines = &h->agent->lines;

    if (level != LOG_DEBUG && !log_share_take(lines, agent_now(h->agent)))
        return;
    if (level != LOG_DEBUG && lines->left_out > 0) {
        snprintf(count, sizeof count, " left_out=%u", lines->left_out);
        lines->left_out = 0;
    }
    txid_format(&h->key.id, id);
    if (h->label != NULL)
        log_line(
            level, event, "transaction=%s branch=%u resource=%s state=%s%s text=\"%s\" transaction_name=\"%s\"",
            id, (unsigned)h->key.number, h->resource->name, branch_state_name(h->state), count, text, h->label);
    else
        log_line(level, event, "transaction=%s branch=%u resource=%s state=%s%s text=\"%s\"", id,
                 (unsigned)h->key.number, h->resource->name, branch_state_name(h->state), count, text);
}

static void agent_tell_stuck(struct agent_branch *h)
{
    if (h->stuck != NULL && h->text != NULL && strcmp(h->stuck, h->text) == 0)
        return;
    branches_set(&h->stuck, h->text);
    agent_log(h, LOG_WARN, "stuck", h->text);
    agent_tell(h, REPORT_STUCK, h->text);
}

static void agent_retry_later(struct agent_branch *h)
{
    unsigned twice = h->backoff_ms * 2;

    h->backoff_ms = twice == 0 ? AGENT_BACKOFF_MS : twice;
    if (h->backoff_ms > AGENT_BACKOFF_MAX_MS)
        h->backoff_ms = AGENT_BACKOFF_MAX_MS;
    h->retry_ms = agent_now(h->agent) + h->backoff_ms;
    branches_pause(h);
}

/* Carries out the actions that name the branch by its gid. */
static void agent_do_by_gid(struct agent_branch *h, unsigned actions)
{
    const struct rm_ops *ops = h->resource->ops;
    char gid[GID_SIZE];
    struct rm_finish f = {gid, h->proof, h->by_application, h->statements != NULL};
    struct rm_look l = {gid, h->work, (actions & DO_SETTLE) != 0 ? h->backend : NULL};

    gid_format(&h->key.id, (unsigned)h->key.number, gid);
    h->called_us = histogram_now_us();
    if ((actions & DO_PREPARE) != 0) {
        crash_point(CRASH_AGENT_BEFORE_PREPARE);
        ops->prepare(h->work, gid, agent_answered, h);
    } else if ((actions & (DO_LOOK | DO_SETTLE)) != 0) {
        ops->look(h->resource->rm, &l, agent_answered, h);
    } else if ((actions & DO_COMMIT) != 0) {
        crash_point(CRASH_AGENT_BEFORE_COMMIT);
        ops->commit(h->resource->rm, &f, agent_answered, h);
    } else if ((actions & DO_ROLLBACK) != 0) {
        crash_point(CRASH_AGENT_BEFORE_ROLLBACK);
        ops->rollback(h->resource->rm, &f, agent_answered, h);
    }
}

static void agent_do(struct agent_branch *h, unsigned actions)
{
    if ((actions & (DO_PREPARE | DO_LOOK | DO_SETTLE | DO_COMMIT | DO_ROLLBACK)) != 0)
        agent_do_by_gid(h, actions);
    if ((actions & DO_ONE_PHASE) != 0) {
        crash_point(CRASH_AGENT_BEFORE_COMMIT);
        h->resource->ops->one_phase(h->work, agent_answered, h);
    }
    if ((actions & DO_ABANDON) != 0)
        h->resource->ops->abandon(h->work, agent_answered, h);
    if ((actions & DO_REPORT) != 0)
        agent_tell(h, branch_report(h->state), h->text);
    if ((actions & DO_REPORT_NO) != 0)
        agent_tell(h, REPORT_REFUSED, h->text != NULL ? h->text : "the branch was rolled back before");
    if ((actions & DO_REPORT_FOUND) != 0)
        agent_tell(h, REPORT_FOUND, NULL);
    if ((actions & DO_REPORT_STUCK) != 0)
        agent_tell_stuck(h);
    if ((actions & DO_RETRY_LATER) != 0)
        agent_retry_later(h);
    if ((actions & DO_ANSWER) != 0)
        statements_answer(h);
}

/* Whether a branch in this state still needs its work: the connection, or what it remembers. */
static bool agent_works(enum agent_branch_state s)
{
    return s == AT_ACTIVE || s == AT_LEAVING || s == AT_DOUBLE || s == AT_ONE_PHASE || s == AT_PREPARING ||
           s == AT_LOOKING || s == AT_ROLLBACK_PENDING || s == AT_COMMIT_PENDING;
}

static void agent_entered(struct agent_branch *h, enum agent_branch_state before)
{
    if (h->work != NULL && !agent_works(h->state)) {
        h->resource->ops->end(h->work);
        h->work = NULL;
    }
    if (h->state == before)
        return;
    branches_moved(&h->agent->branches, h);
    h->seen_ms = agent_now(h->agent);
    h->retry_ms = h->retry_ms == 0 ? 0 : agent_now(h->agent);
    if (!branch_is_final(h->state))
        return;
    h->ended_ms = agent_now(h->agent);
    h->backoff_ms = 0;
    /* Keeps the reason, so that it is not reported again when settling is tried again. */
    if (h->state == AT_UNSETTLED)
        return;
    if (h->stuck != NULL)
        agent_log(h, LOG_INFO, "unstuck", h->text);
    branches_set(&h->stuck, NULL);
    if (h->state == AT_HEURISTIC_COMMIT || h->state == AT_HEURISTIC_ROLLBACK || h->state == AT_HAZARD)
        agent_log(h, LOG_WARN, "heuristic", h->text);
}

const struct branch_rule *agent_event(struct agent_branch *h, enum branch_event event)
{
    const struct branch_rule *rule = branch_on(h->state, event);
    enum agent_branch_state before = h->state;

    if (rule == NULL) {
        assert(branch_event_is_foreign(event));
        if (event <= ON_WORK_SETTLE) /* applications get an error instead */
            agent_log(h, LOG_WARN, "refused", branch_event_name(event));
        return NULL;
    }
    h->state = rule->next;
    if (event == ON_INCOMPLETE && h->text == NULL)
        branches_set(&h->text, "a statement is under way or missing: the agent was restarted meanwhile");
    agent_log(h, LOG_DEBUG, branch_event_name(event), rule->reason);
    agent_entered(h, before);
    agent_do(h, rule->actions);
    return rule;
}

/* answers of the resources */

static void agent_crash_points(const struct agent_branch *h, enum rm_outcome outcome)
{
    enum agent_branch_state s = h->state;

    if (s == AT_SETTLING)
        crash_point(CRASH_AGENT_SETTLING);
    if (outcome != RM_DONE)
        return;
    if (s == AT_PREPARING)
        crash_point(CRASH_AGENT_PREPARED);
    else if (s == AT_COMMITTING || s == AT_ONE_PHASE)
        crash_point(CRASH_AGENT_COMMITTED);
    else if (s == AT_ROLLING_BACK)
        crash_point(CRASH_AGENT_ROLLED_BACK);
}

/* Why a branch that the agent looked for is not prepared. If the agent itself tried to prepare it, the text of
 * that attempt is closer to the cause. */
static const char *agent_looked_text(const struct agent_branch *h, const struct rm_answer *answer)
{
    if (h->text == NULL && answer->outcome == RM_NOT_FOUND)
        return "the agent was restarted, or rolled the branch back; its work is lost";
    return h->text;
}

static void agent_note_text(struct agent_branch *h, const struct rm_answer *answer)
{
    const char *text = h->state == AT_LOOKING ? agent_looked_text(h, answer) : answer->text;

    if (text != h->text && (h->state != AT_LEAVING || answer->outcome != RM_DONE))
        branches_set(&h->text, text);
}

bool agent_may_retry(const struct branch_share *share)
{
    return share->retried < (unsigned)AGENT_RETRIES >> share->failing;
}

static void agent_pace_retries(struct branch_share *share, enum rm_outcome outcome)
{
    if (outcome == RM_FAILED && share->failing < AGENT_FAILING_MAX)
        share->failing++;
    else if (outcome == RM_DONE && share->failing > 0)
        share->failing--;
}

static void agent_answered(void *arg, const struct rm_answer *answer)
{
    static const enum branch_event events[] = {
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
    struct agent_branch *h = arg;

    if (h->agent->stopping)
        return;
    meters_note_answer(&h->agent->meters, &h->resource->meters, h, answer->outcome);
    agent_pace_retries(h->share, answer->outcome);
    agent_crash_points(h, answer->outcome);
    if (answer->proof != NULL)
        branches_set(&h->proof, answer->proof);
    agent_note_text(h, answer);
    agent_event(h, events[answer->outcome]);
}

void agent_work_lost(void *arg, const char *why)
{
    struct agent_branch *h = arg;

    if (h->agent->stopping || h->state != AT_ACTIVE)
        return;
    branches_set(&h->text, why);
    agent_event(h, ON_LOST);
}

void agent_retry_now(struct resource *r)
{
    struct agent_branch *h;

    DL_FOREACH(r->agent->branches.lists[BRANCHES_OPEN], h)
    {
        if (h->resource == r && h->retry_ms != 0)
            h->retry_ms = agent_now(r->agent);
    }
}

void agent_abandon(struct resource *r, const char *why)
{
    struct agent_branch *h, *next;

    DL_FOREACH_SAFE(r->agent->branches.lists[BRANCHES_OPEN], h, next)
    {
        if (h->resource != r || h->state != AT_ACTIVE)
            continue;
        branches_set(&h->text, why);
        agent_event(h, ON_TIMEOUT);
    }
}

bool agent_is_busy(const struct resource *r)
{
    return r->share.n > 0;
}
