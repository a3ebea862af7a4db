/* stale_reports: remembers the branches that have just been finished; see stale_reports.h. */
#include "coordinator/leader/recovery/stale_reports.h"

#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/core/pending.h"
#include "coordinator/leader/core/resources.h"

struct ended_key {
    struct txid id;
    uint64_t branch;
};

struct ended_branch {
    struct ended_key key;
    char resource[NAME_LIMIT + 1];
    uint64_t ended_ms;
    unsigned changes; /* served_resource.changes when the branch ended */
    UT_hash_handle hh;
};

struct stale_reports {
    struct ended_branch *ended; /* the oldest first */
};

static const struct ended_branch *ended_find(const struct leader *ld, const struct txid *id, uint16_t branch)
{
    const struct ended_key key = {*id, branch};
    struct ended_branch *ended;

    HASH_FIND(hh, ld->stale_reports->ended, &key, sizeof key, ended);
    return ended;
}

void stale_reports_expect(struct leader *ld, const struct txid *id, const struct commit_branch *b)
{
    struct ended_branch *ended;

    if (HASH_COUNT(ld->stale_reports->ended) >= ld->options.max_transactions ||
        ended_find(ld, id, b->number) != NULL)
        return;
    ended = leader_alloc(1, sizeof *ended);
    ended->key = (struct ended_key){*id, b->number};
    strncpy(ended->resource, b->resource, NAME_LIMIT);
    ended->ended_ms = ld->now;
    ended->changes = resources_get(ld, b->resource)->changes;
    HASH_ADD(hh, ld->stale_reports->ended, key, sizeof ended->key, ended);
}

bool stale_reports_match(const struct leader *ld, const struct wire_report *r)
{
    const struct ended_branch *ended = ended_find(ld, &r->id, r->branch);
    const struct served_resource *s;

    if (ended == NULL || strcmp(ended->resource, r->resource) != 0)
        return false;
    s = resources_find(ld, r->resource);
    /* Keep a requested scan complete, because a new server passes its check if that reports no branch. */
    return s != NULL && s->changes == ended->changes && !pending_has_scan(ld, r->resource);
}

static void ended_drop_oldest(struct stale_reports *s)
{
    struct ended_branch *oldest = s->ended;

    HASH_DEL(s->ended, oldest);
    free(oldest);
}

static void stale_reports_tick(struct leader *ld)
{
    struct stale_reports *s = ld->stale_reports;

    while (s->ended != NULL && ld->now - s->ended->ended_ms >= STALE_REPORT_MS)
        ended_drop_oldest(s);
}

static void stale_reports_clear(struct leader *ld, bool notify)
{
    (void)notify;
    while (ld->stale_reports->ended != NULL)
        ended_drop_oldest(ld->stale_reports);
}

const struct leader_part stale_reports_part = {
    PART_STATE(stale_reports),
    .tick = stale_reports_tick,
    .clear = stale_reports_clear,
};
