/* pauses: see pauses.h. */
#include "coordinator/leader/pauses.h"

#include <string.h>

#include "coordinator/leader/flights.h"

bool pauses_covers(const struct commit_pause *p, const char *resource)
{
    for (size_t i = 0; i < p->n_resources; i++)
        if (strcmp(p->resources[i], resource) == 0)
            return true;
    return p->n_resources == 0;
}

void pauses_begin(struct leader *ld, struct commit_pause *p)
{
    DL_APPEND(ld->holds.pauses, p);
}

void pauses_end(struct leader *ld, struct commit_pause *p)
{
    DL_DELETE(ld->holds.pauses, p);
}

static bool pause_stops(const struct leader *ld, const struct commit_pause *p, const struct flight *f)
{
    if (p->staged_may_commit && ledger_branch_status(ld->ledger, &f->id) == STATUS_STAGED)
        return false;
    for (size_t i = 0; i < f->commit.n; i++)
        if (pauses_covers(p, f->commit.branches[i].resource))
            return true;
    return false;
}

static bool is_stopped(const struct leader *ld, const struct flight *f)
{
    for (const struct commit_pause *p = ld->holds.pauses; p != NULL; p = p->next)
        if (pause_stops(ld, p, f))
            return true;
    return false;
}

void pauses_forget(struct leader *ld, struct flight *f)
{
    if (f->delayed_prev != NULL)
        DL_DELETE2(ld->holds.delayed, f, delayed_prev, delayed_next);
    f->delayed_prev = NULL;
}

/* ◆ Marks all pauses as overruled. An operator's COMMIT names only the branches that scans have seen, so it may
 * affect the resources of any pause. */
static void overrule_all(struct leader *ld)
{
    for (struct commit_pause *p = ld->holds.pauses; p != NULL; p = p->next)
        p->overruled = true;
}

bool pauses_delay(struct leader *ld, struct flight *f)
{
    pauses_forget(ld, f);
    if (f->commit.verdict == VERDICT_ABORT)
        return false;
    if (f->origin == ORIGIN_OPERATOR)
        overrule_all(ld);
    if (f->origin == ORIGIN_OPERATOR || !is_stopped(ld, f))
        return false;
    f->ticket = 0;
    ld->holds.has_delayed = true;
    DL_APPEND2(ld->holds.delayed, f, delayed_prev, delayed_next);
    return true;
}

void pauses_review(struct leader *ld)
{
    struct flight *f, *next;

    DL_FOREACH_SAFE2(ld->holds.delayed, f, next, delayed_next)
    {
        if (f->commit.state != COMMIT_STAGING && f->commit.state != COMMIT_DECIDING)
            pauses_forget(ld, f); /* an earlier proposal has reached the log meanwhile */
        else if (!is_stopped(ld, f))
            flights_do(ld, f, COMMIT_DO_PROPOSE);
    }
}
