/* original: watches each resource of a restored group for new branches of earlier sessions. */
#include "coordinator/leader/recovery/original.h"

#include "coordinator/leader/core/pending.h"
#include "coordinator/leader/core/resources.h"
#include "libtx/shared/db/postgresql.h"
#include "libtx/shared/util/json.h"

enum { ASK_AGAIN_MS = 5000 };

static bool is_from_before(const struct ledger *l, const struct txid *id)
{
    return ledger_awaits_confirmation(l) && id->session <= ledger_generation(l) && id->sequence != TXID_TRIAL;
}

void original_note_branch(struct original_watch *w, const struct ledger *l, const struct txid *id)
{
    /* Skip a branch that this ledger knows, because the first scan omits those that an agent is finishing. */
    if (ledger_decision(l, id->session, id->sequence) != NULL)
        return;
    w->is_at_work |= w->scanned_ms != 0 && is_from_before(l, id);
    w->needs_timelines |= is_from_before(l, id) && ledger_was_ended_by_restore(l, id->session) &&
                          !ledger_session_lost(l, id->session);
}

/* Returns whether the group was restored to a point, but the server is still on its first timeline, or all
 * others are. A recovery to that point would have begun a new one. */
static bool has_not_gone_back(const struct original_watch *w, const struct ledger *l,
                              const struct wire_report *r)
{
    struct pg_xid_info branch;

    return ledger_was_ended_by_restore(l, r->id.session) &&
           (w->is_rehearsed || (pg_xid_info_parse(r->evidence, &branch) && branch.timeline == 1));
}

/* ◆ Waits before it presumes an abort, so that a running original can finish the branches that the first scan
 * has met by chance. */
enum original_verdict original_judge(const struct original_watch *w, const struct ledger *l,
                                     const struct wire_report *r, uint64_t now, uint64_t wait_ms)
{
    const struct decision *d = ledger_decision(l, r->id.session, r->id.sequence);

    if (!is_from_before(l, &r->id) || d != NULL)
        return ORIGINAL_ABSENT;
    if (w->is_at_work || has_not_gone_back(w, l, r))
        return ORIGINAL_PRESENT;
    return w->scanned_ms != 0 && now - w->scanned_ms >= wait_ms ? ORIGINAL_ABSENT : ORIGINAL_WATCHING;
}

struct original_watch *original_get_watch(struct leader *ld, const char *resource)
{
    struct served_resource *s = resources_get(ld, resource);

    if (s->original == NULL) {
        s->original = resources_attach(s, sizeof *s->original);
        s->original->leader = ld;
    }
    return s->original;
}

static void original_scanned(void *arg, const char *json)
{
    struct original_watch *w = arg;
    cJSON *answer = json != NULL ? json_parse(json) : NULL;

    if (answer != NULL && json_member(answer, ANSWER_ERROR) == NULL && w->scanned_ms == 0)
        w->scanned_ms = w->leader->now;
    cJSON_Delete(answer);
}

static void original_take_timeline(void *arg, const char *json)
{
    struct original_watch *w = arg;
    cJSON *answer = json != NULL ? json_parse(json) : NULL;
    struct pg_xid_info moment;

    if (pg_xid_info_parse(json_string(answer, ANSWER_MOMENT), &moment))
        w->timeline = moment.timeline;
    cJSON_Delete(answer);
}

/* Asks an agent of the resource, unless `*asked_ms` is recent. */
static void original_ask(struct leader *ld, const struct agent_question *question, uint64_t *asked_ms,
                         leader_answer_cb take)
{
    const struct agent_resource *ar = resources_first_agent(ld, question->resource);

    if ((*asked_ms != 0 && ld->now - *asked_ms < ASK_AGAIN_MS) || ar == NULL || !ar->up || pending_is_full(ld))
        return;
    *asked_ms = ld->now;
    pending_add_inspection(ld, &(struct leader_inspection){.question = *question}, take,
                           original_get_watch(ld, question->resource));
}

/* Asks for the first scan of each resource, and for the timelines. One later timeline counts as a real restore,
 * because the point may have left the other servers out. */
static void original_tick(struct leader *ld)
{
    bool needs_timelines = false;
    uint32_t latest = 0;

    if (!ledger_awaits_confirmation(ld->ledger))
        return;
    for (struct served_resource *s = ld->served; s != NULL; s = s->hh.next) {
        const struct original_watch *w = original_get_watch(ld, s->name);

        needs_timelines = needs_timelines || w->needs_timelines;
        if (w->timeline > latest && !pg_timeline_is_derived(w->timeline))
            latest = w->timeline;
    }
    for (struct served_resource *s = ld->served; s != NULL; s = s->hh.next) {
        const struct agent_question scan = {
            .kind = QUESTION_SCAN, .resource = s->name, .repeats_resource = true};
        const struct agent_question moment = {.kind = QUESTION_MOMENT, .resource = s->name};
        struct original_watch *w = original_get_watch(ld, s->name);

        w->is_rehearsed = latest == 1;
        if (w->scanned_ms == 0)
            original_ask(ld, &scan, &w->asked_ms, original_scanned);
        if (needs_timelines && w->timeline == 0)
            original_ask(ld, &moment, &w->timeline_asked_ms, original_take_timeline);
    }
}

const struct leader_part original_part = {
    .tick = original_tick,
};
