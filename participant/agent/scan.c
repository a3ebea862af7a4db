/* scan: see scan.h. */
#include "participant/agent/scan.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <utlist.h>

#include "libtx/shared/log/crash.h"
#include "libtx/shared/log/log.h"
#include "participant/agent/agent.h"
#include "participant/agent/inquire.h"

enum {
    SCAN_PAGE = 8 * REPORT_LIMIT,
    SCAN_RETRY_MS = 1000,
    SCAN_LOOK_MS = 1000,  /* the shortest pause between two listings of a busy resource */
    SCAN_LOOK_TIMES = 20, /* the pause is also at least this multiple of a listing's duration */
    SCAN_IDLE = 64,       /* a resource with fewer branches under way is not busy */
};

static void scan_page(void *arg, const struct rm_list *list);

void scan_request(struct resource *r, bool all)
{
    r->scan.due = true;
    r->scan.all = r->scan.all || all;
}

void scan_list(struct resource *r, const char *after, unsigned limit, rm_list_cb done)
{
    char prefix[sizeof GID_PREFIX + 20];

    snprintf(prefix, sizeof prefix, GID_PREFIX "%016" PRIx64 "-", r->agent->group);
    r->ops->list(r->rm, prefix, after, limit, done, r);
}

bool scan_may_look(const struct resource *r, uint64_t last_ms)
{
    uint64_t pause = SCAN_LOOK_TIMES * r->scan.look_ms;

    return agent_now(r->agent) - last_ms >= (pause > SCAN_LOOK_MS ? pause : SCAN_LOOK_MS);
}

static bool scan_may_go_on(const struct resource *r)
{
    bool idle = r->share.n - r->share.n_paused < SCAN_IDLE;

    /* If the next scan is already due, this one must end soon. */
    return r->agent->outbox.received >= r->scan.mark &&
           (idle || r->scan.due || scan_may_look(r, r->scan.asked_ms));
}

static void scan_ask(struct resource *r)
{
    r->scan.asked_ms = agent_now(r->agent);
    scan_list(r, r->scan.after, SCAN_PAGE, scan_page);
}

void scan_seen(struct resource *r, const struct rm_list *list)
{
    struct resource_scan *s = &r->scan;
    uint32_t strange = s->strange.n > s->strange_seen.n ? s->strange.n : s->strange_seen.n;

    if (list->total != s->in_doubt || list->total > 0)
        agent_report_resources(r->agent);
    s->in_doubt = list->total;
    s->oldest_ms = list->oldest_ms;
    recovery_seen(r, list->in_doubt > strange ? list->in_doubt - strange : 0, list->oldest_ms);
}

static void scan_report(struct resource *r, const struct txid *id, uint16_t number, const struct rm_found *f)
{
    struct wire_report report = {.kind = REPORT_FOUND,
                                 .id = *id,
                                 .branch = number,
                                 .resource = r->name,
                                 .age_ms = f->age_ms,
                                 .proof = f->proof};

    agent_report(r->agent, &report);
}

/* Notes a prepared transaction with an invalid name for the operator, because the agent will never finish it.
 */
static void scan_see_strange(struct scan_strange *s, const struct rm_found *f)
{
    size_t n = strlen(s->text);

    s->n++;
    if (n + strlen(f->gid) + 48 < sizeof s->text)
        snprintf(s->text + n, sizeof s->text - n, "%s%s (for %" PRIu64 " s)", n == 0 ? "" : ", ", f->gid,
                 f->age_ms / 1000);
}

/* Handles one branch on the page. If the branch ended after the agent asked for the page, it is listed only
 * because the page is old. */
static void scan_see(struct resource *r, const struct rm_found *f)
{
    struct txid id;
    unsigned number;
    struct agent_branch *branch;
    bool young = f->age_ms < RM_YOUNG_MS;

    if (!gid_parse(f->gid, &id, &number) || id.group != r->agent->group) {
        if (!young)
            scan_see_strange(&r->scan.strange_seen, f);
        return;
    }
    branch = branches_find(&r->agent->branches, &id, (uint16_t)number);
    if (branch == NULL) {
        if (!young || r->scan.all)
            scan_report(r, &id, (uint16_t)number, f);
        return;
    }
    branch->seen_ms = agent_now(r->agent);
    if (young || branch->resource != r ||
        (branch_is_final(branch->state) && branch->ended_ms >= r->scan.asked_ms))
        return;
    if (branch->state == AT_ACTIVE && branch->statements != NULL && branch->statements->last)
        return; /* its last statement has just prepared it, or still waits for a standby */
    if (branch->proof == NULL)
        branches_set_text(&branch->proof, f->proof);
    if (branch_on(branch->state, ON_FOUND) == NULL)
        return; /* in this state there is nothing to ask the coordinator */
    branch->asked = true;
    branch->age_ms = f->age_ms;
    agent_event(branch, ON_FOUND);
}

/* Forgets branches that are prepared according to the table, but were on no page: another agent or an operator
 * has finished them. If the coordinator still asks for one, the agent uses its name and proof, as after a
 * restart. */
static void scan_forget(struct resource *r)
{
    struct agent_branch *branch, *next;

    DL_FOREACH_SAFE(r->agent->branches.lists[BRANCHES_OPEN], branch, next)
    {
        if (branch->resource == r && branch->state == AT_PREPARED && branch->seen_ms < r->scan.began_ms)
            branches_remove(&r->agent->branches, branch);
    }
}

static void scan_end(struct resource *r, bool complete)
{
    struct resource_scan *s = &r->scan;

    s->running = false;
    s->waiting = false;
    s->next_ms = agent_now(r->agent) + (complete ? r->agent->options.scan_interval_ms : SCAN_RETRY_MS);
    inquire_scanned(r, complete);
    if (!complete) {
        s->all = true;
        return;
    }
    scan_forget(r);
    s->all = false;
    s->clear = s->fresh && s->in_doubt == 0;
    s->strange = s->strange_seen;
    crash_point(CRASH_AGENT_SCANNED);
}

static void scan_page(void *arg, const struct rm_list *list)
{
    struct resource *r = arg;
    struct resource_scan *s = &r->scan;

    s->look_ms = agent_now(r->agent) - s->asked_ms;
    if (list->n < 0 || r->agent->stopping) {
        scan_end(r, false);
        return;
    }
    for (int i = 0; i < list->n; i++)
        scan_see(r, &list->found[i]);
    if (s->after[0] == '\0')
        scan_seen(r, list);
    if (list->n < SCAN_PAGE) {
        scan_end(r, true);
        return;
    }
    snprintf(s->after, sizeof s->after, "%s", list->found[list->n - 1].gid);
    s->mark = r->agent->outbox.last;
    s->waiting = true;
}

void scan_turn(struct resource *r)
{
    struct resource_scan *s = &r->scan;

    if (r->agent->group == 0 || r->agent->stopping)
        return;
    if (s->running) {
        if (s->waiting && scan_may_go_on(r)) {
            s->waiting = false;
            scan_ask(r);
        }
        return;
    }
    if (!r->up || !pull_connected(&r->agent->pull) || (!s->due && agent_now(r->agent) < s->next_ms))
        return;
    s->due = false;
    s->fresh = true;
    s->clear = false;
    s->running = true;
    s->begun++;
    memset(&s->strange_seen, 0, sizeof s->strange_seen);
    s->after[0] = '\0';
    scan_ask(r);
    s->began_ms = s->asked_ms;
}
