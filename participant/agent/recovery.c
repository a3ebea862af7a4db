/* recovery: schedules a resource's scans, and reports the overdue branches that they discover. */
#include "participant/agent/recovery.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "libtx/shared/util/crash_point.h"
#include "libtx/shared/util/log.h"
#include "participant/agent/agent.h"
#include "participant/agent/inspect.h"

enum {
    SCAN_PAGE = 8 * REPORT_LIMIT,
    SCAN_RETRY_MS = 1000,
    SCAN_PAUSE_MS = 1000,  /* the shortest pause between two listings of a busy resource */
    SCAN_PAUSE_TIMES = 20, /* the pause is also at least this multiple of a listing's duration */
    SCAN_IDLE = 64,        /* a resource with fewer branches under way is not busy */
    BACKLOG_BRANCH_MS = 2, /* the least pause between two scans, for each prepared branch */
    BACKLOG_MOST_MS = 5000,
    RECOVERY_LOG_MS = 5000,
};

/* Scanning */

static void scan_page(void *arg, const struct rm_list *list);

void recovery_request_scan(struct resource *r, bool all)
{
    r->scan.due = true;
    r->scan.all = r->scan.all || all;
}

/* Lists the prepared branches of this group whose gids come after `after`. */
static void scan_list(struct resource *r, const char *after, unsigned limit, rm_list_cb done)
{
    char prefix[GID_GROUP_PREFIX_LEN + 1];

    gid_format_prefix(r->agent->group, prefix);
    r->ops->list(r->rm, prefix, after, limit, done, r);
}

/* Whether enough time has passed since `last_ms` to list the branches again without overloading the server. */
static bool scan_may_list(const struct resource *r, uint64_t last_ms)
{
    uint64_t pause = SCAN_PAUSE_TIMES * r->scan.listing_ms;

    return agent_now(r->agent) - last_ms >= (pause > SCAN_PAUSE_MS ? pause : SCAN_PAUSE_MS);
}

static bool scan_may_go_on(const struct resource *r)
{
    bool idle = r->quota.n - r->quota.n_paused < SCAN_IDLE;

    /* Waits until the coordinator has the previous page's reports. A busy resource also gets a pause between
     * pages, unless the next scan is already due. */
    return r->agent->outbox.received >= r->scan.last_report &&
           (idle || r->scan.due || scan_may_list(r, r->scan.asked_ms));
}

static void scan_ask(struct resource *r)
{
    r->scan.asked_ms = agent_now(r->agent);
    scan_list(r, r->scan.after, SCAN_PAGE, scan_page);
}

/* Updates the resource's totals from a list that starts at the first branch. */
static void scan_update_totals(struct resource *r, const struct rm_list *list)
{
    struct resource_scan *s = &r->scan;
    uint32_t invalid = s->invalid.n > s->invalid_seen.n ? s->invalid.n : s->invalid_seen.n;

    if (list->total != s->in_doubt || list->total > 0)
        agent_report_resources(r->agent);
    s->in_doubt = list->total;
    s->oldest_ms = list->oldest_ms;
    recovery_note_listing(r, list->in_doubt > invalid ? list->in_doubt - invalid : 0, list->oldest_ms);
}

static void scan_report(struct resource *r, const struct txid *id, uint16_t number, const struct rm_found *f)
{
    struct wire_report report = {.kind = REPORT_FOUND,
                                 .id = *id,
                                 .branch = number,
                                 .resource = r->name,
                                 .age_ms = f->age_ms,
                                 .evidence = f->evidence};

    agent_report(r->agent, &report);
}

/* Notes a prepared transaction with an invalid name for the operator, because the agent will never finish it.
 */
static void scan_note_invalid_gid(struct scan_invalid_gids *s, const struct rm_found *f)
{
    size_t n = strlen(s->text);

    s->n++;
    if (n + strlen(f->gid) + 48 < sizeof s->text)
        snprintf(s->text + n, sizeof s->text - n, "%s%s (for %" PRIu64 " s)", n == 0 ? "" : ", ", f->gid,
                 f->age_ms / 1000);
}

/* Brings the next scan forward to when the branch needs a report. An operator's longer interval stays. */
static void scan_watch(struct resource *r, uint64_t age_ms)
{
    uint64_t pause_ms = MAX(RM_YOUNG_MS - MIN(age_ms, RM_YOUNG_MS), RECOVERY_WATCH_PAUSE_MS);

    if (age_ms < RECOVERY_WATCH_AGE_MS && r->agent->options.scan_interval_ms <= RM_YOUNG_MS)
        r->scan.pause_ms = MIN(r->scan.pause_ms, pause_ms);
}

/* Lengthens the pause in a backlog, because each scan reads and reports all of it. */
static uint64_t scan_pause_ms(const struct resource_scan *s)
{
    uint64_t backlog_ms = MIN((uint64_t)s->in_doubt * BACKLOG_BRANCH_MS, BACKLOG_MOST_MS);

    return MAX(s->pause_ms, backlog_ms);
}

/* Handles one branch on the page. A branch that ended after the agent requested the page is ignored, because
 * the page is out of date. */
static void scan_discover(struct resource *r, const struct rm_found *f)
{
    struct txid id;
    unsigned number;
    struct agent_branch *branch;
    bool young = f->age_ms < RM_YOUNG_MS;

    if (!gid_parse(f->gid, &id, &number) || id.group != r->agent->group) {
        if (!young)
            scan_note_invalid_gid(&r->scan.invalid_seen, f);
        return;
    }
    scan_watch(r, f->age_ms);
    branch = agent_find_branch(r, &id, (uint16_t)number);
    if (branch == NULL) {
        if (!young || r->scan.all)
            scan_report(r, &id, (uint16_t)number, f);
        return;
    }
    branch->seen_ms = agent_now(r->agent);
    /* ◆ A promoted standby may have a branch prepared that the leader takes for committed. So a complete scan
     * reports it, even if it is young or this agent is committing it. */
    if (r->scan.all && branch->resource == r && branch->state == AT_COMMITTING) {
        scan_report(r, &id, (uint16_t)number, f);
        return;
    }
    if ((young && !(r->scan.all && branch_is_final(branch->state))) || branch->resource != r ||
        (branch_is_final(branch->state) && branch->ended_ms >= r->scan.asked_ms))
        return;
    if (branch->state == AT_ACTIVE && branch->statements != NULL && branch->statements->last)
        return; /* the branch's last statement has just prepared it, or still waits for a standby */
    if (branch->evidence == NULL)
        branch_table_set_text(&branch->evidence, f->evidence);
    if (branch_on(branch->state, ON_FOUND) == NULL)
        return; /* in this state there is nothing to ask the coordinator */
    branch->asked = true;
    branch->age_ms = f->age_ms;
    agent_event(branch, ON_FOUND);
}

/* Forgets branches that are prepared according to the table, but were on no page: another agent or an operator
 * has finished them. If the coordinator still asks for one, the agent uses its name and evidence, as after a
 * restart. */
static void scan_forget(struct resource *r)
{
    struct agent_branch *branch, *next;

    DL_FOREACH_SAFE(r->agent->branches.lists[BRANCHES_OPEN], branch, next)
    {
        if (branch->resource == r && branch->state == AT_PREPARED && branch->seen_ms < r->scan.began_ms)
            branch_table_remove(&r->agent->branches, branch);
    }
}

static void scan_end(struct resource *r, bool complete)
{
    struct resource_scan *s = &r->scan;

    s->running = false;
    s->waiting = false;
    s->next_ms = agent_now(r->agent) + (complete ? scan_pause_ms(s) : SCAN_RETRY_MS);
    inspect_scanned(r, complete);
    if (!complete) {
        s->all = true;
        return;
    }
    scan_forget(r);
    s->completed = s->begun;
    s->all = s->all && s->due; /* keep `all` only if another scan was requested meanwhile */
    s->clear = s->fresh && s->in_doubt == 0;
    s->invalid = s->invalid_seen;
    crash_point(CRASH_AGENT_SCANNED);
}

static void scan_page(void *arg, const struct rm_list *list)
{
    struct resource *r = arg;
    struct resource_scan *s = &r->scan;

    s->listing_ms = agent_now(r->agent) - s->asked_ms;
    if (list->n < 0 || r->agent->closing) {
        scan_end(r, false);
        return;
    }
    for (int i = 0; i < list->n; i++)
        scan_discover(r, &list->found[i]);
    if (s->after[0] == '\0')
        scan_update_totals(r, list);
    if (list->n < SCAN_PAGE) {
        scan_end(r, true);
        return;
    }
    snprintf(s->after, sizeof s->after, "%s", list->found[list->n - 1].gid);
    s->last_report = r->agent->outbox.last;
    s->waiting = true;
}

void recovery_continue_scan(struct resource *r)
{
    struct resource_scan *s = &r->scan;

    if (r->agent->group == 0 || r->agent->closing)
        return;
    if (s->running) {
        if (s->waiting && scan_may_go_on(r)) {
            s->waiting = false;
            if (agent_why_unchecked(r) == NULL)
                scan_ask(r);
            else
                scan_end(r, false);
        }
        return;
    }
    if (!r->up || agent_why_unchecked(r) != NULL || !coordinator_client_connected(&r->agent->coordinator) ||
        (!s->due && agent_now(r->agent) < s->next_ms))
        return;
    s->due = false;
    s->fresh = true;
    s->clear = false;
    s->running = true;
    s->begun++;
    s->pause_ms = r->agent->options.scan_interval_ms;
    memset(&s->invalid_seen, 0, sizeof s->invalid_seen);
    s->after[0] = '\0';
    scan_ask(r);
    s->began_ms = s->asked_ms;
}

/* The progress of recovery */

static void recovery_log(struct resource *r, const char *state, uint32_t rate, uint64_t oldest_ms)
{
    struct recovery_progress *v = &r->recovery;

    v->logged_ms = agent_now(r->agent);
    v->logged = v->remaining;
    log_line(LOG_INFO, "recovery",
             "resource=%s state=%s in_doubt=%" PRIu32 " resolved=%" PRIu32 " remaining=%" PRIu32
             " rate=%" PRIu32 " oldest_ms=%" PRIu64,
             r->name, state, v->found, v->found - v->remaining, v->remaining, rate, oldest_ms);
}

static uint32_t recovery_rate(uint64_t n, uint64_t ms)
{
    return (uint32_t)(n * 1000 / (ms == 0 ? 1 : ms));
}

static void recovery_begin(struct resource *r, uint32_t in_doubt, uint64_t oldest_ms)
{
    uint64_t now = agent_now(r->agent);

    r->recovery = (struct recovery_progress){.running = true,
                                             .is_listing = r->recovery.is_listing,
                                             .asked_ms = r->recovery.asked_ms,
                                             .moves = true,
                                             .found = in_doubt,
                                             .remaining = in_doubt,
                                             .began_ms = now,
                                             .listed_ms = now};
    recovery_log(r, "begins", 0, oldest_ms);
}

static void recovery_end(struct resource *r)
{
    struct recovery_progress *v = &r->recovery;

    recovery_log(r, "ends", recovery_rate(v->found, agent_now(r->agent) - v->began_ms), 0);
    *v = (struct recovery_progress){.is_listing = v->is_listing, .asked_ms = v->asked_ms};
}

void recovery_note_listing(struct resource *r, uint32_t in_doubt, uint64_t oldest_ms)
{
    struct recovery_progress *v = &r->recovery;
    uint64_t now = agent_now(r->agent), last = v->listed_ms;
    uint32_t before = v->remaining;

    if (!v->running) {
        if (in_doubt > 0)
            recovery_begin(r, in_doubt, oldest_ms);
        return;
    }
    v->listed_ms = now;
    v->remaining = in_doubt;
    v->moves = in_doubt < before;
    v->rate = v->moves ? recovery_rate(before - in_doubt, now - last) : 0;
    v->found += v->moves ? 0 : in_doubt - before;
    agent_report_resources(r->agent);
    if (in_doubt == 0)
        recovery_end(r);
    else if (now - v->logged_ms >= RECOVERY_LOG_MS && v->logged != in_doubt)
        recovery_log(r, "runs", v->rate, oldest_ms);
}

static void recovery_listed(void *arg, const struct rm_list *list)
{
    struct resource *r = arg;

    r->recovery.is_listing = false;
    r->scan.listing_ms = agent_now(r->agent) - r->recovery.asked_ms;
    if (list->n >= 0 && !r->agent->closing)
        scan_update_totals(r, list);
}

void recovery_update_progress(struct resource *r)
{
    struct recovery_progress *v = &r->recovery;

    if (!v->running || !v->moves || v->is_listing || !r->up || !scan_may_list(r, v->listed_ms))
        return;
    v->is_listing = true;
    v->asked_ms = agent_now(r->agent);
    scan_list(r, "", 1, recovery_listed);
}
