/* backlog: see backlog.h. */
#include "coordinator/leader/backlog.h"

#include <stdio.h>

#include "coordinator/leader/transactions.h"

static const char *awaited_resource(const struct leader *ld, const struct commit_pause *p,
                                    const struct flight *f)
{
    bool committed = f->commit.state == COMMIT_RESOLVING && f->commit.verdict == VERDICT_COMMIT;
    bool staged =
        f->commit.state < COMMIT_RESOLVING && ledger_branch_status(ld->ledger, &f->id) == STATUS_STAGED;

    for (size_t i = 0; i < f->commit.n; i++) {
        const struct commit_branch *b = &f->commit.branches[i];

        if ((staged || (committed && b->state == BRANCH_FINISHING)) && pauses_covers(p, b->resource))
            return b->resource;
    }
    return NULL;
}

static bool note_awaited(const struct leader *ld, const struct commit_pause *p, const struct flight *f,
                         uint64_t until_ms, struct backlog *last)
{
    const char *resource = f->since_ms <= until_ms ? awaited_resource(ld, p, f) : NULL;

    if (resource == NULL)
        return false;
    last->id = f->id;
    snprintf(last->resource, sizeof last->resource, "%s", resource);
    return true;
}

/* Searches `due` before `due_seldom`, which an outage of another resource may have made very long. */
struct flight *backlog_find(const struct leader *ld, const struct commit_pause *p, uint64_t until_ms,
                            struct backlog *last)
{
    struct flight *const lists[] = {ld->due, ld->due_seldom};
    struct flight *f = flights_find(ld, last->id.session, last->id.sequence);

    if (f != NULL && note_awaited(ld, p, f, until_ms, last))
        return f;
    for (size_t i = 0; i < 2; i++)
        for (f = lists[i]; f != NULL; f = f->next)
            if (note_awaited(ld, p, f, until_ms, last))
                return f;
    *last->resource = '\0';
    return NULL;
}
