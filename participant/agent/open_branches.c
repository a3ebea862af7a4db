/* open_branches: reports the branches in which applications still work, and rolls back those that the leader
 * knows to be abandoned. See agent.h. */
#include "libtx/shared/wire/lists/wire_unprepared.h"
#include "participant/agent/agent.h"

/* Young branches are left out, so that ordinary transactions cause no report. */
static bool open_branch_is_listed(const struct agent_branch *branch, uint64_t now)
{
    return branch->state == AT_ACTIVE && now - branch->seen_ms >= RM_YOUNG_MS;
}

bool open_branches_are_due(const struct agent *a)
{
    uint64_t now = agent_now(a);

    for (const struct agent_branch *b = a->branches.lists[BRANCHES_OPEN]; b != NULL; b = b->next) {
        if (open_branch_is_listed(b, now))
            return true;
    }
    return a->unprepared.len > 0;
}

void open_branches_fill(struct agent *a, struct wire_pull *pull)
{
    struct buf *list = &a->unprepared;
    uint64_t now = agent_now(a);
    bool fits = true;

    buf_reset(list);
    for (const struct agent_branch *b = a->branches.lists[BRANCHES_OPEN]; b != NULL && fits; b = b->next) {
        const struct wire_unprepared u = {b->key.id, (uint16_t)b->key.number, now - b->seen_ms,
                                          b->resource->name, b->label != NULL ? b->label : ""};

        fits = !open_branch_is_listed(b, now) || wire_unprepared_put(list, &u);
    }
    pull->listing = fits ? LISTING_WHOLE : LISTING_CUT;
    pull->unprepared = (struct wire_list){list->data, list->failed ? 0 : list->len};
}

/* The list may be out of date, so it only shortens the timeout of a branch that is still active. Unlike
 * WORK_ROLLBACK, it never touches a branch that has since been prepared, or committed in one phase. */
void open_branches_abandon(struct agent *a, const struct wire_list *list)
{
    static const char why[] =
        "its transaction was aborted, or its session has ended; the branch was rolled back";
    struct wire_unprepared u;
    struct cur entries;

    if (list->len == 0)
        return;
    cur_init(&entries, list->data, list->len);
    while (wire_unprepared_next(&entries, &u)) {
        struct agent_branch *branch = branches_find(&a->branches, &u.id, u.number);

        if (branch == NULL || branch->state != AT_ACTIVE)
            continue;
        branches_set_text(&branch->text, why);
        agent_log(branch, LOG_INFO, "abandoned", why);
        agent_event(branch, ON_TIMEOUT);
    }
}
