/* backlog: searches the transactions under way for one that delays a snapshot. */
#include "coordinator/leader/pause/backlog.h"

#include <stdio.h>

#include "coordinator/leader/txn/transactions.h"

static const char *awaited_resource(const struct leader *ld, const struct active_pause *p,
                                    const struct leader_txn *t)
{
    bool committed = t->commit.state == COMMIT_RESOLVING && t->commit.verdict == VERDICT_COMMIT;
    bool staged =
        t->commit.state < COMMIT_RESOLVING && ledger_branch_status(ld->ledger, &t->id) == STATUS_STAGED;

    for (size_t i = 0; i < t->commit.n; i++) {
        const struct commit_branch *b = &t->commit.branches[i];

        if ((staged || (committed && b->state == BRANCH_FINISHING)) && active_pause_covers(p, b->resource))
            return b->resource;
    }
    return NULL;
}

static bool note_awaited(const struct leader *ld, const struct active_pause *p, const struct leader_txn *t,
                         uint64_t until_ms, struct backlog *last)
{
    const char *resource = t->since_ms <= until_ms ? awaited_resource(ld, p, t) : NULL;

    if (resource == NULL)
        return false;
    last->id = t->id;
    snprintf(last->resource, sizeof last->resource, "%s", resource);
    return true;
}

/* Searches `due` before `due_seldom`, which an outage of another resource may have made very long. */
struct leader_txn *backlog_find(const struct leader *ld, const struct active_pause *p, uint64_t until_ms,
                                struct backlog *last)
{
    struct leader_txn *const lists[] = {ld->due, ld->due_seldom};
    struct leader_txn *t = transactions_find(ld, last->id.session, last->id.sequence);

    if (t != NULL && note_awaited(ld, p, t, until_ms, last))
        return t;
    for (size_t i = 0; i < 2; i++)
        for (t = lists[i]; t != NULL; t = t->next)
            if (note_awaited(ld, p, t, until_ms, last))
                return t;
    *last->resource = '\0';
    return NULL;
}
